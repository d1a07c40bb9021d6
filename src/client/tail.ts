// Follows the records of a topic, and continues at the next record after a lost node.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import { type ByKeyOptions, keyFilterOf } from "./by-key.ts";
import type { Cluster } from "./cluster.ts";
import { followEvents, type StreamOptions } from "./events.ts";
import { Message, type WireMessage } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { queryOf, segmentOf } from "./paths.ts";

/** Where a tail starts, and what it reads. */
export interface TailOptions extends StreamOptions {
  /**
   * `latest` (default): the records after the start of the loop. `earliest`: all records. A date: those appended since then.
   * An object: the first offset by partition; the partitions that it lacks start at their first record.
   */
  readonly from?: "latest" | "earliest" | Date | Readonly<Record<number, number>> | undefined;
  /** Only the records of this key. If the option is present it must not be undefined, which would select everyone's. */
  readonly key?: string | Uint8Array;
  readonly keyPartition?: ByKeyOptions["keyPartition"];
  /** Default: all partitions. */
  readonly partition?: number | undefined;
  /** Whether it goes on after records that retention has deleted before it read them. Default: it throws with `offset_out_of_range`. */
  readonly skipDeleted?: boolean | undefined;
}

const checkTail = optionCheck<TailOptions>("tail", {
  from: 1,
  key: 1,
  keyPartition: 1,
  partition: 1,
  skipDeleted: 1,
  signal: 1,
  timeoutMs: 1,
});

/** The id that stands for the first record of every partition. */
const FROM_FIRST = "-1";
/** The offsets of an id, and what names their log and their topic. */
const ID = /^(.*?)(:[a-z].*)?$/;

/** Yields each record once, and those of a partition in order. */
export async function* tail(
  cluster: Cluster,
  topic: string,
  options: TailOptions = {},
): AsyncGenerator<Message, void> {
  checkTail(options);
  const filter =
    "key" in options || options.keyPartition
      ? keyFilterOf(options.key, options.keyPartition)
      : undefined;
  let id: string | undefined;
  // With many partitions only some events have an id. These are the next offsets of the records since the last one.
  const beyond = new Map<number, number>();
  const { from } = options;
  const given = typeof from === "object" && !(from instanceof Date) ? from : {};
  const lastId = (): string | undefined => {
    if (beyond.size === 0) return id;
    const [, position, origin = ""] = ID.exec(id ?? "") ?? [];
    const before = !position ? given : position === FROM_FIRST ? {} : offsetsIn(position);
    return offsetsText({ ...before, ...Object.fromEntries(beyond) }) + origin;
  };
  const path = pathOf(topic, options, given) + (filter?.query ?? "");
  for await (const events of followEvents(cluster, path, lastId, options))
    for (const event of events) {
      if (options.signal?.aborted === true) return;
      if (event.id !== undefined) {
        id = event.id;
        if (beyond.size > 0) beyond.clear();
      }
      if (event.name !== "message" || event.data === undefined) continue;
      // `WireMessage` is public, and so cannot be derived. This checks its names against the schema.
      const wire: Pick<Wire.Base64Message, keyof WireMessage> = JSON.parse(event.data);
      const message = new Message(wire);
      if (event.id === undefined) beyond.set(message.partition, message.offset + 1);
      if (filter?.has(message) !== false) yield message;
    }
}

type Offsets = Readonly<Record<number, number>>;

function pathOf(topic: string, options: TailOptions, given: Offsets): string {
  const { from = "latest", partition, skipDeleted } = options;
  const path = `/broker/tail/${segmentOf(topic)}${partition === undefined ? "" : `/${partition}`}`;
  const always = { encoding: "b64", strict: skipDeleted ? 0 : undefined };
  if (from === "latest") return path + queryOf(always);
  if (from instanceof Date) return path + queryOf({ ...always, since_ms: from.getTime() });
  if (from !== "earliest" && typeof from !== "object")
    throw new TypeError("from must be latest, earliest, a date or offsets by partition");
  if (partition !== undefined) return path + queryOf({ ...always, offset: given[partition] ?? -1 });
  return path + queryOf({ ...always, offset: -1, offsets: offsetsText(given) || undefined });
}

const offsetsIn = (id: string): Offsets =>
  Object.fromEntries(id.split(",").map((pair) => pair.split(":").map(Number)));

const offsetsText = (offsets: Offsets): string =>
  Object.entries(offsets)
    .map((pair) => pair.join(":"))
    .join();
