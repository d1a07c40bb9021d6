// Work queues with a job in each state.

import { strictEqual } from "node:assert";
import { HOUR_MS, pick, type Session } from "../session.ts";
import type { Part } from "./part.ts";

const group = "mailer";
const pathOf = (topic: string): string => `/broker/groups/${topic}/${group}`;

const push = (node: Session, topic: string, value: string, query = "") =>
  node.ask(`/broker/topics/${topic}/produce?key=${value}${query}`, value);

const lease = async (node: Session, topic: string) =>
  (await node.ask("/broker/lease", { topic, group, limit: 10 })).messages;

/** The order within one reply depends on when the jobs have become due. */
const leaseJobs = async (node: Session, topic: string) =>
  (await lease(node, topic))
    .sort((a, b) => a.offset - b.offset)
    .map((job) => pick(job, "offset", "value", "attempt"));

async function create(node: Session, topic: string, settings: object): Promise<void> {
  await node.ask("/broker/topics", { name: topic, partitions: 1 });
  await node.put(pathOf(topic), { mode: "queue", lease_ms: HOUR_MS, ...settings });
}

const status = async (node: Session, topic: string) =>
  pick(
    await node.ask(pathOf(topic)),
    ...["lease_ms", "max_attempts", "backoff_ms", "order", "dead_letter", "retain", "timeout_ms"],
    ...["rate", "paused", "paused_keys", "coalesce", "max_leased"],
    ...["ready", "leased", "delayed", "dead", "dead_kept"],
  );

/** Its notes are the lease that is still held. */
export const queue: Part<string> = {
  since: "0.2.0",
  async write(node, topic) {
    await node.ask("/broker/topics", { name: `${topic}.dead`, partitions: 1 });
    await create(node, topic, { dead_letter: `${topic}.dead`, max_attempts: 7 });
    for (const job of ["done", "dead", "retried", "leased"]) await push(node, topic, job);
    await push(node, topic, "delayed", `&delay_ms=${HOUR_MS}`);
    const [done, dead, retried, leased] = (await lease(node, topic)).map((job) => job.lease);
    await node.ask("/broker/settle", {
      topic,
      group,
      ack: [done],
      reject: [{ lease: dead, reason: "no such address" }],
      retry: [{ lease: retried, delay_ms: HOUR_MS }],
    });
    await push(node, topic, "ready");
    if (node.since("0.4.0")) {
      await push(node, topic, "discarded");
      await node.ask(`${pathOf(topic)}/discard`, { key: "discarded" });
    }
    if (node.since("0.7.0")) {
      const { offset } = await push(node, topic, "cancelled");
      await node.ask(`${pathOf(topic)}/discard`, { partition: 0, offset, state: "unsettled" });
    }
    return leased;
  },
  read: async (node, topic) => ({
    status: await status(node, topic),
    letters: await node.records(`${topic}.dead`),
  }),
  async use(node, topic, held) {
    const ready = await leaseJobs(node, topic);
    const settled = await node.ask("/broker/settle", { topic, group, ack: [held] });
    const listed = node.since("0.10.0") && (await node.ask(`${pathOf(topic)}/jobs?state=dead`));
    const { redriven } = await node.ask("/broker/redrive", { from: `${topic}.dead` });
    if (listed) strictEqual(listed.jobs.length, redriven);
    const values = (await leaseJobs(node, topic)).map(({ value }) => value);
    return { ready, settled, redriven, values };
  },
};

/** A queue in the order of keys, with all settings and without a dead-letter topic. Its notes are the lease of the first job. */
export const orderedQueue: Part<string> = {
  since: "0.2.0",
  async write(node, topic) {
    await create(node, topic, {
      order: "key",
      backoff_ms: [5, 50],
      ...(node.since("0.3.0") && { retain: true }),
      ...(node.since("0.4.0") && { timeout_ms: 2 * HOUR_MS, rate: { max: 500, per_ms: 1000 } }),
      ...(node.since("0.6.0") && { max_leased: 50 }),
    });
    for (const job of ["twice", "twice", "dead", "cancelled"]) await push(node, topic, job);
    const [first, dead] = (await lease(node, topic)).map((job) => job.lease);
    await node.ask("/broker/settle", { topic, group, reject: [{ lease: dead }] });
    if (node.since("0.4.0")) {
      await node.ask(`${pathOf(topic)}/pause`, { key: "paused" });
      await push(node, topic, "paused");
    }
    if (node.since("0.6.0"))
      await node.ask(`${pathOf(topic)}/discard`, { key: "cancelled", state: "leased" });
    return first;
  },
  /** Before 0.6.0 the dead job was dropped, and still counted. */
  read: async (node, topic) => ({
    ...(await status(node, topic)),
    ...(!node.since("0.6.0") && { dead: undefined }),
  }),
  async use(node, topic, held) {
    const blocked = await leaseJobs(node, topic);
    await node.ask("/broker/settle", { topic, group, ack: [held] });
    if (node.since("0.6.0")) await node.ask(`${pathOf(topic)}/redrive`, {});
    return { blocked, freed: await leaseJobs(node, topic) };
  },
};

/** A queue whose owner has chosen to let it lose jobs. A later change of its settings must keep that choice. */
export const lossyQueue: Part = {
  since: "0.10.0",
  async write(node, topic) {
    await create(node, topic, { retain: false, dead_letter: null });
    await push(node, topic, "ready");
  },
  read: status,
  async use(node, topic) {
    await node.put(pathOf(topic), { mode: "queue", max_attempts: 3 });
    return { status: await status(node, topic), ready: await leaseJobs(node, topic) };
  },
};
