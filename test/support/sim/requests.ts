// Requests to the broker of a simulated node and their replies, for a single node and for a member of a cluster.

import type { ProduceRequest } from "../../../src/base/model/produce.ts";

/** A simulated node or cluster. */
interface Simulation {
  /** Runs the simulation until `isDone` returns true. */
  until(isDone: () => boolean): void;
}

/** Fields of a test's produce request that differ from the defaults. The record key and the idempotency key are given as text. */
export type ProduceFields = Partial<Omit<ProduceRequest, "idempotencyKey" | "key">> & {
  readonly idempotencyKey?: string;
  readonly key?: string;
};

/** Builds a produce request for the broker; by default for one record in partition 0. */
export function produceRequest(
  topicId: number,
  body: Uint8Array | string,
  fields: ProduceFields,
): ProduceRequest {
  const bytes = (text: string | undefined): Uint8Array | undefined =>
    text === undefined ? undefined : new TextEncoder().encode(text);
  return {
    topicId,
    ack: "configured",
    partition: 0,
    expectedOffset: -1,
    headers: undefined,
    ranges: undefined,
    count: 1,
    ...fields,
    body: typeof body === "string" ? new TextEncoder().encode(body) : body,
    key: bytes(fields.key),
    idempotencyKey: bytes(fields.idempotencyKey),
  };
}

/** Runs a simulation until a promise settles. Returns its value or throws its error. */
export function waitFor<T>(simulation: Simulation, answer: T | Promise<T>): T {
  const done: T[] = [];
  const failed: unknown[] = [];
  Promise.resolve(answer).then(
    (value) => done.push(value),
    (error: unknown) => failed.push(error),
  );
  simulation.until(() => done.length + failed.length > 0);
  if (failed.length > 0) throw failed[0];
  return done[0] as T;
}
