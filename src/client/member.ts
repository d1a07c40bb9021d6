// The calls that a consumer makes as a member of its group.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { Cluster } from "./cluster.ts";
import { AyderError, unless } from "./errors.ts";
import { type Position, reset } from "./groups.ts";
import { reasonOf } from "./job.ts";
import type { Message } from "./messages.ts";
import { groupPathOf, queryOf } from "./paths.ts";
import type { Part } from "./suspects.ts";
import { Topics } from "./topics.ts";
import { store, Transaction } from "./transaction.ts";
import { pause, randomName } from "./waiting.ts";

/** A member that cannot say goodbye in this time is left to time out. */
const LEAVE_MS = 2000;

/** What Node and Bun tell about a process. */
interface Runtime {
  readonly process?: {
    readonly pid: number;
    getBuiltinModule?(id: "node:os"): { hostname(): string };
  };
}

/** A name that no other member has. Where the runtime tells, it is `HOST:PID:RANDOM`, so that an operator can find the process. */
function memberName(): string {
  // Deno would stop to ask for a permission.
  const { process } = ("Deno" in globalThis ? {} : globalThis) as Runtime;
  try {
    const host = process
      ?.getBuiltinModule?.("node:os")
      .hostname()
      .replace(/[^\w.-]/g, "-");
    if (host) return `${host.slice(0, 63)}:${process?.pid}:${randomName()}`;
  } catch {
    // A sandbox may keep the name of its host to itself.
  }
  return randomName();
}

/** One consumer's seat in a group. @internal */
export class Member {
  readonly cluster: Cluster;
  readonly topic: string;
  readonly group: string;
  readonly #sessionMs: number;
  #name = memberName();
  /** The generation of the last page, and until when its partitions are certainly this member's. */
  #generation = 0;
  #heldUntilMs = 0;

  constructor(cluster: Cluster, topic: string, group: string, sessionMs: number) {
    this.cluster = cluster;
    this.topic = topic;
    this.group = group;
    this.#sessionMs = sessionMs;
  }

  get #path(): string {
    return groupPathOf(this.topic, this.group);
  }

  /** Sets where the group begins, unless it exists. All records of a topic that is created later are new. */
  async begin(from: Position, signal: AbortSignal): Promise<void> {
    try {
      await reset(this.cluster, this.#path, from, { if_new: true }, { signal });
    } catch (error) {
      unless("topic_not_found", "wrong_group_mode")(error);
    }
  }

  /** Joins the group, and reads a page of the partitions that it holds and that are not `paused`. */
  async fetch(
    limit: number,
    paused: Iterable<number>,
    waitMs: number,
    signal: AbortSignal,
    skipsDeleted: boolean,
  ): Promise<Wire.MemberRecords> {
    const query = queryOf({
      member: this.#name,
      session_ms: this.#sessionMs,
      paused: [...paused].join() || undefined,
      limit,
      wait_ms: waitMs,
      encoding: "b64",
      strict: skipsDeleted ? 0 : undefined,
    });
    const path = this.#path.replace("/groups/", "/consume/") + query;
    const page = await this.cluster.json<Wire.MemberRecords>({ path, waitMs, signal });
    this.#generation = page.generation;
    this.#heldUntilMs = performance.now() + this.#sessionMs;
    return page;
  }

  /** Keeps the session alive until `over`. Aborts `lost` once it may have ended, by this program's own clock. */
  async keep(lost: AbortController, over: AbortSignal): Promise<void> {
    const path = `${this.#path}/members/${this.#name}?generation=${this.#generation}`;
    for (;;) {
      await pause(this.#sessionMs / 4, over);
      if (over.aborted) return;
      const sentMs = performance.now();
      try {
        const timeoutMs = this.#heldUntilMs - sentMs;
        await this.cluster.text({
          method: "PUT",
          path,
          isRepeatable: true,
          timeoutMs,
          signal: over,
        });
        this.#heldUntilMs = sentMs + this.#sessionMs;
      } catch (error) {
        if (!over.aborted) lost.abort(error);
        return;
      }
    }
  }

  /** Stores a transaction together with the offsets of a part. */
  commit(
    txn: Transaction,
    { commit: offsets }: Part,
    signal: AbortSignal,
    query = "",
  ): Promise<void> {
    const { topic, group } = this;
    const commit = { topic, group, offsets, member: this.#name, generation: this.#generation };
    Transaction.amend(txn, () => txn.commit(commit));
    return this.#fenced(store(this.cluster, txn, { signal }, query));
  }

  /** Commits the part of one record, in one transaction with a copy of the record in a dead-letter topic. */
  async bury(
    part: Part,
    deadLetter: string,
    message: Message,
    attempts: number,
    error: unknown,
    signal: AbortSignal,
  ): Promise<void> {
    const added: Record<string, string> = {
      origin_topic: this.topic,
      origin_partition: `${message.partition}`,
      origin_offset: `${message.offset}`,
      origin_group: this.group,
      attempts: `${attempts}`,
      reason: reasonOf(error) ?? "Failed",
    };
    const taken = [...Object.keys(added), "origin_stack_trace"];
    const headerList = [
      ...message.headerList.map((header) =>
        taken.includes(header.name) ? { ...header, name: `origin_header_${header.name}` } : header,
      ),
      ...Object.entries(added).map(([name, value]) => ({ name, value })),
    ];
    const { bytes, keyBytes: key, isTombstone, eventTimeMs } = message;
    const write = async (): Promise<true> => {
      const txn = new Transaction().produce(deadLetter, bytes, {
        key,
        headerList,
        isTombstone,
        eventTimeMs,
      });
      // The record's own headers may be at their limit.
      await this.commit(txn, part, signal, "?wide_headers=1");
      return true;
    };
    if (await write().catch(unless("topic_not_found"))) return;
    await new Topics(this.cluster).create(deadLetter, { signal });
    await write();
  }

  /** Sets where the group continues in a partition that this member holds. */
  seek(partition: number, to: Position, signal: AbortSignal): Promise<void> {
    const fields = { partition, member: this.#name, generation: this.#generation };
    return this.#fenced(reset(this.cluster, this.#path, to, fields, { signal }));
  }

  /** A write that is still under way must not pass after the page was read again, so the member leaves and takes a new name. */
  async #fenced(write: Promise<unknown>): Promise<void> {
    try {
      await write;
    } catch (error) {
      if (error instanceof AyderError && error.isOutcomeUnknown) {
        await this.leave();
        this.#name = memberName();
      }
      throw error;
    }
  }

  async leave(): Promise<void> {
    // A consume that was given up can reach the leader after this, and would hold its partitions for a whole session.
    const path = `${this.#path}/members/${this.#name}?final=1`;
    const call = { method: "DELETE", path, isRepeatable: true, timeoutMs: LEAVE_MS };
    await this.cluster.text(call).catch(() => undefined);
  }
}
