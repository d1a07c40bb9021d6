// The messages with which a follower has the leader carry out a request of a Kafka client.

import { isRights, type Rights } from "./rights.ts";

/** A request, and what its client's token permits. The token itself stays on the follower. */
export interface RelayedRequest {
  /** Kafka's number and version of the request. */
  readonly key: number;
  readonly version: number;
  /** The request without its header, in base64. */
  readonly body: string;
  readonly rights: Rights;
}

/** A control message of the relay. A reply is in base64, and missing if the node has declined the request. */
export type RelayMessage =
  | {
      readonly kind: "kafkaRequest";
      readonly id: string;
      readonly term: number;
      readonly request: RelayedRequest;
    }
  | { readonly kind: "kafkaReply"; readonly id: string; readonly reply: string | undefined };

/** Whether what a peer has sent is a valid message of the relay. */
export function isRelayMessage(said: object): said is RelayMessage {
  const { kind, id, term, request, reply } = said as Readonly<Record<string, unknown>>;
  if (typeof id !== "string") return false;
  if (kind === "kafkaReply") return reply === undefined || typeof reply === "string";
  const given = (request ?? {}) as Partial<RelayedRequest>;
  const { key, version, body, rights } = given;
  return (
    kind === "kafkaRequest" &&
    [term, key, version].every(Number.isSafeInteger) &&
    typeof body === "string" &&
    isRights(rights)
  );
}
