// The HTTP route that lists webhooks. A hook's last event is read from its topic, so every node knows it, also after a restart.
// Refusals are not in the log, since anybody can cause them: each node shows its own.

import type { InferOutput } from "valibot";
import { type Hook, limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { headerListOf, someHeaderValue } from "../../../base/model/header-list.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import {
  browse,
  endOf,
  findReadable,
  isAtStart,
  Overtaken,
  readGate,
  topicRefusal,
} from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { HOOK_HEADER } from "../hooks/event.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { inByteOrder } from "../reply/group-page.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { HooksQuery, HooksReply } from "../schemas/hooks.ts";
import type { HttpServices } from "../services.ts";

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/hooks",
  id: "listHooks",
  summary: "List the webhooks with their last events and refusals",
  description:
    "Lists this node's hooks whose topics the token may read, by name, in pages. The counts are those of the requests that have reached this node. Secrets are not shown.",
  tag: "records",
  access: "read",
  query: HooksQuery,
  reply: HooksReply,
};

type Reply = InferOutput<typeof HooksReply>;
type Event = NonNullable<Reply["hooks"][number]["last_event"]>;

/** What the search of one topic has found. */
interface Search {
  readonly events: Map<string, Event>;
  isComplete: boolean;
  reachedMs?: number | undefined;
}

/** Creates the route. It also answers while the node is not ready, which is when hooks refuse. */
export const hookListRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, LIST, (call) => list(services, call)),
];

async function list(services: HttpServices, call: Call): Promise<Outcome> {
  const query = checkQuery(HooksQuery, call.request.url);
  if (!query.ok) return query;
  const { after = "", limit = 50 } = query.value;
  const { all, counts } = services.hooks;
  const rest = all
    .filter(({ topic }) => topicRefusal(call.grant, "read", topic) === undefined)
    .filter(({ name }) => inByteOrder(name, after) > 0)
    .sort((left, right) => inByteOrder(left.name, right.name));
  const page = rest.slice(0, limit);
  const byTopic = Map.groupBy(page, ({ topic }) => topic);
  const searches = new Map<string, Search>();
  for (const [topic, hooks] of byTopic)
    searches.set(topic, await search(services, call, topic, hooks, 1 / byTopic.size));
  // Members are named one by one, because a hook also holds its secrets.
  const hooks = page.flatMap(({ name, topic, scheme }): Reply["hooks"] => {
    const [own, found] = [counts.get(name), searches.get(topic)];
    if (own === undefined || found === undefined) return [];
    const [event, last] = [found.events.get(name), own.lastRefusal];
    const isSure = event !== undefined || found.isComplete;
    return [
      {
        name,
        topic,
        scheme,
        last_event: event ?? null,
        searched_all: isSure,
        searched_to_ms: isSure ? null : (found.reachedMs ?? null),
        counted_since_ms: own.sinceMs,
        stored: own.stored,
        repeats: own.repeats,
        last_accepted_ms: own.acceptedMs ?? null,
        refused: own.refused,
        refused_in_a_row: own.streak?.count ?? 0,
        last_refusal: last === undefined ? null : { message: last.message, time_ms: last.atMs },
      },
    ];
  });
  return largeJsonReply(services, call.grant.scope, {
    ok: true,
    node_id: services.config.cluster?.nodeId ?? null,
    hooks,
    next_after: rest.length > limit ? (page.at(-1)?.name ?? null) : null,
  });
}

/** Reads a topic backwards until each hook has an event. @param share Its part of what one request may read. */
async function search(
  services: HttpServices,
  call: Call,
  name: string,
  hooks: readonly Hook[],
  share: number,
): Promise<Search> {
  const found: Search = { events: new Map(), isComplete: false };
  const held = readGate(services) ? undefined : findReadable(services, call.grant, name, 0);
  if (held?.ok !== true) return found;
  const topic = held.value;
  if (topic === undefined) return { ...found, isComplete: true };
  const wanted = new Set(hooks.map((hook) => hook.name));
  const source = { topic, reading: services.reading };
  const lateMs = performance.now() + share * limits.BROWSE_MS_MAX;
  let left = share * limits.BROWSE_RECORDS_MAX;
  const isSpent = (): boolean => left <= 0 || performance.now() > lateMs;
  const keep = (cursor: RecordCursor, partition: number): [string, Event] | undefined => {
    left -= 1;
    const hook = hookOf(cursor, wanted);
    if (hook === undefined) return undefined;
    return [hook, { partition, offset: cursor.offset, timestamp_ms: cursor.timestampMs }];
  };
  try {
    let from = endOf(topic);
    do {
      const page = await browse(source, { from, isBackward: true, limit: 1, keep, isSpent });
      for (const [hook, event] of page.items) {
        found.events.set(hook, event);
        wanted.delete(hook);
      }
      from = page.to;
      found.reachedMs = page.reachedMs;
      found.isComplete = isAtStart(source, from);
      if (page.items.length === 0) break;
    } while (wanted.size > 0 && !found.isComplete && !isSpent());
  } catch (error) {
    // A topic that is gone, or records that the disk or the bucket cannot give, must not hide the counts or the other hooks.
    if (error instanceof Overtaken) return { events: new Map(), isComplete: false };
    if (!(error instanceof DamagedRecords)) throw error;
  }
  return found;
}

/** The hook that has stored a record, if it is one of `wanted`. */
function hookOf(cursor: RecordCursor, wanted: ReadonlySet<string>): string | undefined {
  if (cursor.headersStart < 0 || !someHeaderValue(cursor, (value) => wanted.has(value)))
    return undefined;
  const header = headerListOf(cursor).find(({ name }) => decodeText(name) === HOOK_HEADER);
  const hook = header?.value && decodeText(header.value);
  return hook !== undefined && wanted.has(hook) ? hook : undefined;
}
