// The HTTP routes of workers: lease jobs from one or several work queues, and settle them.

import type { InferOutput } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { Settlement, SettlementOutcome } from "../../../base/model/queue.ts";
import type { QueueName } from "../../../engine/broker/mod.ts";
import { groupRefusal, type LeaseRequest, leaseMessages, waitMsOf } from "../../serving/mod.ts";
import { claimOf } from "../access.ts";
import type { Answer, Client, Operation } from "../operation.ts";
import { LeasedRecords } from "../reply/leased-records.ts";
import type { Encoding } from "../reply/record-writer.ts";
import type { Call, RouteDoc } from "../route.ts";
import { check, checkQuery } from "../schemas/check.ts";
import {
  LeaseBody,
  LeaseQuery,
  LeaseReply,
  NamedQueue,
  SettleBody,
  SettleReply,
} from "../schemas/leases.ts";
import type { HttpServices } from "../services.ts";

const LEASE: RouteDoc = {
  method: "POST",
  path: "/broker/lease",
  id: "lease",
  summary: "Get messages to work on",
  description:
    "Hands out messages of a work queue, or of several. Nobody else gets them until `leased_until_ms`. Settle each one before that time; otherwise the queue hands it out again.",
  tag: "queues",
  access: "consume",
  query: LeaseQuery,
  body: LeaseBody,
  reply: LeaseReply,
};

const SETTLE: RouteDoc = {
  method: "POST",
  path: "/broker/settle",
  id: "settle",
  summary: "Settle messages",
  description:
    "Says what became of messages: `ack` when the work is done, `retry` when it failed, `release` to give a message back, `reject` when it can never be processed, and `extend` to get more time. Sending the same request again gives the same answer.",
  tag: "queues",
  access: "consume",
  body: SettleBody,
  reply: SettleReply,
};

/** Hands out messages of a work queue. */
export const LEASE_OPERATION: Operation<InferOutput<typeof LeaseBody>, Lease> = {
  doc: LEASE,
  schema: LeaseBody,
  check: checkLease,
  run: lease,
};

/** Settles messages of a work queue. */
export const SETTLE_OPERATION: Operation<InferOutput<typeof SettleBody>, Settle> = {
  doc: SETTLE,
  schema: SettleBody,
  check: checkSettle,
  run: settle,
};

type Body = InferOutput<typeof LeaseBody>;

/** A checked request for messages. */
interface Lease extends Omit<LeaseRequest, "signal"> {
  readonly encoding: Encoding | undefined;
  /** Whether the request has a list of queues, so that the reply names the queue of each job. */
  readonly namesQueues: boolean;
}

const textOf = ({ topic, group }: QueueName): string => `${topic}/${group}`;

/** The queues of a request, in the order in which they are asked. */
function queuesOf(body: Body): Result<LeaseRequest["queues"], Refusal> {
  const { topic, group, queues } = body;
  if (queues === undefined) {
    if (topic !== undefined && group !== undefined) return succeed([{ topic, group }]);
    return check(NamedQueue, body) as Result<never, Refusal>;
  }
  if (topic !== undefined) return fail(invalidParameter("topic", topic, "excludes queues"));
  const isWeighted = queues.some(({ weight }) => weight !== undefined);
  const drawn = new Map<string, { readonly queue: QueueName; readonly place: number }>();
  for (const [i, one] of queues.entries()) {
    const queue = { topic: one.topic, group: one.group ?? group ?? "" };
    const field = `queues.${i}.group`;
    if (queue.group === "")
      return fail(
        refuse("missing_fields", `Required fields are missing: ${field}`, { missing: [field] }),
      );
    if (drawn.has(textOf(queue)))
      return fail(invalidParameter(`queues.${i}`, textOf(queue), "must be named only once"));
    // The least of such exponential times belongs to each queue in proportion to its weight.
    const place = isWeighted ? -Math.log(Math.random()) / (one.weight ?? 1) : i;
    drawn.set(textOf(queue), { queue, place });
  }
  const sorted = [...drawn.values()].sort((one, other) => one.place - other.place);
  return succeed(sorted.map(({ queue }) => queue) as [QueueName, ...QueueName[]]);
}

/** The acknowledgements of a request, with neighbours of one queue together. */
function acksOf(
  { ack = [], queues: listed }: Body,
  [first]: LeaseRequest["queues"],
): Result<LeaseRequest["acks"], Refusal> {
  const acks: (QueueName & { readonly leases: string[] })[] = [];
  for (const [i, one] of ack.entries()) {
    if (typeof one === "string" && listed !== undefined)
      return fail(
        invalidParameter(`ack.${i}`, one, "must be an object with topic, group and lease"),
      );
    const { topic, group } = typeof one === "string" ? first : one;
    const last = acks.at(-1);
    if (last?.topic !== topic || last.group !== group) acks.push({ topic, group, leases: [] });
    acks.at(-1)?.leases.push(typeof one === "string" ? one : one.lease);
  }
  return succeed(acks);
}

