// `ayder reload`: stores the records and keys that a repair has saved, or that `ayder export --data` has printed. Each
// transaction also sets a key to the number of its last line, so that no line is stored twice.

import { FatalError } from "../../../base/lib/fatal.ts";
import { listedHeaders, plainOf } from "../../../base/model/header-list.ts";
import { KV_TTL_MS_MAX } from "../../../base/model/kv.ts";
import { putRecord, recordSize } from "../../../base/model/record.ts";
import { TRANSACTION_PARTS_MAX } from "../../../base/model/transaction.ts";
import {
  choosePartition,
  type Partitioner,
  UNNAMED_PARTITIONER,
} from "../../../engine/topics/mod.ts";
import { type Fields, type Plan, printOutcome, queryOf, type Session } from "../client/plan.ts";
import type { Ask } from "../connection.ts";
import { openSource, type Source } from "../import/source.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { barOf } from "../terminal.ts";
import { type SavedKey, type SavedRecord, type SavedTopic, savedIn } from "./lines.ts";

/** The progress takes two parts of a transaction. */
const BATCH_PARTS_MAX = TRANSACTION_PARTS_MAX - 2;
/** So much JSON also keeps the node's limit of items in a body. A larger record is sent alone. */
const BATCH_CHARS_MAX = 256 << 10;

/** Builds a representative request of `ayder reload`, and the function that runs the command. */
export function reload({ words: [file = ""] }: Given<"reload">): Plan {
  const act = `reload ${file}`;
  const body = { produce: [{ topic: "orders", partition: 0, value: {} }] };
  return {
    request: { act, method: "POST", path: "/broker/txn", body },
    run: async (session) => {
      const { output } = session;
      let shown = "";
      const advance = (share: number): void => {
        if (shown !== barOf(share)) output.progress(barOf(share));
        shown = barOf(share);
      };
      using source = await openSource(file, "utf-8", { note: output.complain, advance });
      using ending = new DisposableStack();
      ending.defer(() => output.progress(""));
      const loader = new Loader(session, act, source.hash);
      const needs = new Map<string, SavedTopic & { readonly line: number }>();
      for await (const [line, saved] of savedIn(source)) {
        if ("namespace" in saved) continue;
        const { topic, partitioner } = saved;
        const partitions = Math.max(saved.partitions, needs.get(topic)?.partitions ?? 0);
        needs.set(topic, { topic, partitioner, partitions, line });
      }
      const done = await loader.resume();
      for (const need of needs.values()) if (need.line > done) await loader.provide(need, source);
      let found = 0;
      for await (const [line, saved] of savedIn(source))
        if (!("key" in saved)) continue;
        else if (line <= done) found += 1;
        else await loader.take(line, saved);
      await loader.flush();
      output.progress("");
      const { records, keys } = loader;
      printOutcome(
        session,
        { ok: true, records, keys, already_there: found },
        `Stored ${records} records and ${keys} changes of keys; ${found} were there already`,
      );
    },
  };
}

/** Whether all keys of a topic in the file are where its own hash puts them, and another hash would move one. */
async function splitsKeys(
  source: Source,
  { topic, partitions, partitioner }: SavedTopic,
  other: Partitioner,
): Promise<boolean> {
  let isMoved = false;
  for await (const [, saved] of savedIn(source)) {
    if (!("partition" in saved) || saved.topic !== topic || saved.key === undefined) continue;
    if (choosePartition(saved.key, partitions, partitioner) !== saved.partition) return false;
    isMoved ||= choosePartition(saved.key, partitions, other) !== saved.partition;
  }
  return isMoved;
}

/** The value of the progress key. */
interface Progress {
  /** All lines up to this one are stored. */
  readonly line: number;
  /** The next record is sent outside a transaction. If it has been stored, then at this offset or later. */
  readonly offset?: number;
}

const refusalOf = (error: unknown): Fields =>
  error instanceof NodeUnavailable ? error.refusal : {};

/** Stores lines in their order, one request at a time. */
class Loader {
  records = 0;
  keys = 0;
  readonly #ask: Ask;
  readonly #note: (sentence: string) => void;
  readonly #mark: string;
  readonly #raised = new Set<string>();
  #cas = 0;
  #progress: Progress = { line: 0 };
  #line = 0;
  #chars = 0;
  #records: SavedRecord[] = [];
  #keys: SavedKey[] = [];

