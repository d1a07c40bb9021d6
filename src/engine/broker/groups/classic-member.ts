// What a client states when it joins a group of Kafka's classic protocol, and how the log stores that.
//
//   length u32 | the fields as JSON, with the length of each protocol's metadata | the metadata, one after the other

import { ByteWriter, decodeText, encodeText, viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { JoinRequest, Protocol } from "./classic-protocol.ts";
import { CONSUMER_TYPE, subscribedTopics } from "./consumer-protocol.ts";

/** The part of a request to join that lasts as long as the member. */
type Statement = Pick<
  JoinRequest,
  | "instanceId"
  | "clientId"
  | "clientHost"
  | "user"
  | "used"
  | "sessionMs"
  | "rebalanceMs"
  | "protocolType"
  | "protocols"
>;

/** A statement, with what was read from its subscriptions. */
export interface Profile extends Statement {
  /** Undefined: a consumer whose subscription cannot be read, which may be to any topic. */
  readonly topics: ReadonlySet<string> | undefined;
  /** The memory that it takes as a member, without its assignment. */
  readonly bytes: number;
  /** Its stored form. The metadata of `protocols` are parts of it. */
  readonly row: Uint8Array;
}

/** A request to join. */
export type Candidate = JoinRequest & Profile;

/** Memory of the objects of a member, and of each of its protocols and topics. */
const MEMBER_FIXED_BYTES = 512;
const ITEM_FIXED_BYTES = 96;

/** Reads the subscriptions of a request to join, and copies its bytes. */
export const candidateOf = (request: JoinRequest): Candidate => ({
  ...request,
  ...profileOf(rowOf(request), request.group, request.freshId),
});

/** Encodes what a member has stated. */
export function rowOf(statement: Statement): Uint8Array {
  const { instanceId, clientId, clientHost, sessionMs, rebalanceMs, protocolType } = statement;
  const protocols = statement.protocols.map(({ name, metadata }) => [name, metadata.length]);
  const fields = { instanceId, clientId, clientHost, sessionMs, rebalanceMs, protocolType };
  const { user, used } = statement;
  const json = encodeText(JSON.stringify({ ...fields, user, used, protocols }));
  const bytes = statement.protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
  const writer = new ByteWriter(4 + json.length + bytes).u32(json.length).raw(json);
  for (const { metadata } of statement.protocols) writer.raw(metadata);
  return writer.written();
}

/** Decodes the result of `rowOf`. The names count for its memory. */
export function profileOf(row: Uint8Array, group: string, memberId: string): Profile {
  let at = 4 + viewOf(row).getUint32(0, true);
  const fields: Omit<Statement, "protocols"> & { readonly protocols: [string, number][] } =
    JSON.parse(decodeText(row.subarray(4, at)));
  const protocols = fields.protocols.map(([name, length]): Protocol => {
    at += length;
    return { name, metadata: row.subarray(at - length, at) };
  });
  const { protocolType, clientId, instanceId } = fields;
  const lists =
    protocolType === CONSUMER_TYPE
      ? protocols.map(({ metadata }) => subscribedTopics(metadata))
      : [];
  const topics = lists.includes(undefined)
    ? undefined
    : new Set(lists.flatMap((list) => list ?? []));
  const texts = [group, memberId, clientId, instanceId ?? "", protocolType];
  let bytes = MEMBER_FIXED_BYTES + 2 * texts.reduce((sum, { length }) => sum + length, 0);
  for (const { name, metadata } of protocols)
    bytes += ITEM_FIXED_BYTES + name.length + metadata.length;
  for (const topic of topics ?? []) bytes += ITEM_FIXED_BYTES + topic.length;
  return { ...fields, instanceId, protocols, topics, bytes, row };
}
