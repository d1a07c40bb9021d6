// Draws the values of fields by their names, for both protocols. Names come from small pools, so that requests meet each other.
// Each request also follows up on an earlier one: it takes that one's topic, group, leases, member id, epoch and so on.

import type { Prng } from "../../support/prng.ts";

/** The values that a request and its reply have named, by the kind of field. */
export type Facts = Map<string, unknown[]>;

/** The topics of every seed. `dead` has the dead letters of the queue `q`. */
export const TOPICS = ["a", "b", "dead"];

/** Fields that hold the same kind of value, as `parent.name` or `name`, in lower case and without underscores. */
const KINDS: Readonly<Record<string, string>> = {
  name: "topic",
  names: "topic",
  from: "topic",
  deadletter: "topic",
  groups: "group",
  keys: "group",
  ack: "lease",
  "url.ack": "ack",
  release: "lease",
  index: "partition",
  kv: "path",
  "kv.key": "path",
  "settings.name": "setting",
  "settings.value": "settingvalue",
  settings: "settingvalue",
  only: "setting",
  "protocols.name": "protocol",
  transactionalid: "id",
};

const TEXTS: Readonly<Record<string, readonly string[]>> = {
  topic: TOPICS,
  group: ["g", "q", "q", "redrive"],
  namespace: ["n", "n/m"],
  key: ["k", "k/l", "g"],
  path: ["n/k", "%6e/k", "n%2Fm/k/l"],
  member: ["m1", "m2"],
  memberid: [""],
  nodeid: ["n1", "n2", "n3", "n4"],
  advertiseaddr: ["n4:7000"],
  httpaddr: ["http://n4"],
  protocol: ["range"],
  assignor: ["uniform", "range"],
  pattern: [".*", "a|b"],
  protocoltype: ["consumer"],
  mechanism: ["PLAIN"],
  setting: [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "max.message.bytes",
    "delete.retention.ms",
  ],
  settingvalue: [
    "compact",
    "delete",
    "compact,delete",
    "-1",
    "0",
    "1",
    "100",
    "9223372036854775807",
  ],
  cron: ["* * * * * *", "*/5 * * * *", "0 0 29 2 *"],
  timezone: ["UTC", "Europe/Berlin"],
  sql: ["select * from a"],
  since: ["1s", "2023-11-14T22:13Z"],
  offsets: ["0:0", "0:1,1:0", "00:999999999999999"],
  paused: ["0", "0,1"],
  headers: ['{"h":"v"}'],
  keyb64: ["aw==", "aw", "/w=="],
  valueb64: ["", "MQ==", "/w=="],
  incarnation: ["0".repeat(32)],
};
const ANY_TEXTS = ["k", "x"];
const ODD_TEXTS = [
  "",
  " ",
  ".",
  "*",
  "__proto__",
  "constructor",
  "ü\u{1F600}",
  "\0",
  '"\\',
  "x".repeat(249),
];

const NUMBERS: Readonly<Record<string, readonly number[]>> = {
  partition: [0, 0, 0, 1],
  partitions: [0, 0, 0, 1, 1, 1, 3, -1],
  acks: [-1, -1, 1, 0],
  replicas: [-1, 1],
  type: [2, 2, 4],
  generation: [-1, 1, 2],
  producerid: [-1],
  leaderepoch: [-1],
  sessionid: [0],
  sessionepoch: [-1, 0],
  sessionms: [6000, 10_000],
  timeoutms: [0, 20, 1000, 5000, 5000, 60_000],
  rebalancems: [0, 1, 20, 20, 1000],
  maxbytes: [1, 100, 100_000],
};
const ANY_NUMBERS = [0, 1, 1, 2, 3, 10];
const DURATIONS_MS = [0, 1, 20, 200, 1000, 5000];
/** Kinds of fields whose requests depend on each other. `id` is a transactional id. */
const FOCUSES = [
  "lease",
  "id",
  "memberid",
  "member",
  "group",
  "topic",
  "partition",
  "namespace",
  "keyb64",
];
/** Number of earlier requests that a new one can follow up on. */
const MEMORY = 48;
/** The field of the focus counts as so many others when a request chooses the one that it follows. */
const FOCUS_WEIGHT = 10;

const kinds = new Map<string, string>();

/** The kind of value that a field holds. */
export function kindOf(name: string, parent = ""): string {
  const path = `${parent}.${name}`;
  return kinds.getOrInsertComputed(path, () => {
    const plain = name.toLowerCase().replaceAll(/[_-]/g, "");
    const kind = KINDS[`${parent}.${plain}`] ?? KINDS[plain];
    return typeof kind === "string" ? kind : plain;
  });
}

