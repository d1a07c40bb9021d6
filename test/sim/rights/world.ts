// Applications on one node whose rights change, whose users are renamed, and whose tokens become users, in the middle of their
// groups and transactions. All use one transactional id, their replaced producers go on, and so do short-lived tokens of theirs.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { hash32 } from "../../../src/base/lib/codecs/checksum.ts";
import { emptyEncodedBatch } from "../../../src/base/model/produce.ts";
import { NO_TOPICS, overlap } from "../../../src/base/model/scopes.ts";
import { Grant } from "../../../src/server/serving/grant.ts";
import { guestScopeOf, shortLivedRights } from "../../../src/server/serving/holders.ts";
import { Prng } from "../../support/prng.ts";
import { SimNode, simDisk } from "../../support/sim/node.ts";
import { recordOf } from "../cluster/codecs.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import { claim } from "../shadow.ts";
import { App, TOPICS } from "./app.ts";
import { RIGHTS_PLANTED } from "./planted.ts";

const NAME = "app";
const STEPS = 120;
const REFUSED = "transactionalIdAuthorizationFailed";
const BODY = recordOf(encodeText("k"), undefined, encodeText("v"), 0);

/** A producer from its start on. Its position in the list of all is its age. */
interface Run {
  readonly app: App;
  /** Set for a short-lived token. */
  visitor: Grant | undefined;
  readonly key: string;
  producerId: number;
  epoch: number;
  readonly sequences: Map<string, number>;
  /** The topics of its open transaction, and all that it has written. */
  readonly open: Set<string>;
  readonly written: Set<string>;
  /** What it might write when it last began a transaction, or started. */
  produced: string;
  /** Its login when it started or last wrote. */
  known: Grant;
  /** For a short-lived token: the producers of its maker that might write one of its topics. */
  readonly spared: readonly Run[];
  isOver: boolean;
}

const grantOf = ({ visitor, app }: Run): Grant => visitor ?? app.grant;
const mayWrite = (grant: Grant, topics: Iterable<string>): boolean =>
  [...topics].every((topic) => grant.may("produce", topic));

/** A user whose scope lies apart from the former one ends the open transaction with its first write instead. */
const mayInherit = ({ scope, user }: Grant, former: Grant | undefined): boolean =>
  scope === `~${user}` || user === former?.user || overlap(scope, former?.scope ?? scope);

