// The dead letters of a restored queue. They are records of another topic, which the restore of the queue's topic leaves alone.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { REDRIVE_GROUP, REDRIVEN_QUEUE } from "../../base/model/queue.ts";
import type { StoredRecord, StoredTopic } from "../../engine/log/mod.ts";
import type { Queue, TopicsState } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { READER, type RestoreTarget } from "./restore-target.ts";
import { refusalOf } from "./sender.ts";

/** The headers that identify the job of a letter. A restore changes the letter's own offset, but not these. */
const ORIGIN = [
  "origin_topic",
  "origin_group",
  "origin_partition",
  "origin_offset",
  "origin_record",
];

/** The letters of one queue that no redrive had sent back at the time of the backup. */
export class DeadLetters {
  readonly #queue: Queue;
  /** By the values of `ORIGIN`. */
  readonly #origins = new Set<string>();
  /** The number of letters that are damaged in the backup, or only in the bucket. */
  readonly #unreadable: number = 0;

  /** @param open Reads a topic of the backup whose state is `state`. */
  constructor(queue: Queue, state: TopicsState, open: (name: string) => StoredTopic) {
    this.#queue = queue;
    const topic = state.byName(queue.settings.deadLetter);
    const count = queue.total("deadCount") - queue.total("redrivenCount");
    if (topic?.mode !== "sealed") return;
    const stored = open(topic.name);
    const marks = state.queues.byName(topic.id, REDRIVEN_QUEUE)?.tracked;
    const sent: number[] = [];
    for (const { group, partition, committedOffset } of stored.positions())
      if (group === REDRIVE_GROUP) sent[partition] = committedOffset;
    for (const letter of stored.records()) {
      if (letter.offset <= (sent[letter.partition] ?? -1)) continue;
      if (marks?.find(letter.partition, letter.offset) !== undefined) continue;
      const origin = ORIGIN.map((name) => headerOf(letter, name));
      const [topicName, group] = origin;
      if (topicName === queue.topicName && group === queue.group) this.#origins.add(origin.join());
    }
    if (stored.missing.length + stored.packed.length > 0)
      this.#unreadable = Math.max(0, count - this.#origins.size);
  }

  /** Names the letters that the restored queue lacks. @param command Restores the topic whose name follows it. */
  async check(target: RestoreTarget, command: string): Promise<void> {
    const { group, topicName, settings } = this.#queue;
    const absent = new Set(this.#origins);
    const isCopy = target.topic !== topicName;
    if (!isCopy && absent.size > 0)
      await target.attempt(`the search for the dead letters of the queue ${group}`, async () => {
        for await (const { headers } of recordsOf(target, settings.deadLetter)) {
          absent.delete(ORIGIN.map((name) => headers?.[name] ?? "").join());
          if (absent.size === 0) return;
        }
      });
    const count = absent.size + this.#unreadable;
    if (count === 0) return;
    const limit = isCopy ? `. A redrive gives them to ${topicName}, not to ${target.topic}` : "";
    target.leftOut.push(
      `${count} dead jobs of the queue ${group}: they are letters in the topic ${settings.deadLetter}. Restore it with: ${command} ${settings.deadLetter}${limit}`,
    );
  }
}

/** The text of a header; empty if the record has none of that name. */
export function headerOf({ headers }: StoredRecord, name: string): string {
  const value = headers.find((one) => decodeText(one.name) === name)?.value;
  return value ? decodeText(value) : "";
}

/** All records of a topic of the cluster; none if the topic does not exist. */
async function* recordsOf({ ask }: RestoreTarget, name: string): AsyncGenerator<Wire.Message> {
  const topic = await ask<Wire.Topic>(`/broker/topics/${name}`).catch((error: unknown) =>
    refusalOf(error)["error"] === "topic_not_found" ? undefined : Promise.reject(error),
  );
  for (const { partition, start_offset: start, next_offset: end } of topic?.partition_details ?? [])
    for (let offset = start; offset < end; ) {
      const { messages } = await ask<Wire.PartitionRecords>(
        `/broker/consume/${name}/${READER}/${partition}?offset=${offset}&limit=1000&encoding=b64&strict=0`,
      );
      yield* messages;
      offset = (messages.at(-1)?.offset ?? end) + 1;
    }
}
