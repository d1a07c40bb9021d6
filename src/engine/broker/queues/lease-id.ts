// The id of a lease on a job: partition, offset, attempt and a hexadecimal tag, as in `3.41.1.9f2c`.

import type { TrackedJob } from "../../../base/model/queue.ts";
import { logSaltOf } from "../../../base/model/repair-commands.ts";
import type { Replica } from "../../replica/mod.ts";

/** The fields of a work queue's lease id, after parsing. */
export type LeaseId = Pick<TrackedJob, "partition" | "offset" | "attempts" | "tag">;

/** The tag of the leases that the entry at an index grants. */
export const tagAt = (replica: Replica, index: number): number =>
  (index + logSaltOf(replica)) % 2 ** 32;

/** Formats the lease id of a job, as in `3.41.1.9f2c`. */
export const leaseText = ({ partition, offset, attempts, tag }: LeaseId): string =>
  `${partition}.${offset}.${attempts}.${tag.toString(16)}`;

const LEASE = /^(\d{1,3})\.(\d{1,16})\.(\d{1,5})\.([0-9a-f]{1,8})$/;

/** Parses the lease id of a job; undefined when the text is malformed. */
export function parseLease(text: string): LeaseId | undefined {
  const [, partition, offset, attempts, tag] = LEASE.exec(text) ?? [];
  if (tag === undefined) return undefined;
  return {
    partition: Number(partition),
    offset: Number(offset),
    attempts: Number(attempts),
    tag: Number.parseInt(tag, 16),
  };
}
