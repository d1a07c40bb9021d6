// Reads records for a consumer group: one page of a partition or of a whole topic, immediately or after a long poll.

import type { InferOutput } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { MemberAssignment } from "../../../engine/broker/mod.ts";
import type { Fetched, PagePart } from "../../serving/mod.ts";
import { fetchRecords, groupRefusal, sinceOf, waitMsOf } from "../../serving/mod.ts";
import { claimOf } from "../access.ts";
import { checkWithGroup } from "../group-names.ts";
import { guarded } from "../guarded.ts";
import { endingOf, type ReadPosition } from "../reply/consume-ending.ts";
import { replyWithPage } from "../reply/record-page.ts";
import { textReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { strictKeyRefusal } from "../schemas/key-filter.ts";
import { ConsumeReply, ConsumeTopicReply } from "../schemas/replies.ts";
import { ConsumePath, ConsumeQuery, ConsumeTopicQuery, GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";

const PARTITION: RouteDoc = {
  method: "GET",
  path: "/broker/consume/:topic/:group/:partition",
  id: "consume",
  memory: "own",
  summary: "Consume records of a partition",
  description:
    "Returns committed records from the node that receives the request, which need not be the leader. `next_offset` is the `offset` for the next request. A topic that does not exist yet is treated like an empty one. Only the leader has the records of a rocket topic: other nodes redirect to it.",
  tag: "records",
  access: "read",
  params: ConsumePath,
  query: ConsumeQuery,
  reply: ConsumeReply,
  mayRedirect: true,
};

const TOPIC: RouteDoc = {
  method: "GET",
  path: "/broker/consume/:topic/:group",
  id: "consumeTopic",
  memory: "own",
  summary: "Consume records of all partitions",
  description:
    "Returns records of all partitions of a topic, each from the position of the group. Every partition with records gets an equal share of the reply. To confirm the records, send `commit` as `offsets` of a commit. With `member`, several consumers share the partitions.",
  tag: "records",
  access: "read",
  params: GroupPath,
  query: ConsumeTopicQuery,
  reply: ConsumeTopicReply,
  mayRedirect: true,
};

/** Creates the HTTP routes with which consumers read pages of records. */
export const consumeRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, PARTITION, (call) => {
    const path = checkWithGroup(services, call.params, (values) => checkPath(ConsumePath, values));
    if (!path.ok) return path;
    const query = checkQuery(ConsumeQuery, call.request.url);
    return query.ok ? consume(services, call, path.value, query.value) : query;
  }),
  guarded(services, TOPIC, (call) => {
    const path = checkWithGroup(services, call.params, (values) => checkPath(GroupPath, values));
    if (!path.ok) return path;
    const query = checkQuery(ConsumeTopicQuery, call.request.url);
    if (!query.ok) return query;
    return consume(services, call, { ...path.value, partition: undefined }, query.value);
  }),
];

/** The path parameters of a consume request. @param partition Undefined: all partitions. */
interface Path {
  readonly topic: string;
  readonly group: string;
  readonly partition: number | undefined;
}

type Query = InferOutput<typeof ConsumeQuery> & Partial<InferOutput<typeof ConsumeTopicQuery>>;

function consume(
  services: HttpServices,
  call: Call,
  path: Path,
  asked: Query,
): Outcome | Promise<Outcome> {
  const unfit = strictKeyRefusal(asked, call.request.url) ?? groupReadRefusal(asked);
  if (unfit !== undefined) return fail(unfit);
  // No partition of a read by key starts at the group's position.
  const query = asked.key === undefined ? asked : { ...asked, offset: asked.offset ?? -1 };
  const since = sinceOf(services, query);
  if (!since.ok) return since;
  const { member, session_ms: sessionMs = limits.SESSION_MS_DEFAULT } = query;
  const refusal = member === undefined ? undefined : memberRefusal(services, call, path, query);
  if (refusal !== undefined) return fail(refusal);
  // A leader that has been replaced must hand out no page.
  const isLinearizable = query.consistency === "linearizable" || member !== undefined;
  const request = {
    grant: call.grant,
    client: call.request,
    claim: () => claimOf(call, member === undefined ? { topic: path.topic } : path),
    topic: path.topic,
    group: path.group,
    partition: path.partition,
    offset: query.offset,
    offsets: query.offsets,
    sinceMs: since.value,
    isStrict: query.strict,
    needsTopic: query.existing,
    limit: query.limit ?? limits.CONSUME_RECORDS_DEFAULT,
    minCount: query.min_count,
    waitMs: waitMsOf(call.grant, query.wait_ms ?? 0),
    lingerMs: query.linger_ms,
    confirmMs: isLinearizable ? (query.timeout_ms ?? services.config.writeTimeoutMs) : undefined,
    acceptsStale: query.consistency === "local",
    joining: member === undefined ? undefined : { member, sessionMs },
    paused: query.paused,
  };
  return fetchRecords(services, request, (fetched) =>
    fetched === undefined
      ? noRecords(path, query)
      : reply(services, call.grant.scope, path, query, fetched),
  );
}

