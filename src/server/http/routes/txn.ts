// The HTTP route for transactions, which change records, keys and offsets atomically.

import type * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { DUPLICATE } from "../../../base/model/produce.ts";
import {
  type Expectation,
  namingRecord,
  type ProducePart,
  RUN_RECORDS_MAX,
  recordsOf,
  type Transaction,
  type TransactionKey,
  type TransactionOutcome,
} from "../../../base/model/transaction.ts";
import { isLabel, isName, NAME_RULE } from "../../../engine/topics/mod.ts";
import {
  type Grant,
  groupRefusal,
  namespaceRefusal,
  topicRefusal,
  valueBytesMaxOf,
} from "../../serving/mod.ts";
import {
  BAD_VALUE,
  contentOf,
  failedPart,
  recordOf,
  runOf,
  type SentPart,
} from "../body/record-parts.ts";
import { clockWarnings, scheduleChangesOf, timerWarnings } from "../body/schedule-parts.ts";
import { readTransaction, type TransactionRead } from "../body/transaction-reader.ts";
import { IDEMPOTENCY_HEADER, idempotencyHeaderOf } from "../guards.ts";
import { isKey } from "../key-path.ts";
import { HEADERS_RULE } from "../record-headers.ts";
import { noteRecords } from "../refused-writes.ts";
import { type ReplyMaker, transactionReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { TransactionBody, TransactionQuery } from "../schemas/keys.ts";
import { decodePathText } from "../schemas/parameters.ts";
import { TransactionReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";
import { missingOf } from "./members.ts";

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/txn",
  id: "transact",
  summary: "Run a transaction",
  description:
    "Checks all conditions in `expect` first. Then it applies `produce`, `commit`, `kv`, `settle`, `schedule`, `unschedule` and `close` atomically, as one log entry. When the transaction is refused, `failed` names the part that caused it.",
  tag: "records",
  access: "transact",
  query: TransactionQuery,
  headers: [IDEMPOTENCY_HEADER],
  body: TransactionBody,
  reply: TransactionReply,
};

/** Creates the HTTP route for transactions. */
export const transactionRoutes = (services: HttpServices): readonly Route[] => [
  writeRoute(services, DOC, new Transactor(services)),
];

/** Handles a transaction request once its HTTP body has arrived. */
class Transactor implements WriteHandler {
  readonly bodyBytesMax: number;
  readonly bodyName = "Request body";
  readonly #services: HttpServices;
  /** Large bodies that are being read, or have been: `take` runs again after each pause, and after a missing topic. */
  readonly #large = new WeakMap<Request, ReturnType<typeof readTransaction> | TransactionRead>();

  constructor(services: HttpServices) {
    this.#services = services;
    this.bodyBytesMax = services.config.bodyBytesMax;
  }

  take(slot: number, { request, body, grant, again }: WriteCall): Refusal | "later" | undefined {
    const { broker, config, waiters, memoryGate } = this.#services;
    const query = checkQuery(TransactionQuery, request.url);
    if (!query.ok) return query.error;
    const named = idempotencyHeaderOf(request.headers);
    if (!named.ok) return named.error;
    const read = this.#read(request, body);
    if (read === undefined) {
      setImmediate(again);
      return "later";
    }
    if (typeof read === "number") {
      const tooMuch = memoryGate.tooLarge(read);
      if (tooMuch === undefined) setImmediate(again, read);
      return tooMuch ?? "later";
    }
    if (!read.ok) return read.error;
    noteRecords(request, read.value.produce ?? []);
    const { ack, timing = false, timeout_ms: timeoutMs } = query.value;
    const made = transactionOf(
      { idempotency_key: named.value && decodeText(named.value), ...read.value },
      ackOf(ack, timeoutMs),
      grant,
      config.messageBytesMax,
      query.value.wide_headers === true,
    );
    if (!made.ok) return made.error;
    const transaction = made.value;
    const refusal =
      refusalOf(grant, transaction) ??
      this.#tooLarge(transaction) ??
      (query.value.wide_headers === true ? undefined : wideHeaders(read.value));
    if (refusal !== undefined) return refusal;
    let outcome: TransactionOutcome = { raftIndex: 0, produced: [], cas: [] };
    const maker: ReplyMaker = (_first, _count, _partition, _index, synced, duplicate, timed) => {
      if (duplicate !== DUPLICATE.yes) {
        for (const part of transaction.produce) {
          const traffic = this.#services.traffic.of(broker.topic(part.topic)?.id ?? 0);
          for (const { value } of recordsOf(part)) {
            traffic.recordsIn += 1;
            traffic.bytesIn += value.length;
          }
        }
      }
      return transactionReply(transaction, outcome, synced, duplicate === DUPLICATE.yes, timed);
    };
    waiters.mark(slot, maker, timing);
    waiters.extend(slot, timeoutOf(timeoutMs, config));
    return broker.transactions.transact(waiters.taken(slot, undefined), transaction, (came) => {
      outcome = came;
      waiters.warn(slot, [
        ...timerWarnings(transaction.schedules ?? [], came.scheduled),
        ...clockWarnings(transaction.schedules ?? [], broker.clockAheadMs()),
      ]);
    });
  }

  /** Reads the next step of a request's body. Undefined, or the memory for the next step: there is more to read. */
  #read(request: Request, body: Uint8Array): TransactionRead | number | undefined {
    const begun = this.#large.get(request);
    if (begun !== undefined && "ok" in begun) return begun;
    const { recordBytesMax, messageBytesMax } = this.#services.config;
    const reader =
      begun ??
      readTransaction(body, recordBytesMax, messageBytesMax, request.headers.get("content-type"));
    const { value: read, done } = reader.next();
    if (begun !== undefined || !done) this.#large.set(request, done ? read : reader);
    return read;
  }

  #tooLarge({ produce, kv, schedules = [] }: Transaction): Refusal | undefined {
    const { broker, config } = this.#services;
    const maxOf = (topic: string): number => valueBytesMaxOf(config, broker.topic(topic));
    return (
      firstOf(produce, (part, at) => oversizeRecord(part, at, maxOf(part.topic))) ??
      firstOf(kv, ({ value }, at) => oversize("kv", at, value, config.recordBytesMax)) ??
      firstOf(schedules, (one) =>
        one.op === "set"
          ? oversize("schedule", one.part, one.schedule.record?.value, maxOf(one.topic))
          : undefined,
      )
    );
  }
}

