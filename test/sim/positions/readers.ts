// Readers that keep a position between connections, as `EventSource` does, and a member of a group. Each judges what it gets by
// the truth: it skips nothing without being told, and is refused only if it has lost something.

import { deepStrictEqual, ok } from "node:assert";
import type { HttpRequest } from "../listeners/http-requests.ts";
import type { Site } from "./site.ts";

export const NAME = "t";

export interface Partition {
  readonly values: string[];
  /** The offset after the last record that retention has deleted. */
  start: number;
}

/** What the node stores. A restore brings back an earlier one, under another `log`. */
export interface Truth {
  log: number;
  topic:
    | { readonly life: number; readonly partitions: Partition[]; isClosed?: boolean }
    | undefined;
  /** Each change of a key, with no value for a deletion. */
  readonly changes: { readonly key: string; readonly value?: string }[];
  /** The next offset of the group in each partition, from its first commit on. */
  group: number[] | undefined;
}

/** Follows a stream of events, and comes back with the last id. */
abstract class Source {
  /** The log from which its last id came. */
  log: number | undefined;
  protected readonly truth: () => Truth;
  protected id: string | undefined;
  readonly #site: Site;
  #body: ReadableStreamDefaultReader | undefined;

  constructor(site: Site, truth: () => Truth) {
    this.#site = site;
    this.truth = truth;
  }

  protected abstract request(): HttpRequest;
  protected abstract take(name: string, data): void;
  /** Judges a 410, and begins anew. */
  protected abstract refused(): void;
  abstract judgeEnd(): void;

  /** Whether it has all that its source will ever have. */
  protected hasEnded(): boolean {
    return false;
  }

  connect(): void {
    if (this.#body !== undefined) return;
    const headers = { accept: "text/event-stream", ...(this.id && { "last-event-id": this.id }) };
    const reply = this.#site.open({ ...this.request(), headers });
    if (reply.status === 204)
      return void ok(this.hasEnded(), `A reader is stopped before the end, at ${this.id}`);
    ok([200, 410].includes(reply.status), `A reader gets ${reply.status}`);
    if (reply.ok) this.#read(reply.body.getReader()).catch(this.#site.loop.fail);
    else {
      this.refused();
      this.id = this.log = undefined;
    }
  }

  cut(): void {
    this.#body?.cancel().catch(() => undefined);
    this.#body = undefined;
  }

  async #read(body: ReadableStreamDefaultReader): Promise<void> {
    this.#body = body;
    for (let next = await body.read(); this.#body === body && !next.done; next = await body.read())
      for (const block of Buffer.from(next.value).toString().split("\n\n")) {
        const [id, name = "message", data] = ["id", "event", "data"].map(
          (field) => new RegExp(`^${field}: ?(.*)`, "m").exec(block)?.[1],
        );
        // As npm's `eventsource` does, it drops a block without data.
        if (data === undefined) continue;
        this.take(name, data && JSON.parse(data));
        if (id !== undefined) [this.id, this.log] = [id, this.truth().log];
      }
    if (this.#body === body) this.#body = undefined;
  }
}

/** A tail of the topic or of its first partition, from the first record on. */
export class Tail extends Source {
  isWhole = true;
  /** The topic that it reads, and its next offsets there. Undefined until it has a position in one. */
  #place: { readonly life: number; readonly next: number[] } | undefined;

  /** The topic of whose end it was told. */
  #endedLife: number | undefined;

  protected hasEnded(): boolean {
    const { topic } = this.truth();
    const hasAll = this.#partitions().every(
      ({ values }, at) => (this.#place?.next[at] ?? 0) === values.length,
    );
    return (
      this.#endedLife !== undefined &&
      this.#endedLife === (topic?.life ?? this.#endedLife) &&
      hasAll
    );
  }

  protected request(): HttpRequest {
    const request = { method: "GET", query: { offset: -1 } };
    return this.isWhole
      ? { ...request, path: "/broker/tail/:topic", params: { topic: NAME } }
      : {
          ...request,
          path: "/broker/tail/:topic/:partition",
          params: { topic: NAME, partition: "0" },
        };
  }

  #partitions(): Partition[] {
    return this.truth().topic?.partitions.slice(0, this.isWhole ? undefined : 1) ?? [];
  }

  get #hasLost(): boolean {
    const isThere = this.#place?.life === this.truth().topic?.life;
    return (
      isThere && this.#partitions().some(({ start }, at) => (this.#place.next[at] ?? 0) < start)
    );
  }