/** A group that committed a page of one key would skip the records of all others. */
const groupReadRefusal = ({ key, offset, offsets }: Query): Refusal | undefined =>
  key !== undefined && (offset ?? offsets) === undefined
    ? invalidParameter(
        "key",
        "set",
        "needs offset or offsets: a group reads the records of all keys",
      )
    : undefined;

/** Returns why a consume cannot join its group here; undefined when it can. */
function memberRefusal(
  { broker }: HttpServices,
  { grant }: Call,
  path: Path,
  query: Query,
): Refusal | undefined {
  if ((query.offset ?? query.offsets ?? query.since ?? query.since_ms) !== undefined)
    return invalidParameter(
      "member",
      query.member,
      "excludes offset, offsets and since: a member continues where its group is",
    );
  return groupRefusal(grant, path) ?? broker.leaderGate();
}

const NO_SHARE: MemberAssignment = { generation: 0, partitions: [] };

/** The partitions of a member; undefined for any other reader. */
const shareOf = (query: Query, share = NO_SHARE): MemberAssignment | undefined =>
  query.member === undefined ? undefined : share;

/** Answers a consume of a topic that does not exist. */
function noRecords(path: Path, query: Query): Outcome {
  const position: ReadPosition =
    path.partition === undefined
      ? { kind: "topic", listed: [], mayCommit: false }
      : { kind: "partition", nextOffset: 0, committed: null };
  const ending = endingOf({ position, share: shareOf(query), page: undefined });
  return succeed(textReply(`{"messages":[],"count":0${ending}`));
}

/** Answers a consume request with the records that are available now. */
function reply(
  services: HttpServices,
  scope: Scope,
  path: Path,
  query: Query,
  fetched: Fetched,
): Outcome | Promise<Outcome> {
  const { topic, parts } = fetched;
  const { broker } = services;
  const [only] = parts;
  const share = shareOf(query, fetched.share);
  // Reading the page moves the `nextOffset` of its parts, so the position is asked for afterwards.
  const replyWith = (positionAfter: () => ReadPosition): Outcome | Promise<Outcome> =>
    replyWithPage(services, scope, fetched, query, () => {
      const isTruncated = parts.some(({ nextOffset, endOffset }) => nextOffset < endOffset);
      if (query.key === undefined) broker.givenPages.note(topic.id, path.group, parts, isTruncated);
      const isClosed = fetched.isLast && !isTruncated;
      return endingOf({ position: positionAfter(), share, page: { isTruncated, isClosed } });
    });
  if (path.partition !== undefined && only !== undefined) {
    const committed = broker.committedOffset(topic.id, only.partition, path.group) ?? null;
    return replyWith(() => ({ kind: "partition", nextOffset: only.nextOffset, committed }));
  }
  // With `key_partition`, only the partition to which the key hashes is read. The others count as read to their end.
  const hashed = query.key && query.key_partition ? topic.partitionOfKey(query.key) : undefined;
  for (const part of hashed === undefined ? [] : parts)
    if (part.partition !== hashed) part.nextOffset = Math.max(part.nextOffset, part.endOffset);
  const before = parts.map(({ nextOffset }) => nextOffset);
  // The consume reply also lists the next offset of partitions whose start the request set, or was deleted: it cannot be derived
  // from the group's committed offsets.
  const isAsked = ({ partition }: PagePart): boolean =>
    fetched.skipped.includes(partition) ||
    query.offsets?.has(partition) === true ||
    (query.offset ?? query.since ?? query.since_ms) !== undefined;
  return replyWith(() => ({
    kind: "topic",
    listed: parts.filter((part, i) => part.nextOffset !== before[i] || isAsked(part)),
    mayCommit: query.key === undefined,
  }));
}
