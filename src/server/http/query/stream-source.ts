// Finds the records of a query or of the sides of a join: topics, partitions and ranges of offsets.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { CursorSide, StreamSource } from "../../../query/runner/mod.ts";
import {
  findReadable,
  hasLost,
  mayHaveLost,
  type PinnedTopic,
  partitionsOf,
  type ReadStart,
  sinceOf,
} from "../../serving/mod.ts";
import type { Call } from "../route.ts";
import type { SourceRequest } from "../schemas/stream-source.ts";
import type { HttpServices } from "../services.ts";

/** What a query, or one side of a join, is to read. */
export interface WantedSource {
  /** Name of the request parameter, for error messages. */
  readonly name: string;
  readonly request: SourceRequest;
  /** Set if a cursor says where to start, and perhaps where to end. */
  readonly resumed?: Pick<CursorSide, "from"> & Partial<Pick<CursorSide, "to">>;
  /** Set if a join begins a later round: the end of the records that it has read. */
  readonly readTo?: readonly number[];
}

/** The resolved input of a query or join. `topic` is undefined when the topic does not exist yet. */
export interface OpenSource {
  readonly topic: PinnedTopic | undefined;
  readonly source: StreamSource;
  /** Whether records were deleted at a start, for whatever reason. */
  readonly isShortened: boolean;
  /** The first start that retention has passed. */
  readonly lost: Loss | undefined;
  /** The starts at which retention has deleted only records below `readTo`. They do not count for `lost`. */
  readonly expired: readonly ReadStart[];
  /** Set if retention has overtaken the request, which reads at this offset. */
  lossAt(partition: number, offset: number): Refusal | undefined;
}

interface Loss {
  readonly start: ReadStart;
  readonly startOffset: number;
}

interface FoundSource extends WantedSource {
  readonly topic: PinnedTopic | undefined;
  readonly partitions: readonly number[];
  readonly starts: number | readonly number[] | undefined;
}

/** Resolves the topics and offsets that a request reads. All sources end at the same moment. */
export async function openSources(
  services: HttpServices,
  call: Call,
  wanted: readonly WantedSource[],
  acceptsLoss: boolean,
): Promise<Result<readonly OpenSource[], Refusal>> {
  const found: FoundSource[] = [];
  for (const one of wanted) {
    const source = await findSource(services, call, one);
    if (!source.ok) return source;
    found.push(source.value);
  }
  const open = () => found.map((one) => openSource(services, one, acceptsLoss));
  const lossOf = (all: readonly OpenSource[]) => all.find(({ lost }) => lost !== undefined)?.lost;
  let opened = open();
  if (lossOf(opened)?.start.group !== undefined) {
    // A follower may not know yet that a group was moved past its loss.
    const confirmed = await services.broker.readBarrier(services.config.writeTimeoutMs);
    if (!confirmed.ok) return confirmed;
    opened = open();
  }
  return succeed(opened);
}

async function findSource(
  services: HttpServices,
  call: Call,
  wanted: WantedSource,
): Promise<Result<FoundSource, Refusal>> {
  const { name, request, resumed } = wanted;
  const { partition = "*", offset } = request;
  const found = findReadable(
    services,
    call.grant,
    request.topic,
    partition === "*" ? 0 : partition,
  );
  if (!found.ok) return found;
  const topic = found.value;
  const partitions =
    topic === undefined ? [] : partitionsOf(topic, partition === "*" ? undefined : partition);
  if (resumed !== undefined) {
    const known = partitions.slice(0, resumed.to?.length);
    return succeed({ ...wanted, topic, partitions: known, starts: undefined });
  }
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
  return succeed({ ...wanted, topic, partitions, starts });
}

/** Set if retention has passed a request while it reads at this offset. */
export function overtakenAt(
  { lostReaders }: HttpServices,
  topic: PinnedTopic,
  partition: number,
  offset: number,
): Refusal | undefined {
  const start = { topicId: topic.id, partition, offset };
  const { startOffset } = topic.partition(partition);
  const isLost = offset < startOffset && mayHaveLost(topic.broker, start);
  return isLost ? lostReaders.refuse(start, startOffset) : undefined;
}

function openSource(
  services: HttpServices,
  { request, resumed, readTo, topic, partitions, starts }: FoundSource,
  acceptsLoss: boolean,
): OpenSource {
  const isTimed = request.since !== undefined || request.since_ms !== undefined;
  const parts = partitions.map((partition, i) => {
    const pinned = topic as PinnedTopic;
    const { startOffset, nextOffset } = pinned.partition(partition);
    const given = resumed === undefined ? offsetAt(starts, i) : (resumed.from[i] ?? 0);
    const group = given === undefined ? request.group : undefined;
    const position =
      group === undefined ? undefined : pinned.broker.groupPosition(pinned.id, partition, group);
    const asked = given ?? position ?? 0;
    // Any other start means the oldest record that is left.
    const isExact =
      !acceptsLoss && ((resumed ?? position) !== undefined || (asked > 0 && !isTimed));
    const to = resumed?.to?.[i] ?? nextOffset;
    // A page must not pass the end of its round: the next round judges what was deleted there.
    const from = Math.max(asked, Math.min(startOffset, to));
    const start = { topicId: pinned.id, partition, offset: asked, group };
    const isPassed = isExact && asked < Math.min(startOffset, to);
    const hasExpired = isPassed && (resumed ? mayHaveLost : hasLost)(pinned.broker, start);
    const unread = { ...start, offset: readTo?.[i] ?? asked };
    const isLost = hasExpired && unread.offset < startOffset && mayHaveLost(pinned.broker, unread);
    const isHidden = pinned.writtenOffset(partition) > to;
    return {
      partition,
      from,
      to,
      start,
      startOffset,
      isExact,
      isPassed,
      hasExpired,
      isLost,
      isHidden,
    };
  });
  const { limit } = request;
  return {
    topic,
    isShortened: parts.some(({ isPassed }) => isPassed),
    lost: parts.find(({ isLost }) => isLost),
    expired: parts
      .filter(({ hasExpired, isLost }) => hasExpired && !isLost)
      .map(({ start }) => start),
    lossAt: (partition, offset) => {
      const part = parts[partitions.indexOf(partition)];
      if (acceptsLoss || topic === undefined || (offset === part?.from && !part.isExact)) return;
      return overtakenAt(services, topic, partition, offset);
    },
    source: {
      topic: request.topic,
      ...(request.group !== undefined && { group: request.group }),
      ...(request.partition !== undefined && { partition: request.partition }),
      ranges: parts.map(({ partition, from, to }) => ({ partition, from, to })),
      ...(typeof limit === "number" && { recordsMax: limit }),
      isWhole:
        parts.length === topic?.partitions &&
        parts.every(({ from, startOffset }) => from === startOffset),
      hidden: parts.filter(({ isHidden }) => isHidden).map(({ partition }) => partition),
    },
  };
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