/** Adds the strings and numbers of a request or a reply to `facts`. */
export function gather(facts: Facts, value: unknown, name = "", parent = ""): Facts {
  if (Array.isArray(value)) for (const item of value.slice(0, 4)) gather(facts, item, name, parent);
  else if (typeof value === "string" || typeof value === "number") {
    facts.getOrInsert(kindOf(name, parent), []).push(value);
  } else if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value))
    for (const [member, item] of Object.entries(value)) gather(facts, item, member, name);
  return facts;
}

/** The source of all values of one seed. */
export class Values {
  readonly prng: Prng;
  /** The kind of field that many requests of the seed have. */
  readonly focus: string;
  /** Whether Kafka's producers compress batches. */
  readonly hasCodecs: boolean;
  /** Draws the batches that can stay whole, if the seed has any. */
  readonly batchPrng: Prng | undefined;
  readonly #oddShare: number;
  readonly #earlier: Facts[] = [];
  #followed: Facts | undefined;
  /** Whether the request keeps to the one that it follows. One stray value among many would get most long requests refused. */
  #isFaithful = false;

  constructor(prng: Prng, hasCodecs: boolean, hasBatches: boolean) {
    this.batchPrng = hasBatches ? prng.fork("batches") : undefined;
    this.hasCodecs = hasCodecs;
    this.prng = prng;
    this.focus = this.pick(FOCUSES);
    this.#oddShare = this.pick([0.03, 0.1, 0.25]);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.prng.below(items.length)] as T;
  }

  /** Whether the next value is an extreme or an unusual one. */
  isOdd(): boolean {
    return !this.#isFaithful && this.prng.chance(this.#oddShare);
  }

  /** Notes what a successful request and its reply have named. */
  remember(facts: Facts): void {
    if (this.#earlier.push(facts) > MEMORY) this.#earlier.splice(this.prng.below(MEMORY), 1);
  }

  /** Begins a request with these kinds of fields. It follows up on an earlier one, more likely on one that has many of them. */
  begin(wanted: ReadonlySet<string>): void {
    this.#isFaithful = this.prng.chance(0.5);
    const candidates = this.#earlier.slice(this.#isFaithful ? 0 : -this.pick([3, MEMORY]));
    const shared = (facts: Facts): number =>
      wanted.intersection(facts).size + (facts.has(this.focus) ? FOCUS_WEIGHT : 0);
    this.#followed = undefined;
    for (
      let checks = this.#isFaithful ? 64 : this.pick([0, 1, 8, 64]);
      checks > 0 && candidates.length > 0;
      checks--
    ) {
      const facts = this.pick(candidates);
      if (this.#followed === undefined || shared(facts) > shared(this.#followed))
        this.#followed = facts;
    }
  }

  /** Whether the request that is followed has a value of this kind. */
  knows(kind: string): boolean {
    return this.#followed?.has(kind) === true;
  }

  #known(kind: string, type: "string" | "number"): unknown {
    const known = this.#followed?.get(kind)?.filter((value) => typeof value === type) ?? [];
    return known.length > 0 && (this.#isFaithful || this.prng.chance(0.9))
      ? this.pick(known)
      : undefined;
  }

  text(kind: string): string {
    const pool = Object.hasOwn(TEXTS, kind) ? TEXTS[kind] : undefined;
    const text = (this.#known(kind, "string") as string) ?? this.pick(pool ?? ANY_TEXTS);
    if (!this.isOdd()) return text;
    const spellings = [text.toUpperCase(), `0${text}`, `${text} `, `${text}.`, escaped(text)];
    return this.pick(this.prng.chance(0.5) ? spellings : ODD_TEXTS);
  }

  integer(kind: string, min: number, max: number): number {
    const pool = NUMBERS[kind] ?? (kind.endsWith("ms") ? DURATIONS_MS : ANY_NUMBERS);
    const usual = (this.#known(kind, "number") as number) ?? this.pick(pool);
    const extremes = [min, max, max - 1, -1, -2, usual + 1, 2 ** 16, 2 ** 31, 2 ** 32, Date.now()];
    return Math.max(min, Math.min(max, this.isOdd() ? this.pick(extremes) : usual));
  }

  /** A list, which may be empty or repeat its items. */
  list<T>(item: () => T, min = 0, max = Infinity): T[] {
    const wanted = this.pick(this.isOdd() ? [0, 0, 12] : [1, 1, 2, 2, 3]);
    const items: T[] = [];
    while (items.length < Math.max(min, Math.min(max, wanted)))
      items.push(items.length > 0 && this.prng.chance(0.3) ? this.pick(items) : item());
    return items;
  }

  /** The value of a record or a key. */
  content(): string {
    if (this.isOdd()) return this.pick(["", "\n\n", "x".repeat(9000), "x".repeat(40_000)]);
    return this.pick(["1", '{"v":1}', '{"v":2}\n{"v":3}', "9007199254740991"]);
  }
}

/** Percent-encodes every byte of a text. */
export const escaped = (text: string): string =>
  Buffer.from(text).toString("hex").replaceAll(/../g, "%$&");