  constructor({ connection, output }: Session, act: string, hash: string) {
    this.#ask = connection.asking(act);
    this.#note = output.complain;
    this.#mark = `ayder-reload/${hash}`;
  }

  /** Returns the last line that earlier runs have stored. */
  async resume(): Promise<number> {
    const found = await this.#find(`/kv/${this.#mark}?encoding=text`);
    if (found !== undefined) this.#progress = JSON.parse(String(found["value"]));
    this.#cas = Number(found?.["cas"] ?? 0);
    this.#line = this.#progress.line;
    return this.#line;
  }

  /** Creates a topic, or adds the partitions that it lacks. Throws `FatalError` if its hash would split the file's keys. */
  async provide(need: SavedTopic, source: Source): Promise<void> {
    const { topic: name, partitions, partitioner } = need;
    const found = await this.#find(`/broker/topics/${name}`);
    const hash = (found?.["partitioner"] ?? UNNAMED_PARTITIONER) as Partitioner;
    const count = Number(found?.["partitions"] ?? 0);
    const wanted = { ...need, partitions: Math.max(partitions, count) };
    if (found !== undefined && hash !== partitioner && (await splitsKeys(source, wanted, hash)))
      throw new FatalError(
        "check_failed",
        `The topic ${name} has the partitioner ${hash}, and the file has ${partitioner}, so a key would be in two partitions: delete the topic, or create it with --partitioner ${partitioner}`,
      );
    const mode = found?.["mode"] ?? "sealed";
    if (count < partitions)
      await this.#ask("/broker/topics", { name, partitions, mode, partitioner });
  }