/** Refuses the value of the part at `at` in a transaction's `list`, if it is too large. */
function oversize(
  list: string,
  at: number,
  value: Uint8Array | undefined,
  bytesMax: number,
): Refusal | undefined {
  if (value === undefined || value.length <= bytesMax) return undefined;
  return refuse("payload_too_large", `Value has ${value.length} bytes: the limit is ${bytesMax}`, {
    failed: { [list]: at },
    max_bytes: bytesMax,
    got_bytes: value.length,
  });
}

/** Refuses the first record of the part at `at` in `produce` whose value is too large. */
const oversizeRecord = (part: ProducePart, at: number, bytesMax: number): Refusal | undefined =>
  firstOf(recordsOf(part), ({ value }, i) => {
    const refusal = oversize("produce", at, value, bytesMax);
    return refusal && namingRecord(refusal, part, i);
  });

/** Refuses headers that keep their limit in characters, but not in bytes. */
function wideHeaders({ produce = [] }: v.InferOutput<typeof TransactionBody>): Refusal | undefined {
  const at = produce.findIndex(
    ({ headers }) =>
      headers && Buffer.byteLength(JSON.stringify(headers)) > limits.RECORD_HEADERS_BYTES_MAX,
  );
  if (at < 0) return undefined;
  return invalidParameter(`produce.${at}.headers`, produce[at]?.headers, HEADERS_RULE);
}

/** Builds the broker's `Transaction` from a validated request body. */
function transactionOf(
  body: v.InferOutput<typeof TransactionBody>,
  ack: Transaction["ack"],
  grant: Grant,
  messageBytesMax: number,
  isWide: boolean,
): Result<Transaction, Refusal> {
  const { expect = [], produce = [], kv = [], close = [], idempotency_key: name } = body;
  const commit = (body.commit ?? []).flatMap((one, part) => {
    const { member = body.member, generation = body.generation } = one;
    if (!("offsets" in one)) return { ...one, member, generation, part };
    const { topic, group, offsets } = one;
    return Object.entries(offsets).map(([at, offset]) => ({
      topic,
      group,
      partition: Number(at),
      offset,
      member,
      generation,
      part,
    }));
  });
  for (const one of commit) {
    const missing = missingOf(one);
    if (missing !== undefined) return failedPart(missing, "commit", one.part);
  }
  const settle = (body.settle ?? []).flatMap(({ topic, group, ack }) =>
    ack.map((lease) => ({ topic, group, lease })),
  );
  const schedules = scheduleChangesOf(body, grant);
  if (!schedules.ok) return schedules;
  if ([produce, commit, kv, settle, schedules.value, close].every(({ length }) => length === 0)) {
    return fail(
      refuse(
        "missing_fields",
        "A transaction must have at least one of produce, commit, kv, settle, schedule, unschedule and close",
      ),
    );
  }
  const expectations: Expectation[] = [];
  for (const [at, one] of expect.entries()) {
    if ("kv" in one) {
      const place = splitKey(one.kv);
      if (place === undefined) return failedPart(badKey(one.kv), "expect", at);
      expectations.push({ kind: "key", ...place, cas: one.cas });
    } else {
      const { topic, group, partition, committed_offset: committed } = one;
      const committedOffset = committed ?? -1;
      expectations.push({ kind: "group", topic, group, partition, committedOffset });
    }
  }
  const records = producedBy(produce, grant, messageBytesMax, isWide);
  if (!records.ok) return records;
  const keys: TransactionKey[] = [];
  /** The last operation on each key, however its namespace is percent-encoded. */
  const seen = new Map<string, KeyPart>();
  for (const [at, one] of kv.entries()) {
    const place = splitKey(one.key);
    if (place === undefined) return failedPart(badKey(one.key), "kv", at);
    const id = JSON.stringify([place.namespace, decodeText(place.key)]);
    if (isRepeat(one, seen.get(id)))
      return failedPart(invalidParameter("key", one.key, "must not be repeated"), "kv", at);
    seen.set(id, one);
    if (one.op === "add") {
      keys.push({ ...place, value: new Uint8Array(0), ttlMs: one.ttl_ms ?? 0, by: one.by });
      continue;
    }
    const value = one.op === "put" ? contentOf(one.value, one.value_b64) : undefined;
    if (one.op === "put" && value === undefined) return failedPart(BAD_VALUE, "kv", at);
    keys.push({ ...place, value, ttlMs: one.op === "put" ? (one.ttl_ms ?? 0) : 0 });
  }
  // Different clients may choose the same idempotency key without knowing of each other, so the key includes the scope of
  // the token.
  const idempotencyKey = name === undefined ? undefined : encodeText(grant.ownKey(name));
  return succeed({
    idempotencyKey,
    expect: expectations,
    produce: records.value,
    commit,
    kv: keys,
    settle,
    schedules: schedules.value,
    close,
    ack,
  });
}

