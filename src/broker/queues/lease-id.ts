// The text that identifies a lease: partition, offset, attempt and tag, as in `3.41.1.9f2c`. The tag is hexadecimal.

import type { HeldMessage } from "../../model/queue.ts";

/** The fields of a parsed lease id. */
export type LeaseId = Pick<HeldMessage, "partition" | "offset" | "attempts" | "tag">;

/** Formats the id of a lease. */
export const leaseText = ({ partition, offset, attempts, tag }: LeaseId): string =>
  `${partition}.${offset}.${attempts}.${tag.toString(16)}`;

const LEASE = /^(\d{1,3})\.(\d{1,16})\.(\d{1,5})\.([0-9a-f]{1,8})$/;

/** Parses the id of a lease; undefined when the text has another form. */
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