class World {
  readonly lines: string[] = [];
  readonly counts = { writes: 0, starts: 1 };
  readonly #prng: Prng;
  readonly #apps: App[];
  readonly #runs: Run[] = [];
  #node: SimNode;
  #serial = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#node = SimNode.ready(simDisk(seed));
    this.#apps = Array.from({ length: 1 + this.#prng.below(3) }, (_, i) => new App(i, this.#prng));
  }

  #any<T>(items: readonly T[]): T {
    return items[this.#prng.below(items.length || 1)] as T;
  }

  run(): void {
    for (const name of TOPICS) this.#node.topic(name);
    this.#configure();
    for (let step = 0; step < STEPS; step++) {
      const [act, app] = [this.#prng.below(100), this.#any(this.#apps)];
      const run = this.#any(this.#runs.filter(({ isOver }) => !isOver).slice(-4));
      if (act < 2) this.#crash();
      else if (act < 14) this.#change(app);
      else if (act < 24) this.lines.push(app.work(this.#node));
      else if (act < 36 || run === undefined) this.#start(app, this.#prng.chance(0.2));
      else if (act < 80 || run.open.size === 0) this.#write(run);
      else this.#end(run, this.#prng.chance(0.8));
    }
  }

  #configure(): void {
    this.#node.broker.shares.configure(
      this.#apps.map(({ grant }) => ({
        scope: grant.scope,
        consumed: grant.topicsOf("consume"),
        guests: guestScopeOf(grant.rights),
      })),
    );
  }

  #crash(): void {
    this.lines.push("crash");
    this.counts.starts += 1;
    this.#node = this.#node.crashed();
    this.#configure();
  }

  #change(app: App): void {
    this.lines.push(app.change());
    this.#configure();
    // Short-lived tokens end with their maker's name or right.
    for (const run of this.#runs) if (run.app === app && run.visitor) run.isOver = true;
  }

  #senderOf(grant: Grant, { producerId, epoch } = { producerId: -1, epoch: -1 }) {
    const id = this.#node.broker.kafkaTransactions.keyOf(NAME, grant, producerId);
    const { scope, scopeName, user, produced, maker } = grant;
    const client = { scope, scopeName, user, produced, maker };
    return { ...client, id, name: NAME, producerId, epoch, connectedMs: 0, isVersionTwo: true };
  }

  /** Judges the transactions that another producer's request has aborted. */
  #judgeAborts(app: App, grant: Grant, own?: Run): void {
    for (const run of this.#runs) {
      const view = this.#node.broker.transactionViews.get(run.key);
      if (
        run === own ||
        run.open.size === 0 ||
        (view?.phase === "open" && view.epoch === run.epoch)
      )
        continue;
      claim(mayWrite(grant, run.open), `${app.name} fences a writer of ${[...run.open]}`);
      const isMaker = grant.maker !== undefined && run.app === app && !run.visitor;
      claim(!isMaker, `A short-lived token of ${app.name} fences its maker`);
      run.open.clear();
    }
  }

  #start(app: App, isVisitor: boolean): void {
    const access = this.#any(["produce", "write"] as const);
    const rights = isVisitor ? shortLivedRights(app.grant, { access, topics: "*" }) : undefined;
    const visitor = rights && new Grant(rights);
    const grant = visitor ?? app.grant;
    const { kafkaTransactions, transactionViews } = this.#node.broker;
    const sender = this.#senderOf(grant);
    const isNew = transactionViews.get(sender.id) === undefined;
    const isBlocked = this.#runs.some(({ open }) => !mayWrite(grant, open));
    const given = this.#node.wait(kafkaTransactions.init(sender, 900_000, ++this.#serial));
    this.lines.push(
      `${app.name} starts ${visitor ? access : ""} ${JSON.stringify([sender.id, given])}`,
    );
    claim(given.ok || isBlocked || visitor !== undefined, `${app.name} is refused its id`);
    const last = this.#runs.findLast((run) => run.app === app && run.visitor === undefined);
    const isStranded =
      !visitor &&
      isNew &&
      mayInherit(grant, last?.known) &&
      last &&
      last.open.size > 0 &&
      mayWrite(grant, last.open);
    claim(!given.ok || !isStranded, `${app.name} is parted from its open transaction`);
    this.#judgeAborts(app, grant);
    if (!given.ok) return;
    const { producerId, epoch } = given.value;
    const fresh = { sequences: new Map(), open: new Set<string>(), written: new Set<string>() };
    const { produced } = grant;
    this.#runs.push({
      app,
      visitor,
      key: sender.id,
      producerId,
      epoch,
      ...fresh,
      produced,
      known: grant,
      spared: this.#runs.filter(
        (run) => visitor && run.app === app && !run.visitor && overlap(run.produced, produced),
      ),
      isOver: false,
    });
  }

  #write(run: Run): void {
    const grant = grantOf(run);
    const topic = this.#any(TOPICS.filter((one) => grant.may("produce", one)));
    if (topic === undefined) return;
    const { broker } = this.#node;
    const sequence = run.sequences.get(topic) ?? 0;
    const place = { topicId: broker.topic(topic)?.id ?? 0, partition: 0, sequence };
    const { producerId, epoch } = run;
    const batch = { ...emptyEncodedBatch(), ...place, producerId, epoch, body: BODY, count: 1 };
    const isBlocked = this.#runs.some(({ open }) => open.has(topic) && !mayWrite(grant, open));
    const decided = broker.kafkaTransactions.admit(this.#senderOf(grant, run), batch);
    const waiter = (1 << 20) + ++this.#serial;
    const error =
      decided === undefined
        ? (broker.encoded.produce(waiter, batch) ?? this.#node.outcome(waiter).refused)?.code
        : this.#node.wait(decided).error;
    this.lines.push(`run ${this.#runs.indexOf(run)} writes ${topic}: ${error ?? "ok"}`);
    if (error === undefined) {
      run.sequences.set(topic, sequence + 1);
      run.open.add(topic);
      run.written.add(topic);
      run.produced = grant.produced;
      run.known = grant;
      this.counts.writes += 1;
    } else if (error === REFUSED && (isBlocked || run.visitor)) this.#end(run, false);
    else this.#judgeError(run, error);
    this.#judgeAborts(run.app, grant, run);
  }

  #end(run: Run, isCommit: boolean): void {
    const sender = this.#senderOf(grantOf(run), run);
    const { kafkaTransactions } = this.#node.broker;
    const ended = this.#node.wait(kafkaTransactions.end(sender, isCommit, ++this.#serial));
    const at = this.#runs.indexOf(run);
    this.lines.push(`run ${at} ${isCommit ? "commits" : "aborts"}: ${ended.error ?? "ok"}`);
    if (!ended.ok) {
      this.#judgeError(run, ended.error);
      return;
    }
    for (const newer of isCommit ? this.#runs.slice(at + 1) : [])
      claim(run.open.isDisjointFrom(newer.written), `Run ${at} commits behind a newer producer`);
    Object.assign(run, { producerId: ended.value.producerId, epoch: ended.value.epoch });
    run.produced = grantOf(run).produced;
    run.open.clear();
    run.sequences.clear();
  }

  /** A producer ends only by a newer one, or by losing the right to its topics. */
  #judgeError(run: Run, error: string): void {
    const [at, grant] = [this.#runs.indexOf(run), grantOf(run)];
    const isReplaced = this.#runs.slice(at + 1).some(({ spared }) => !spared.includes(run));
    const written = this.#runs.flatMap((one) => (one.key === run.key ? [...one.written] : []));
    const hasRights =
      mayWrite(grant, written) &&
      ![grant.produced, run.produced].includes(NO_TOPICS) &&
      overlap(grant.produced, run.produced);
    claim(isReplaced || !hasRights, `Run ${at} is parted from its id: ${error}`);
    run.isOver = true;
    if (error === "producerFenced") run.open.clear();
  }
}

/** Runs one seed. Never throws. */
export function runRightsSeed(seed: number, { bug }: SeedOptions<string, string> = {}): SeedResult {
  using stack = new DisposableStack();
  if (bug !== undefined) stack.defer(RIGHTS_PLANTED[bug].plant());
  const world = new World(seed);
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
  }
  const { lines, counts } = world;
  const hash = hash32(encodeText(lines.join()));
  return { seed, failure, hash, steps: lines.length, ...counts, lines, features: [] };
}
