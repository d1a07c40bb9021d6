// `ayder reload`: stores the records and keys that a repair has saved, or that `ayder export --data` has printed. Each
// transaction also sets a key to the number of its last line, so that no line is stored twice.

import { FatalError } from "../../../base/lib/fatal.ts";
import { KV_TTL_MS_MAX } from "../../../base/model/kv.ts";
import {
  choosePartition,
  type Partitioner,
  UNNAMED_PARTITIONER,
} from "../../../engine/topics/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { type Plan, printOutcome, queryOf, type Session } from "../commands/plan.ts";
import type { Ask } from "../connection.ts";
import { openSource, type Source } from "../import/source.ts";
import type { Given } from "../parse.ts";
import { isLarge, isLargeKey, type KeyPart, type Mark, refusalOf, Sender } from "../sender.ts";
import { barOf } from "../terminal.ts";
import { type SavedKey, type SavedRecord, type SavedTopic, savedIn } from "./lines.ts";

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
      let hasKeys = false;
      for await (const [line, saved] of savedIn(source)) {
        hasKeys ||= "namespace" in saved;
        if ("namespace" in saved) continue;
        const { topic, partitioner } = saved;
        const partitions = Math.max(saved.partitions, needs.get(topic)?.partitions ?? 0);
        needs.set(topic, { topic, partitioner, partitions, line });
      }
      const done = await loader.resume(needs.keys().toArray(), hasKeys);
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
  /** The highest id of the file's topics. Ids only rise, so a higher one is of a later topic. Missing up to 0.10.0. */
  readonly topic_id_max?: number | undefined;
}

/** Stores lines in their order. */
class Loader {
  records = 0;
  keys = 0;
  readonly #ask: Ask;
  readonly #note: (sentence: string) => void;
  readonly #mark: Mark;
  readonly #sender: Sender<SavedRecord>;
  readonly #raised = new Set<string>();
  /** The progress once the sender has stored all that it has got. */
  #progress: Progress = { line: 0 };
  #topicIdMax = 0;

  constructor({ connection, output }: Session, act: string, hash: string) {
    this.#ask = connection.asking(act);
    this.#note = output.complain;
    this.#mark = { key: `ayder-reload/${hash}`, cas: 0 };
    this.#sender = new Sender(this.#ask, {
      marks: [this.#mark],
      progress: () => ({ ...this.#progress, topic_id_max: this.#topicIdMax }),
      mend: (error, failed, records) => this.#mend(error, failed, records),
    });
  }

  /** Returns the last line that earlier runs have stored. Throws `FatalError` if only a part of what they stored is gone. */
  async resume(topics: readonly string[], hasKeys: boolean): Promise<number> {
    const found = await this.#find<Wire.KeyValue>(`/kv/${this.#mark.key}?encoding=text`);
    if (found === undefined) return 0;
    const progress: Progress = JSON.parse(found.value);
    this.#mark.cas = found.cas;
    const gone: string[] = [];
    for (const name of topics) {
      const id = await this.#noteTopic(name);
      if (id === undefined || id > (progress.topic_id_max ?? id)) gone.push(name);
    }
    if (gone.length === 0) this.#progress = progress;
    else if (gone.length < topics.length || hasKeys)
      throw new FatalError(
        "check_failed",
        `The topic ${gone[0]} was deleted after an earlier run had stored lines of this file. Reload a file with only the lines that are missing, or delete the key ${this.#mark.key} to store all lines again`,
      );
    return this.#progress.line;
  }

  /** Returns the id of a topic, if it exists. */
  async #noteTopic(name: string): Promise<number | undefined> {
    const path = `/broker/topics/${name}?consistency=linearizable`;
    const id = (await this.#find<Wire.Topic>(path))?.topic_id;
    this.#topicIdMax = Math.max(this.#topicIdMax, id ?? 0);
    return id;
  }

  /** Creates a topic, or adds the partitions that it lacks. Throws `FatalError` if its hash would split the file's keys. */
  async provide(need: SavedTopic, source: Source): Promise<void> {
    const { topic: name, partitions, partitioner } = need;
    const found = await this.#find<Wire.Topic>(`/broker/topics/${name}`);
    const hash = found?.partitioner ?? UNNAMED_PARTITIONER;
    const count = found?.partitions ?? 0;
    const wanted = { ...need, partitions: Math.max(partitions, count) };
    if (found !== undefined && hash !== partitioner && (await splitsKeys(source, wanted, hash)))
      throw new FatalError(
        "check_failed",
        `The topic ${name} has the partitioner ${hash}, and the file has ${partitioner}, so a key would be in two partitions: delete the topic, or create it with --partitioner ${partitioner}`,
      );
    const mode = found?.mode ?? "sealed";
    if (count < partitions)
      await this.#ask("/broker/topics", { name, partitions, mode, partitioner });
    await this.#noteTopic(name);
  }

  async take(line: number, saved: SavedRecord | SavedKey): Promise<void> {
    if ("namespace" in saved) await this.#takeKey(line, saved);
    else if (isLarge(saved) || this.#progress.offset !== undefined)
      await this.#storeLarge(line, saved);
    else {
      await this.#sender.add(saved);
      this.records += 1;
    }
    this.#progress = { line };
  }

  flush(): Promise<void> {
    return this.#sender.flush();
  }

  async #takeKey(line: number, saved: SavedKey): Promise<void> {
    this.keys += 1;
    const part = keyPart(saved);
    if (!isLargeKey(part)) return this.#sender.addKey(part);
    await this.flush();
    try {
      await this.#advance({ line }, [part]);
    } catch (error) {
      if (refusalOf(error)["error"] !== "payload_too_large") throw error;
      // The value may fit a body without base64. Setting it twice leaves the same state.
      const query = queryOf({ ttl_ms: ttlOf(saved), ack: "majority" });
      const path = [saved.namespace, saved.key].map(encodeURIComponent).join("/");
      await this.#ask(`/kv/${path}${query}`, saved.value);
      await this.#advance({ line });
    }
  }

  /** Stores a progress at once, together with changes of keys. */
  #advance(progress: Progress, kv: readonly KeyPart[] = []): Promise<void> {
    this.#progress = progress;
    return this.#sender.transact({ kv });
  }

