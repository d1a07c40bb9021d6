// Finds the records of a query or of one side of a join: topic, partitions and first offsets.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { StreamSource } from "../../../query/runner/mod.ts";
import { findReadable, type PinnedTopic, partitionsOf, sinceOf } from "../../serving/mod.ts";
import type { Call } from "../route.ts";
import type { SourceRequest } from "../schemas/stream-source.ts";
import type { HttpServices } from "../services.ts";

/** The resolved input of a query or join. `topic` is undefined when the topic does not exist yet. */
export interface OpenSource {
  readonly topic: PinnedTopic | undefined;
  readonly source: StreamSource;
}

/** Resolves the topic and offsets that a query reads. @param name Name of the request parameter, for error messages. */
export async function openSource(
  services: HttpServices,
  call: Call,
  request: SourceRequest,
  name: string,
): Promise<Result<OpenSource, Refusal>> {
  const { partition = "*", offset, group } = request;
  const first = partition === "*" ? 0 : partition;
  const found = findReadable(services, call.grant, request.topic, first);
  if (!found.ok) return found;
  const topic = found.value;
  const partitions =
    topic === undefined ? [] : partitionsOf(topic, partition === "*" ? undefined : partition);
  // Fewer offsets than partitions are allowed: the topic may have gained partitions since an earlier reply returned the offsets.
  if (topic !== undefined && Array.isArray(offset) && offset.length > partitions.length)
    return fail(
      invalidParameter(
        `${name}.offset`,
        offset,
        `must have at most one offset per partition: ${partitions.length}`,
      ),
    );
  const since = sinceOf(services, {
    since: request.since,
    since_ms: request.since_ms,
    offset: offset === undefined ? undefined : 0,
  });
  if (!since.ok) return since;
  const starts =
    topic === undefined || since.value === undefined
      ? offset
      : await topic.offsetsSince(partitions, since.value);
  const ranges = partitions.map((number, i) => {
    const { startOffset = 0, nextOffset = 0 } = topic?.partition(number) ?? {};
    const asked = offsetAt(starts, i) ?? committedEnd(topic, number, group) ?? 0;
    return { partition: number, from: Math.max(asked, startOffset), to: nextOffset };
  });
  return succeed({
    topic,
    source: {
      topic: request.topic,
      ...(group !== undefined && { group }),
      ...(request.partition !== undefined && { partition: request.partition }),
      ranges,
      ...(request.limit !== undefined && {
        recordsMax: request.limit === "all" ? limits.STREAM_ALL_RECORDS_MAX : request.limit,
      }),
    },
  });
}

/**
 * The offset at which a query starts in the partition with this index. A single offset above 0 applies only to the first
 * partition, because the offsets of different partitions are unrelated.
 */
function offsetAt(
  starts: number | readonly number[] | undefined,
  index: number,
): number | undefined {
  if (typeof starts !== "number") return starts?.[index];
  return index === 0 || starts <= 0 ? starts : undefined;
}

/** The offset after the last offset that a consumer group has committed. */
function committedEnd(
  topic: PinnedTopic | undefined,
  partition: number,
  group: string | undefined,
): number | undefined {
  const committed =
    group === undefined ? undefined : topic?.broker.committedOffset(topic.id, partition, group);
  return committed === undefined ? undefined : committed + 1;
}