  async take(line: number, saved: SavedRecord | SavedKey): Promise<void> {
    const chars = JSON.stringify("topic" in saved ? recordPart(saved) : keyPart(saved)).length;
    const isFull = this.#records.length + this.#keys.length === BATCH_PARTS_MAX;
    if (isFull || this.#chars + chars > BATCH_CHARS_MAX) await this.flush();
    if ("namespace" in saved) this.#keys.push(saved);
    else if (chars <= BATCH_CHARS_MAX) this.#records.push(saved);
    else await this.#storeLarge(line, saved);
    this.#chars += chars;
    this.#line = line;
    if (chars > BATCH_CHARS_MAX) await this.flush();
  }

  async flush(): Promise<void> {
    if (this.#line === this.#progress.line) return;
    const [records, keys, progress] = [this.#records, this.#keys, { line: this.#line }];
    [this.#records, this.#keys, this.#chars] = [[], [], 0];
    try {
      await this.#insist(records, () => this.#transact(progress, records, keys));
    } catch (error) {
      const [key] = keys;
      const isAlone = keys.length === 1 && records.length === 0;
      if (!isAlone || !key?.value || refusalOf(error)["error"] !== "payload_too_large") throw error;
      // The value may fit a body without base64. Setting it twice leaves the same state.
      const query = queryOf({ ttl_ms: ttlOf(key), ack: "majority" });
      const path = [key.namespace, key.key].map(encodeURIComponent).join("/");
      await this.#ask(`/kv/${path}${query}`, key.value);
      await this.#transact(progress);
    }
    this.records += records.length;
    this.keys += keys.length;
  }

  async #transact(progress: Progress, records: SavedRecord[] = [], keys: SavedKey[] = []) {
    // A transaction may name a key only once, so the last change stands for all.
    const last = new Map(keys.map(keyPart).map((part) => [part.key, part]));
    // The progress must survive the leader, whatever the node's default is.
    const reply = await this.#ask("/broker/txn?ack=majority&wide_headers=1", {
      // Only for a retry within this run, whose first attempt may have been stored.
      idempotency_key: crypto.randomUUID(),
      expect: [{ kv: this.#mark, cas: this.#cas }],
      produce: records.map(recordPart),
      kv: [{ op: "put", key: this.#mark, value: progress }, ...last.values()],
    });
    this.#cas = Number((reply["kv"] as readonly Fields[])[0]?.["cas"]);
    this.#progress = progress;
  }

  /** As base64, a large record may not fit a transaction. So the progress first notes where to look for it. */
  async #storeLarge(line: number, record: SavedRecord): Promise<void> {
    const { topic, partition } = record;
    const { partition_details: details } = await this.#ask(`/broker/topics/${topic}`);
    const end = Number((details as readonly Fields[])[partition]?.["next_offset"]);
    const { offset } = this.#progress;
    if (offset !== undefined && (await this.#holds(record, offset, end))) return;
    await this.#insist([], () => this.#transact({ line: this.#line, offset: offset ?? end }));
    const key = `${this.#mark}/${line}`;
    const query = queryOf({ partition, ack: "majority", idempotency_key: key });
    await this.#insist([record], () =>
      this.#ask(`/broker/topics/${topic}/produce-encoded${query}`, encoded(record)),
    );
    this.records += 1;
  }

  /** Whether the record is in its partition between two offsets. */
  async #holds(record: SavedRecord, from: number, end: number): Promise<boolean> {
    const { topic, partition, key_b64: key, value_b64: value } = recordPart(record);
    for (let offset = from; offset < end; ) {
      const query = queryOf({ offset, limit: 1000, encoding: "b64", strict: 0 });
      const page = await this.#ask(`/broker/consume/${topic}/ayder.reload/${partition}${query}`);
      const messages = page["messages"] as readonly Fields[];
      if (messages.some((one) => one["value_b64"] === value && one["key_b64"] === key)) return true;
      const next = Number(page["next_offset"]);
      offset = next > offset ? next : end;
    }
    return false;
  }

  /** Repeats a write until neither the event time nor the size of a record is in its way. */
  async #insist(records: readonly SavedRecord[], write: () => Promise<unknown>): Promise<void> {
    for (;;) {
      try {
        return void (await write());
      } catch (error) {
        const { error: code, failed = { produce: 0 } } = refusalOf(error);
        if (code === "cas_mismatch")
          throw new FatalError("check_failed", "Another ayder reload is storing the same file");
        const record = records[Number((failed as Fields)["produce"])];
        if (record === undefined) throw error;
        const { topic } = record;
        if (String(code).startsWith("event_time_") && record.eventTimeMs !== -1) {
          record.eventTimeMs = -1;
          await this.#dropTimes(topic, records);
        } else if (code === "payload_too_large" && !this.#raised.has(topic)) {
          this.#raised.add(topic);
          const settings = { "max.message.bytes": "2147483647" };
          await this.#ask(`/broker/topics/${topic}/settings`, { settings });
          this.#note(`The topic ${topic} refused a large record: its max.message.bytes is lifted`);
        } else throw error;
      }
    }
  }

  /** Drops all event times that are too old for a topic, which would refuse them one by one. */
  async #dropTimes(topic: string, records: readonly SavedRecord[]): Promise<void> {
    const { settings = {} } = await this.#ask(`/broker/topics/${topic}`);
    const limitOf = (side: string) => (settings as Fields)[`message.timestamp.${side}.max.ms`];
    const oldestMs = Date.now() - Number(limitOf("before") ?? limitOf("difference") ?? Infinity);
    for (const record of records)
      if (record.topic === topic && record.eventTimeMs < oldestMs) record.eventTimeMs = -1;
  }

  #find(path: string): Promise<Fields | undefined> {
    return this.#ask(path).catch((error: unknown) => {
      if (String(refusalOf(error)["error"]).endsWith("not_found")) return undefined;
      throw error;
    });
  }
}

const recordPart = (record: SavedRecord) => ({
  topic: record.topic,
  partition: record.partition,
  key_b64: record.key?.toBase64(),
  header_list: record.headers.length === 0 ? undefined : listedHeaders(record.headers),
  event_time_ms: record.eventTimeMs === -1 ? undefined : record.eventTimeMs,
  value_b64: record.isNull ? null : record.value.toBase64(),
});

/** At least 1, because 0 means no expiry. */
const ttlOf = ({ expiresMs }: SavedKey): number | undefined =>
  expiresMs && Math.min(Math.max(expiresMs - Date.now(), 1), KV_TTL_MS_MAX);

function keyPart(saved: SavedKey) {
  const { value, expiresMs = Infinity } = saved;
  const key = `${encodeURIComponent(saved.namespace)}/${saved.key}`;
  return value === undefined || expiresMs <= Date.now()
    ? { op: "delete", key }
    : { op: "put", key, value_b64: value.toBase64(), ttl_ms: ttlOf(saved) };
}

function encoded(record: SavedRecord): Uint8Array {
  const { key, headers, value, traits } = plainOf(record);
  const size = recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits);
  const body = new Uint8Array(size);
  putRecord(body, 0, key, headers, value, 0, value.length, traits);
  return body;
}
