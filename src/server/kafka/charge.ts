// Estimates the memory that a request takes from its decoding to its reply. The figures are peaks of the process under a memory
// limit, for the requests of `bench/growth.ts`.

import { viewOf } from "../../base/lib/codecs/bytes.ts";
import type { WireReader } from "./wire/reader.ts";

/** Bytes for each item of a request's lists, by the kind of request. */
const ITEM_BYTES: ReadonlyMap<string, number> = new Map([
  ["AddPartitionsToTxn", 150],
  ["OffsetDelete", 150],
  ["DescribeProducers", 200],
  ["FindCoordinator", 250],
  ["TxnOffsetCommit", 250],
  ["Fetch", 320],
  ["AlterPartitionReassignments", 350],
  ["ElectLeaders", 350],
  ["DeleteRecords", 400],
  ["OffsetForLeaderEpoch", 450],
  ["DeleteGroups", 1000],
  ["Produce", 1000],
  ["CreateTopics", 1200],
]);
const USUAL_ITEM_BYTES = 700;
/** The replies to these show all settings of each topic that exists, which this list of the request names. */
const WITH_SETTINGS: Readonly<Record<string, string>> = {
  CreateTopics: "topics",
  DescribeConfigs: "resources",
};
const SETTINGS_BYTES = 3200;
/** Topics with equal settings share their bytes in a reply, so a longer list is charged only as its items. */
const SETTINGS_CHARGED_MAX = 10_000;
/** A text is decoded, and mostly repeated in the reply. Records stay in the request's own bytes. */
const TEXT_FACTOR = 4;
/** A topic in the subscription of a classic consumer, which the group decodes. It has at least 3 bytes there. */
const SUBSCRIBED_BYTES = 240;
/** The group refuses longer subscriptions unread. */
const SUBSCRIPTIONS_BYTES_MAX = 1 << 20;

interface Join {
  readonly protocolType: string;
  readonly protocols: readonly { readonly metadata: Uint8Array }[];
}

function subscribedCount({ protocolType, protocols }: Join): number {
  let [count, bytes] = [0, 0];
  for (const { metadata } of protocols) {
    bytes += metadata.length;
    if (metadata.length >= 6)
      count += Math.min(viewOf(metadata).getUint32(2), Math.floor(metadata.length / 3));
  }
  return protocolType === "consumer" && bytes <= SUBSCRIPTIONS_BYTES_MAX ? count : 0;
}

/** The charge for the request that `reader` has just read. */
export function chargeOf(name: string, request: unknown, { items, textBytes }: WireReader): number {
  const list = WITH_SETTINGS[name];
  const topics: number = list === undefined ? 0 : Reflect.get(request as object, list).length;
  return Math.max(
    items * (ITEM_BYTES.get(name) ?? USUAL_ITEM_BYTES),
    textBytes * TEXT_FACTOR,
    Math.min(topics, SETTINGS_CHARGED_MAX) * SETTINGS_BYTES,
    name === "JoinGroup" ? subscribedCount(request as Join) * SUBSCRIBED_BYTES : 0,
  );
}
