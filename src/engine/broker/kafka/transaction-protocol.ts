// What the listener and the coordinator of Kafka's transactions say to each other.

import type { Result } from "../../../base/lib/result.ts";
import type { ProducerEpoch } from "../../../base/model/transactional-id.ts";
import type { GroupError } from "../groups/classic-protocol.ts";
import type { IdUser } from "./id-owners.ts";

/** Why a request of a transaction fails, by the name of Kafka's error. */
export type TransactionError =
  | GroupError
  | "invalidRequest"
  | "outOfOrderSequence"
  | "producerFenced"
  | "invalidTransactionState"
  | "invalidProducerIdMapping"
  | "invalidTransactionTimeout"
  | "transactionalIdAuthorizationFailed"
  | "transactionalIdNotFound"
  /** The transaction is lost: a leader of 0.3.0 had it in its memory. */
  | "unknownProducerId"
  /** No error of Kafka's: the request may be a late copy, so the listener closes its connection. Most clients repeat it. */
  | "connectionTooOld";

/** The sender of a request. */
export interface Transactor extends ProducerEpoch, IdUser {
  /** The key of the id. */
  readonly id: string;
  /** The id as the client spells it. Default: the key. */
  readonly name?: string;
  /** When its connection was opened, by the monotonic clock. */
  readonly connectedMs: number;
  /** The number of the transaction that it means, if that is known. Then the age of its connection does not count. */
  readonly transaction?: number | undefined;
  /** Whether the request is of `transaction.version` 2: a write opens the transaction, and its end raises the epoch. */
  readonly isVersionTwo: boolean;
}

/** The coordinator's decision on a request. */
export type Decision<T = undefined> = Result<T, TransactionError>;

/** The ways in which a transaction ends. */
export type Endings = Record<
  "committed" | "aborted" | "fenced" | "timed_out" | "aborted_by_operator" | "restored",
  number
>;
