// Opens the topics of a join at its cursor, and refuses a cursor that does not fit the request or the topics.

import { type Json, writeExactJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { JoinSpec } from "../../../query/operators/mod.ts";
import {
  type CursorSide,
  type JoinCursor,
  type PageRequest,
  readCursor,
} from "../../../query/runner/mod.ts";
import type { ReadStart } from "../../serving/mod.ts";
import type { Call } from "../route.ts";
import type { JoinRequest } from "../schemas/streams.ts";
import type { HttpServices } from "../services.ts";
import { type OpenSource, openSources, type WantedSource } from "./stream-source.ts";

const SIDES = ["left", "right"] as const;

/** Raise it when the content of a cursor changes. */
const CURSOR_VERSION = 1;

const invalidCursor = (cause: string): Result<never, Refusal> =>
  fail(refuse("invalid_cursor", `Cursor ${cause}`));

/** Resolves the sources of the page that a join's `cursor` names. */
export async function openPage(
  services: HttpServices,
  call: Call,
  body: JoinRequest,
  spec: JoinSpec,
  acceptsLoss: boolean,
): Promise<
  Result<{ readonly page: PageRequest; readonly sources: readonly OpenSource[] }, Refusal>
> {
  const request = digestOf(services, body, spec);
  const checked = body.cursor === "start" ? succeed(undefined) : cursorIn(body.cursor, request);
  if (!checked.ok) return checked;
  const cursor = checked.value;
  const wanted = SIDES.map((name, i): WantedSource => {
    // With a cursor, `limit` does not end the reading.
    const source = { name, request: { ...body[name], limit: undefined } };
    if (cursor === undefined) return source;
    const { from, to } = cursor.sides[i] as CursorSide;
    if (cursor.next === "page") return { ...source, resumed: { from, to } };
    return { ...source, resumed: { from }, readTo: to };
  });
  let opened = await openSources(services, call, wanted, acceptsLoss);
  if (opened.ok && misfitOf(cursor, opened.value) !== undefined) {
    // This node may be behind the one that has answered the page before.
    const confirmed = await services.broker.readBarrier(services.config.writeTimeoutMs);
    if (!confirmed.ok) return confirmed;
    opened = await openSources(services, call, wanted, acceptsLoss);
  }
  if (!opened.ok) return opened;
  const sources = opened.value;
  const misfit = misfitOf(cursor, sources);
  if (misfit !== undefined)
    return invalidCursor(
      `is for records that ${misfit} does not have: the topic was deleted, or restored`,
    );
  // An inner join only lacks the pairs of deleted records. An outer one would show their partners as unmatched.
  const shortened = sources.find(({ isShortened, lost }) => isShortened && lost === undefined);
  if (cursor !== undefined && spec.type !== "inner" && shortened !== undefined)
    return invalidCursor(
      `needs records of ${shortened.source.topic} that were deleted. Begin again, or go on with strict=0`,
    );
  const [left, right] = sources.map(({ topic }) => topic);
  const page = {
    request,
    topics: [left?.id ?? null, right?.id ?? null],
    ...(cursor && { state: cursor.state }),
    limits: SIDES.map((name) => (typeof body[name].limit === "number" ? body[name].limit : null)),
    guards: [left, right].map((topic, i) =>
      !acceptsLoss && topic?.broker.topicSettings(topic.id).mayHaveHoles
        ? { records: cursor?.sides[i]?.records }
        : null,
    ),
    sharesClock: left?.mode === right?.mode,
    ...(!acceptsLoss && { expired: { left: expiredOf(sources[0]), right: expiredOf(sources[1]) } }),
  };
  return succeed({ page, sources });
}

const expiredOf = (source: OpenSource | undefined): Omit<ReadStart, "topicId">[] =>
  source?.expired.map(({ partition, offset }) => ({ partition, offset })) ?? [];

/** Completes the refusal of a join that has needed an expired record, and returns any other as it is. */
export function explainLoss(
  { lostReaders }: HttpServices,
  sources: readonly OpenSource[],
  refusal: Refusal,
): Refusal {
  const { side, partition, lost_from: offset } = refusal.fields ?? {};
  const topic = sources.find((_, i) => SIDES[i] === side)?.topic;
  if (topic === undefined || typeof partition !== "number" || typeof offset !== "number")
    return refusal;
  const start = { topicId: topic.id, partition, offset };
  return lostReaders.refuse(start, topic.partition(partition).startOffset);
}

function cursorIn(text = "", request: string): Result<JoinCursor, Refusal> {
  const cursor = readCursor(text);
  if (cursor === undefined) return invalidCursor("must be start, or the whole cursor of a reply");
  if (cursor.request !== request)
    return invalidCursor(
      "belongs to another request or cluster: only limit, max_rows and on_error may change",
    );
  if (cursor.next !== "none") return succeed(cursor);
  return invalidCursor(
    "is that of the last page. Only an inner join with allowed_lateness_ms or append times goes on with newer records",
  );
}

/** The name of a topic that lacks records which the cursor knows. */
function misfitOf(
  cursor: JoinCursor | undefined,
  sources: readonly OpenSource[],
): string | undefined {
  return sources.find(({ topic, source: { ranges } }, i) => {
    const side = cursor?.sides[i];
    if (side === undefined || side.topic === null) return false;
    if (topic?.id !== side.topic || ranges.length < side.to.length) return true;
    return ranges.some(
      ({ partition }, at) => topic.partition(partition).nextOffset < (side.to[at] ?? 0),
    );
  })?.source.topic;
}

/** What must stay the same from page to page. */
function digestOf({ broker }: HttpServices, body: JoinRequest, spec: JoinSpec): string {
  const sources = SIDES.map((name) => {
    const { decode } = body[name];
    return {
      ...body[name],
      limit: undefined,
      decode: { type: "json", ...decode, on_error: undefined },
    };
  });
  const same = [CURSOR_VERSION, broker.logId, sources, { ...spec, max_rows: undefined }];
  return Bun.hash.xxHash64(writeExactJson(same as unknown as Json)).toString(36);
}
