// The route to commit offsets of a consumer group, of one partition or of several.

import type { InferOutput } from "valibot";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { isLabel } from "../../../engine/topics/mod.ts";
import { groupRefusal } from "../../serving/mod.ts";
import { checkWithGroup } from "../group-names.ts";
import { type Answer, type Operation, operationRoute } from "../operation.ts";
import type { Route, RouteDoc } from "../route.ts";
import { check } from "../schemas/check.ts";
import { CommitReply } from "../schemas/replies.ts";
import { AnyCommitBody, CommitBody, CommitOffsetsBody, CommitParts } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { missingOf } from "./members.ts";

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/commit",
  id: "commit",
  summary: "Commit the offsets of a group",
  description:
    "`offset` is the offset of the last processed record: after reading up to `next_offset`, commit `next_offset - 1`. `offsets` commits several partitions at once: send the `commit` of a consume of all partitions. An offset past the end commits the last record. An offset below the committed one is ignored. The `next_offset` of a truncated page is refused where the node knows that the group has not got that record.",
  tag: "groups",
  access: "consume",
  body: AnyCommitBody,
  reply: CommitReply,
};

type Parts = InferOutput<typeof CommitParts>;

/** A request to commit a consumer group's offsets in one or several partitions. */
interface Request {
  readonly topic: string;
  readonly group: string;
  readonly offsets: readonly { readonly partition: number; readonly offset: number }[];
}

/** A checked commit. */
interface Commit extends Request {
  readonly member: string | undefined;
  readonly generation: number | undefined;
  /** Whether the request has named its partitions in `offsets`. */
  readonly isMany: boolean;
}

/** A commit for a group whose name is valid only if the group exists, which only the main thread knows. */
interface OddCommit {
  readonly parts: Parts;
  /** The refusal if the name turns out to be valid. */
  readonly refusal: Refusal | undefined;
}

/** Commits offsets of a consumer group. */
export const COMMIT_OPERATION: Operation<Parts, Commit | OddCommit> = {
  doc: DOC,
  schema: CommitParts,
  check(call, parts) {
    const { topic = "", group = "" } = parts;
    const refusal = groupRefusal(call.grant, { topic, group }) ?? missingOf(parts);
    if (parts.group !== undefined && !isLabel(parts.group)) return succeed({ parts, refusal });
    return commitOf(requestOf(parts), { parts, refusal });
  },
  run(services, checked) {
    if (!("parts" in checked)) return commit(services, checked);
    const made = commitOf(checkWithGroup(services, checked.parts, requestOf), checked);
    return made.ok ? commit(services, made.value) : Promise.resolve(made);
  },
};

/** Creates the HTTP route that commits offsets of a consumer group. */
export const commitRoutes = (services: HttpServices): readonly Route[] => [
  operationRoute(services, COMMIT_OPERATION),
];

async function commit(services: HttpServices, request: Commit): Promise<Answer> {
  const committed = await services.deadlines.bound(services.broker.groupChanges.commit(request));
  if (!committed.ok) return committed;
  const ignored = committed.value.some(({ isIgnored }) => isIgnored) ? '"ignored":true,' : "";
  const now = committed.value.map(({ committedOffset = null }) => committedOffset);
  if (!request.isMany) return succeed(`{"ok":true,${ignored}"committed_offset":${now[0]}}\n`);
  const places = request.offsets.map(({ partition }, i) => `"${partition}":${now[i]}`);
  return succeed(`{"ok":true,${ignored}"committed_offsets":{${places}}}\n`);
}

function commitOf(
  request: Result<Request, Refusal>,
  { parts, refusal }: OddCommit,
): Result<Commit, Refusal> {
  if (!request.ok) return request;
  if (refusal !== undefined) return fail(refusal);
  const { member, generation, offsets } = parts;
  return succeed({ ...request.value, member, generation, isMany: offsets !== undefined });
}

function requestOf(parts: Parts): Result<Request, Refusal> {
  if (parts.offsets === undefined) {
    const one = check(CommitBody, parts, true);
    if (!one.ok) return one;
    const { topic, group, partition, offset } = one.value;
    return succeed({ topic, group, offsets: [{ partition, offset }] });
  }
  if (parts.partition !== undefined || parts.offset !== undefined)
    return fail(invalidParameter("offsets", parts.offsets, "excludes partition and offset"));
  const many = check(CommitOffsetsBody, parts, true);
  if (!many.ok) return many;
  const { topic, group, offsets } = many.value;
  const places = Object.entries(offsets);
  return succeed({
    topic,
    group,
    offsets: places.map(([partition, offset]) => ({ partition: Number(partition), offset })),
  });
}