  protected take(name: string, data): void {
    const { topic, log } = this.truth();
    ok(this.#place === undefined || this.log === log, "A tail goes on in another log");
    if (name === "end" && data.reason === "topic_deleted") {
      ok(
        this.#place === undefined || this.#place.life !== topic?.life,
        "A tail is told of a false deletion",
      );
      this.#place = undefined;
      return;
    }
    if (topic === undefined) return;
    if (this.#place === undefined) this.log = log;
    this.#place ??= { life: topic.life, next: topic.partitions.map(({ start }) => start) };
    ok(this.#place.life === topic.life, "A tail goes on in another topic");
    if (name === "end" && data.reason === "closed") {
      this.#endedLife = topic.life;
      ok(topic.isClosed && this.hasEnded(), "A tail is told of a false end");
    }
    if (name !== "message") return;
    const { partition, offset, value } = data;
    ok(offset === (this.#place.next[partition] ?? 0), `A tail skips to ${partition}:${offset}`);
    ok(value === topic.partitions[partition].values[offset], "A tail gets another value");
    this.#place.next[partition] = offset + 1;
  }

  protected refused(): void {
    const isElsewhere = this.#place !== undefined && this.log !== this.truth().log;
    ok(isElsewhere || this.#hasLost, "A tail that has lost nothing is refused");
    this.#place = undefined;
  }

  judgeEnd(): void {
    for (const [at, { values }] of this.#partitions().entries())
      ok((this.#place?.next[at] ?? 0) === values.length, "A tail lacks records, and is not told");
  }
}

/** A watch that keeps a copy of the keys, or else follows only their changes. */
export class Watch extends Source {
  hasCopy = true;
  readonly #copy = new Map<string, string>();
  /** The number of changes that it has passed. */
  #passed: number | undefined;

  protected request(): HttpRequest {
    const query = { watch: 1, encoding: "text", ...(this.hasCopy && { from: "start" }) };
    return { method: "GET", path: "/kv/:namespace", params: { namespace: NAME }, query };
  }

  protected take(name: string, { key, value }): void {
    const { changes, log } = this.truth();
    if (name === "reset") {
      this.#copy.clear();
      this.#passed = undefined;
      return;
    }
    if (name === "put") this.#copy.set(key, value);
    if (name === "deleted") this.#copy.delete(key);
    if (this.#passed === undefined) {
      if (name === "ready" || name === "position") this.#passed = changes.length;
      return;
    }
    ok(this.log === log, "A watch goes on in another log");
    if (name === "put" || name === "deleted")
      deepStrictEqual(
        [key, value],
        [changes[this.#passed]?.key, changes[this.#passed++]?.value],
        "A watch skips a change",
      );
  }

  protected refused(): void {
    ok(!this.hasCopy && this.log !== this.truth().log, "A watch that has lost nothing is refused");
    this.#passed = undefined;
  }

  judgeEnd(): void {
    const { changes } = this.truth();
    ok(this.#passed === changes.length, "A watch lacks changes, and is not told");
    const keys = [...new Map(changes.map(({ key, value }) => [key, value]))];
    if (this.hasCopy)
      deepStrictEqual(
        this.#copy,
        new Map(keys.filter(([, value]) => value)),
        "A watch has a wrong copy",
      );
  }
}

/** A member of a group. Anything may happen between its read and its commit. */
export class Consumer {
  readonly #site: Site;
  readonly #truth: () => Truth;
  readonly #seen = new Set<string>();
  #page;

  constructor(site: Site, truth: () => Truth) {
    this.#site = site;
    this.#truth = truth;
  }

  read(limit: number): void {
    const { topic, group } = this.#truth();
    const request = {
      method: "GET",
      path: "/broker/consume/:topic/:group",
      params: { topic: NAME, group: "g" },
    };
    const ask = (more = {}) =>
      this.#site.call({ ...request, query: { member: "m", limit, ...more } });
    const hasLost =
      group !== undefined && topic.partitions.some(({ start }, at) => (group[at] ?? 0) < start);
    this.#page = ask();
    const isRefused = this.#page.error === "offset_out_of_range";
    ok(!isRefused || hasLost, "A group that has lost nothing is refused");
    ok(
      isRefused || !hasLost || this.#page.partitions.length === 0,
      "A group skips records, and is not told",
    );
    if (isRefused) this.#page = ask({ strict: 0 });
    for (const { value } of this.#page.messages) this.#seen.add(value);
    if (this.#page.closed !== true) return;
    const left = topic.partitions.flatMap(({ values, start }) => values.slice(start));
    ok(topic.isClosed && left.every((value) => this.#seen.has(value)), "A group ends too early");
  }

  commit(): void {
    const { commit: offsets = {}, generation } = this.#page ?? {};
    this.#page = undefined;
    if (Object.keys(offsets).length === 0) return;
    const body = { topic: NAME, group: "g", member: "m", generation, offsets };
    const reply = this.#site.call({ method: "POST", path: "/broker/commit", body });
    const truth = this.#truth();
    if (reply.ok !== true || truth.topic === undefined) return;
    truth.group ??= truth.topic.partitions.map(({ start }) => start);
    for (const [at, last] of Object.entries<number>(reply.committed_offsets)) {
      const { values, start } = truth.topic.partitions[at];
      const passed = values.slice(start, last + 1);
      ok(
        passed.every((value) => this.#seen.has(value)),
        "A commit passes a record that the group has not got",
      );
      truth.group[at] = last + 1;
    }
  }
}
