// Describes consumer groups, and sets where they continue.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { CALL_OPTIONS, checkCall, optionCheck } from "./options.ts";
import { groupPathOf } from "./paths.ts";

/** Where a group continues: at the first record, after the last one, at an offset, or with the records appended since a date. */
export type Position = "earliest" | "latest" | number | Date;

/** How far a group is. `lag` counts the records after its commits, and `lagMs` is the age of the oldest of them. */
export interface GroupStatus {
  readonly members: number;
  readonly lag: number;
  readonly lagMs: number;
  /** By partition. `committedOffset` is that of the last processed record. */
  readonly partitions: readonly {
    readonly committedOffset: number | undefined;
    readonly nextOffset: number;
    readonly lag: number;
    readonly lagMs: number;
  }[];
}

type ResetOptions = CallOptions & { readonly partition?: number | undefined };

const checkReset = optionCheck<ResetOptions>("groups.reset", { partition: 1, ...CALL_OPTIONS });

/** The consumer groups of a cluster. */
export class Groups {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Describes a group, as the leader knows it. Rejects with `not_found` if it has neither a commit nor a member. */
  async get(topic: string, group: string, options?: CallOptions): Promise<GroupStatus> {
    checkCall(options);
    const path = `${groupPathOf(topic, group)}?members=1`;
    const wire = await this.#cluster.json<Wire.GroupOrQueue>({ ...options, path });
    if (wire.partitions === undefined)
      throw new AyderError("wrong_group_mode", `Group ${group} is a work queue: use queues.get`);
    const partitions = wire.partitions.map((one) => ({
      committedOffset: one.committed_offset ?? undefined,
      nextOffset: one.next_offset,
      lag: one.lag,
      lagMs: one.lag_ms,
    }));
    return { members: wire.members, lag: wire.lag, lagMs: wire.lag_ms, partitions };
  }

  /** Sets where a group without members continues, in one partition or in all. */
  async reset(topic: string, group: string, to: Position, given: ResetOptions = {}): Promise<void> {
    checkReset(given);
    const { partition, ...options } = given;
    await reset(this.#cluster, groupPathOf(topic, group), to, { partition }, options);
  }
}

/** Moves a group. Only a conditional request is repeated, because a late copy of another would move the group again. */
export async function reset(
  cluster: Cluster,
  groupPath: string,
  to: Position,
  fields: { readonly if_new?: boolean; readonly [name: string]: unknown },
  options?: CallOptions,
): Promise<void> {
  const place =
    typeof to === "number"
      ? { offset: to }
      : typeof to === "string"
        ? to
        : { time_ms: to.getTime() };
  const body = JSON.stringify({ ...fields, to: place });
  await cluster.text({ ...options, path: `${groupPath}/reset`, body, isRepeatable: fields.if_new });
}
