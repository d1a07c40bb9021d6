// Finds out which refused HTTP requests were writes to a topic, for `Refusals`.

import type { Refusal } from "../../base/model/errors.ts";
import type { Alarms, RefusedWrites } from "../serving/mod.ts";
import { ERRORS } from "./errors.ts";
import { foreignRefusal } from "./host-check.ts";
import { decodePathText } from "./schemas/parameters.ts";
import type { WriteServices } from "./services.ts";

const WRITE_URL =
  /^[^?]*?\/broker\/topics\/([^/?]+)\/(?:produce(?:-\w+)?|ingest(?:\/v1\/\w+)?)\/?(?:\?|$)/;
/** A sender with a wrong path or method below a topic has most likely meant to write. */
const BELOW_TOPIC_URL = /^[^?]*?\/broker\/topics\/([^/?]+)\/[^?]/;

/** The records of requests that name their topics in the body. */
const recordsOf = new WeakMap<Request, readonly { readonly topic: string }[]>();

/** Says which records a request would write, in case that it is refused. */
export function noteRecords(
  request: Request,
  records: readonly { readonly topic: string }[],
): void {
  if (records.length > 0) recordsOf.set(request, records);
}

/** The writes that a refusal ends: none for a conflict, which is an answer, and none without a valid token. */
export function refusedWritesOf(
  services: Pick<WriteServices, "config" | "authority" | "peerAccount">,
  request: Request,
  { code, message }: Refusal,
): readonly RefusedWrites[] {
  const { status, message: usual } = ERRORS[code];
  if (status === 409 || (request.method !== "POST" && request.method !== "PUT")) return [];
  const hasRoute = code !== "route_not_found" && code !== "method_not_allowed";
  const named = (hasRoute ? WRITE_URL : BELOW_TOPIC_URL).exec(request.url)?.[1];
  const records = named === undefined ? recordsOf.get(request) : [{ topic: decodePathText(named) }];
  if (records === undefined || foreignRefusal(services, request) !== undefined) return [];
  if (services.authority.grant(request.headers.get("authorization")) === undefined) return [];
  const mayPass = status < 400 || status >= 500 || status === 429 || status === 409;
  const reason = `${status} ${code}: ${message ?? usual}`;
  const topics = new Set(records.map(({ topic }) => topic));
  return Array.from(topics, (topic) => ({ topic, mayPass, reason, count: 1 }));
}

const BATCH_MS = 500;
const BATCH_TOPICS_MAX = 100;

/** Sums up the refused writes of an HTTP thread, so that a flood of them costs the main thread two messages a second. */
export class RefusalBatches {
  readonly #alarms: Alarms;
  readonly #send: (writes: readonly RefusedWrites[]) => void;
  readonly #sums = new Map<string, RefusedWrites>();

  constructor(alarms: Alarms, send: (writes: readonly RefusedWrites[]) => void) {
    this.#alarms = alarms;
    this.#send = send;
  }

  add(refused: readonly RefusedWrites[]): void {
    for (const writes of refused) {
      if (this.#sums.size === 0) this.#alarms.after(BATCH_MS, this.#flush);
      const key = `${Number(writes.mayPass)}${writes.topic}`;
      const before = this.#sums.get(key);
      if (before !== undefined || this.#sums.size < BATCH_TOPICS_MAX)
        this.#sums.set(key, { ...writes, count: writes.count + (before?.count ?? 0) });
    }
  }

  readonly #flush = (): void => {
    this.#send([...this.#sums.values()]);
    this.#sums.clear();
  };
}