/** Decodes the parts of `produce`. */
function producedBy(
  sent: readonly SentPart[],
  grant: Grant,
  messageBytesMax: number,
  isWide: boolean,
): Result<readonly ProducePart[], Refusal> {
  const parts: ProducePart[] = [];
  let countMax = RUN_RECORDS_MAX;
  for (const [at, part] of sent.entries()) {
    if ((part.records_b64 ?? part.expected_offset) === undefined) {
      const record = recordOf(part, isWide ? messageBytesMax : 0);
      if (!record.ok) return failedPart(record.error, "produce", at);
      parts.push({ topic: part.topic, partition: part.partition ?? -1, ...record.value });
    } else {
      const run = runOf(part, countMax, grant, messageBytesMax);
      if (!run.ok) return failedPart(run.error, "produce", at);
      countMax -= run.value.records.length;
      parts.push(run.value);
    }
  }
  return succeed(parts);
}

const KEY_RULE = "must be namespace/key, with % and / in the namespace percent-encoded";

const badKey = (text: string): Refusal => invalidParameter("key", text, KEY_RULE);

/** Splits `namespace/key`; undefined when the text does not have this form. */
function splitKey(
  text: string,
): { readonly namespace: string; readonly key: Uint8Array } | undefined {
  const slash = text.indexOf("/");
  const namespace = decodePathText(text.slice(0, Math.max(slash, 0)));
  const key = encodeText(text.slice(slash + 1));
  return isLabel(namespace) && isKey(key) ? { namespace, key } : undefined;
}

/** An operation on a key, as the request spells it. */
interface KeyPart {
  readonly op: string;
  readonly key: string;
}

/** Only additions may share a key. For compatibility, so may puts and deletions that spell its namespace differently. */
function isRepeat(one: KeyPart, earlier: KeyPart | undefined): boolean {
  if (earlier === undefined) return false;
  return one.op === "add" || earlier.op === "add" ? one.op !== earlier.op : one.key === earlier.key;
}

/** Returns why a client may not run some part of a transaction; undefined when it may run all. */
function refusalOf(grant: Grant, transaction: Transaction): Refusal | undefined {
  const { expect, produce, commit, kv, settle, schedules = [], close = [] } = transaction;
  const groups = expect.filter((one) => one.kind !== "key");
  const keys = expect.filter((one) => one.kind === "key");
  const inTopics = <Part extends { readonly topic: string }>(
    parts: readonly Part[],
    check: (part: Part) => Refusal | undefined,
  ): Refusal | undefined =>
    firstOf(parts, (part) =>
      isName(part.topic) ? check(part) : invalidParameter("topic", part.topic, NAME_RULE),
    );
  return (
    inTopics(produce, ({ topic }) => topicRefusal(grant, "produce", topic)) ??
    inTopics(commit, (part) => groupRefusal(grant, part)) ??
    inTopics(settle, (part) => groupRefusal(grant, part, "consume")) ??
    inTopics(schedules, ({ topic }) => topicRefusal(grant, "write", topic)) ??
    inTopics(groups, ({ topic }) => topicRefusal(grant, "read", topic)) ??
    firstOf(close, (topic) => topicRefusal(grant, "write", topic)) ??
    firstOf(kv, ({ namespace }) => namespaceRefusal(grant, "write", namespace)) ??
    firstOf(keys, ({ namespace }) => namespaceRefusal(grant, "read", namespace))
  );
}

function firstOf<Part>(
  parts: readonly Part[],
  check: (part: Part, at: number) => Refusal | undefined,
): Refusal | undefined {
  for (let at = 0; at < parts.length; at++) {
    const refusal = check(parts[at] as Part, at);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}