  /** A large record is stored without the progress. So that first notes where to look for it. */
  async #storeLarge(line: number, record: SavedRecord): Promise<void> {
    await this.flush();
    const { partition_details: details } = await this.#ask<Wire.Topic>(
      `/broker/topics/${record.topic}`,
    );
    const end = Number(details[record.partition]?.next_offset);
    const { offset = end } = this.#progress;
    if (!(await this.#holds(record, offset, end))) {
      await this.#advance({ ...this.#progress, offset });
      await this.#sender.storeAlone(record, `${this.#mark.key}/${line}`);
      this.records += 1;
    }
    await this.#advance({ line });
  }

  /** Whether the record is in its partition between two offsets. */
  async #holds(record: SavedRecord, from: number, end: number): Promise<boolean> {
    const { topic, partition } = record;
    for (let offset = from; offset < end; ) {
      const query = queryOf({ offset, limit: 1000, encoding: "b64", strict: 0 });
      const page = await this.#ask<Wire.PartitionRecords>(
        `/broker/consume/${topic}/ayder.reload/${partition}${query}`,
      );
      const [key, value] = [record.key?.toBase64(), record.isNull ? null : record.value.toBase64()];
      if (page.messages.some((one) => one.value_b64 === value && one.key_b64 === key)) return true;
      const next = page.next_offset;
      offset = next > offset ? next : end;
    }
    return false;
  }

  /** Throws the error of a write, unless the event time or the size of a record is in its way, and can be taken out of it. */
  async #mend(
    error: unknown,
    failed: SavedRecord | undefined,
    records: readonly SavedRecord[],
  ): Promise<void> {
    const { error: code } = refusalOf(error);
    if (code === "cas_mismatch")
      throw new FatalError("check_failed", "Another ayder reload is storing the same file");
    if (failed === undefined) throw error;
    const { topic } = failed;
    if (String(code).startsWith("event_time_") && failed.eventTimeMs !== -1) {
      failed.eventTimeMs = -1;
      await this.#dropTimes(topic, records);
    } else if (code === "payload_too_large" && !this.#raised.has(topic)) {
      this.#raised.add(topic);
      const settings = { "max.message.bytes": "2147483647" };
      await this.#ask(`/broker/topics/${topic}/settings`, { settings });
      this.#note(`The topic ${topic} refused a large record: its max.message.bytes is lifted`);
    } else throw error;
  }

  /** Drops all event times that are too old for a topic, which would refuse them one by one. */
  async #dropTimes(topic: string, records: readonly SavedRecord[]): Promise<void> {
    const { settings = {} } = await this.#ask<Wire.Topic>(`/broker/topics/${topic}`);
    const limitOf = (side: string) => settings[`message.timestamp.${side}.max.ms`];
    const oldestMs = Date.now() - Number(limitOf("before") ?? limitOf("difference") ?? Infinity);
    for (const record of records)
      if (record.topic === topic && record.eventTimeMs < oldestMs) record.eventTimeMs = -1;
  }

  #find<Reply extends object>(path: string): Promise<Reply | undefined> {
    return this.#ask<Reply>(path).catch((error: unknown) => {
      if (String(refusalOf(error)["error"]).endsWith("not_found")) return undefined;
      throw error;
    });
  }
}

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