function checkLease(call: Call, body: Body): Result<Lease, Refusal> {
  const queues = queuesOf(body);
  if (!queues.ok) return queues;
  const acks = acksOf(body, queues.value);
  if (!acks.ok) return acks;
  for (const queue of [...queues.value, ...acks.value]) {
    const refusal = groupRefusal(call.grant, queue, "consume");
    if (refusal !== undefined) return fail(refusal);
  }
  const query = checkQuery(LeaseQuery, call.request.url);
  if (!query.ok) return query;
  const { limit = 1, wait_ms: waitMs = 0, encoding = query.value.encoding } = body;
  return succeed({
    scope: call.grant.scope,
    queues: queues.value,
    limit,
    leaseMs: body.lease_ms,
    acks: acks.value,
    waitMs: waitMsOf(call.grant, waitMs),
    claim: waitMs > 0 ? claimOf(call, { queues: queues.value }) : undefined,
    encoding,
    namesQueues: body.queues !== undefined,
  });
}

function lease(services: HttpServices, checked: Lease, { signal }: Client): Promise<Answer> {
  const { scope, acks, namesQueues } = checked;
  return leaseMessages(services, { ...checked, signal }, (outcomes) => {
    const results = acks.flatMap(({ topic, group, leases }, i) =>
      (outcomes[i] ?? []).map((outcome, at) => ({
        lease: leases[at],
        ...shownOutcome(outcome),
        ...(namesQueues && { topic, group }),
      })),
    );
    return new LeasedRecords(services, scope, acks.length > 0 ? results : undefined, checked);
  });
}

/** A worker that knows no cancellation must learn that it has lost the job. */
const shownOutcome = (outcome: SettlementOutcome): object =>
  outcome === "cancelled" ? { outcome: "expired", cancelled: true } : { outcome };

/** A checked request to settle messages. */
interface Settle extends QueueName {
  readonly settlements: readonly Settlement[];
}

function checkSettle(call: Call, body: InferOutput<typeof SettleBody>): Result<Settle, Refusal> {
  const { topic, group } = body;
  const refusal = groupRefusal(call.grant, body, "consume");
  if (refusal !== undefined) return fail(refusal);
  const settlements = settlementsOf(body);
  if (settlements.length === 0)
    return fail(
      refuse(
        "missing_fields",
        "Name at least one message in ack, retry, release, reject or extend",
      ),
    );
  if (settlements.length > limits.LEASED_MESSAGES_MAX) {
    const max = limits.LEASED_MESSAGES_MAX;
    const message = `Cannot settle ${settlements.length} messages at once: the limit is ${max}`;
    return fail(refuse("payload_too_large", message, { max_parts: max }));
  }
  return succeed({ topic, group, settlements });
}

async function settle({ broker, deadlines }: HttpServices, request: Settle): Promise<Answer> {
  const done = await deadlines.bound(broker.queues.settle(request));
  if (!done.ok) return done;
  const { settlements } = request;
  const results = done.value.map((outcome, i) => ({
    lease: settlements[i]?.lease,
    ...shownOutcome(outcome),
  }));
  return succeed(`${JSON.stringify({ ok: true, results, synced: true })}\n`);
}

const settlementsOf = (body: InferOutput<typeof SettleBody>): readonly Settlement[] => [
  ...(body.ack ?? []).map((name) => ({ kind: "ack" as const, lease: name })),
  ...(body.retry ?? []).map(({ lease: name, delay_ms: delayMs, reason = "", stack_trace }) => ({
    kind: "retry" as const,
    lease: name,
    delayMs,
    reason,
    stackTrace: stack_trace,
  })),
  ...(body.release ?? []).map((one) => ({
    kind: "release" as const,
    ...(typeof one === "string" ? { lease: one } : { lease: one.lease, delayMs: one.delay_ms }),
  })),
  ...(body.reject ?? []).map(({ lease: name, reason = "", stack_trace }) => ({
    kind: "reject" as const,
    lease: name,
    reason,
    stackTrace: stack_trace,
  })),
  ...(body.extend ?? []).map(({ lease: name, lease_ms: leaseMs }) => ({
    kind: "extend" as const,
    lease: name,
    leaseMs,
  })),
];
