// `ayder topics`: lists, shows, creates, changes and deletes topics.

import { FatalError } from "../../../base/lib/fatal.ts";
import { DURATION_RULE, durationMs } from "../../../base/lib/text/duration.ts";
import { sizeBytes } from "../../../base/lib/text/size.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import { ageText, sizeText } from "../terminal.ts";
import {
  needed,
  type Plan,
  printOutcome,
  printRows,
  queryOf,
  type Session,
  sendForJson,
} from "./plan.ts";

/** 0: not set. */
type Retention = Wire.Topic["retention"];
type Values = Given<"topics">["values"];
/** Settings under Kafka's names; null: the default. */
type Settings = Readonly<Record<string, string | null>>;

/** How the node shows a limit that is switched off. */
const UNLIMITED = Number.MAX_SAFE_INTEGER;

const recordsOf = ({
  start_offset: start,
  next_offset: next,
  aborted = 0,
}: Wire.Partition): number => next - start - aborted;

/** Parses a duration option like `--ttl 7d` into milliseconds; undefined when the option is not given. */
export function durationOption(name: string, text: string | undefined): number | undefined {
  const ms = text === undefined ? undefined : durationMs(text);
  if (text !== undefined && ms === undefined)
    throw new FatalError("invalid_arguments", `--${name} ${text}: ${DURATION_RULE}`);
  return ms;
}

/** Builds the request of `ayder topics`, and the function that runs the command. */
export function topics({ values, words: [action = "list", name] }: Given<"topics">): Plan {
  if (action === "list") return LIST;
  const topic = needed("topics", "<topic>", name);
  const path = `/broker/topics/${encodeURIComponent(topic)}`;
  if (action === "show") {
    const request = { act: `show the topic ${topic}`, path };
    return { request, run: async (session) => show(session, await sendForJson(session, request)) };
  }
  if (action === "delete") {
    const request = { act: `delete the topic ${topic}`, method: "DELETE", path } as const;
    return {
      request,
      run: async (session) => {
        const reply = await sendForJson<Wire.TopicDeleted>(session, request);
        const { deleted_count: records } = reply;
        printOutcome(session, reply, `Deleted the topic ${topic} with ${records} records`);
      },
    };
  }
  return action === "set" ? set(topic, path, values) : create(topic, values);
}

/** Parses the value of a retention option: 0 for the rule of all topics, and `UNLIMITED` for none. */
function limitOption(
  name: string,
  text: string | undefined,
  parse: (text: string) => number | undefined,
  rule: string,
): number | undefined {
  if (text === undefined) return undefined;
  if (/^none$/i.test(text)) return UNLIMITED;
  const limit = /^(default|0)$/i.test(text) ? 0 : parse(text);
  if (Number.isSafeInteger(limit)) return limit;
  throw new FatalError("invalid_arguments", `--${name} ${text}: ${rule}; or none, or default`);
}

const retentionOf = (values: Values): Record<keyof Retention, number | undefined> => ({
  ttl_ms: limitOption("ttl", values.ttl, durationMs, DURATION_RULE),
  max_bytes: limitOption(
    "max-bytes",
    values["max-bytes"],
    sizeBytes,
    "must be a number with a unit, like 500MB or 10GiB",
  ),
});

/** The settings that `--setting` and `--cleanup` name. */
function settingsOf(values: Values): Settings {
  const own: Readonly<Record<string, string | undefined>> = {
    "retention.ms": values.ttl,
    "retention.bytes": values["max-bytes"],
    "cleanup.policy": values.cleanup,
  };
  const named = values.setting.map((text) => {
    const [, name, value] = /^([\w.]+)=(.*)$/s.exec(text) ?? [];
    if (name === undefined)
      throw new FatalError("invalid_arguments", `--setting ${text}: must be NAME=VALUE`);
    if (typeof own[name] === "string")
      throw new FatalError("invalid_arguments", `--setting ${text}: another option sets it too`);
    return [name, value || null] as const;
  });
  return {
    ...Object.fromEntries(named),
    ...(values.cleanup !== undefined && { "cleanup.policy": values.cleanup }),
  };
}

function create(topic: string, values: Values): Plan {
  const [retention, settings] = [retentionOf(values), settingsOf(values)];
  const request = {
    act: `create the topic ${topic}`,
    method: "POST",
    path: "/broker/topics",
    body: {
      name: topic,
      partitions: values.partitions,
      partitioner: values.partitioner,
      ...((retention.ttl_ms ?? retention.max_bytes) !== undefined && { retention }),
      ...(Object.keys(settings).length > 0 && { settings }),
    },
  } as const;
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson<Wire.TopicCreated>(session, request);
      const { partitions, differs = [] } = reply;
      const outcome = `The topic ${topic} has ${partitions} partition${partitions === 1 ? "" : "s"}`;
      const kept = differs.map((name) => KEPT[name] ?? `its ${name} stays: use ayder topics set`);
      for (const warning of reply.warnings ?? []) session.output.complain(warning);
      if (kept.length > 0)
        throw new FatalError(
          "check_failed",
          `${outcome} and other settings, so ${kept.join("; ")}`,
        );
      printOutcome(session, reply, outcome);
    },
  };
}

/** What a setting in `differs` means for the option that has asked for it. */
const KEPT: Readonly<Record<string, string>> = {
  partitions: "--partitions is not applied",
  partitioner: "--partitioner is not applied",
  "retention.ttl_ms": "--ttl is not applied: use ayder topics set",
  "retention.max_bytes": "--max-bytes is not applied: use ayder topics set",
};

/** A limit as the value of Kafka's setting, whose 0 would keep nothing. */
const kafkaLimit = (limit: number): string | null =>
  limit === 0 ? null : String(limit === UNLIMITED ? -1 : limit);

/** Uses the route of the settings also for retention, because `/broker/retention` creates a missing topic. */
function set(topic: string, path: string, values: Values): Plan {
  const { partitions, partitioner } = values;
  const { ttl_ms: ttlMs, max_bytes: bytesMax } = retentionOf(values);
  const settings = {
    ...settingsOf(values),
    ...(ttlMs !== undefined && { "retention.ms": kafkaLimit(ttlMs) }),
    ...(bytesMax !== undefined && { "retention.bytes": kafkaLimit(bytesMax) }),
  };
  const needsCurrent = (partitions ?? partitioner) !== undefined;
  if (!needsCurrent && Object.keys(settings).length === 0)
    throw new FatalError(
      "invalid_arguments",
      "Name what to change: --ttl, --max-bytes, --cleanup, --partitions or --setting",
    );
  const act = `change the topic ${topic}`;
  const request = { act, method: "POST", path: `${path}/settings`, body: { settings } } as const;
  // A change of nothing shows the topic as the leader has it. A follower may lag.
  const readCurrent = { ...request, body: { settings: {} } };
  const growth = {
    act: `add partitions to the topic ${topic}, whose other changes are made,`,
    method: "POST",
    path: `/broker/topics?existing=1${values.force ? "&force=1" : ""}`,
    body: { name: topic, partitions },
  } as const;
  return {
    request,
    sequel: partitions === undefined ? undefined : { note: "Then:", request: growth },
    run: async (session) => {
      if (needsCurrent) checkFixed(await sendForJson<Wire.Topic>(session, readCurrent), values);
      let reply = await sendForJson<Wire.Topic>(session, request);
      // This comes last, because it cannot be undone.
      if (partitions !== undefined && partitions > reply.partitions) {
        await sendForJson(session, growth);
        reply = await sendForJson<Wire.Topic>(session, readCurrent);
      }
      printOutcome(session, reply, settingsText(reply));
      if (!isDeleting(reply) && [ttlMs, bytesMax].some((limit) => limit && limit < UNLIMITED))
        session.output.complain(
          `The limits of ${topic} do not apply until its policy has delete: --cleanup compact,delete`,
        );
    },
  };
}

/** Throws if the options ask for a change that a topic cannot make. */
function checkFixed(
  { topic, partitions, partitioner = "xxhash32" }: Wire.Topic,
  values: Values,
): void {
  const refused = (why: string): FatalError =>
    new FatalError("invalid_arguments", `${why}. Nothing was changed`);
  if ((values.partitions ?? partitions) < partitions)
    throw refused(`The topic ${topic} has ${partitions} partitions: their number can only grow`);
  if ((values.partitioner?.toLowerCase() ?? partitioner) !== partitioner)
    throw refused(`The topic ${topic} has the partitioner ${partitioner}, which cannot change`);
}

const LIST: Plan = {
  request: { act: "list the topics", path: "/broker/topics" },
  run: async (session) => {
    const found: Wire.Topic[] = [];
    for (let after: string | undefined; ; ) {
      const request = { ...LIST.request, path: `/broker/topics${queryOf({ after })}` };
      const page = await sendForJson<Wire.TopicPage>(session, request);
      found.push(...page.topics);
      after = found.at(-1)?.topic;
      if (!page.truncated) break;
    }
    printRows(
      session,
      found,
      ["TOPIC", "PARTITIONS", "RECORDS", "SIZE", "KEPT", "GROUPS"],
      (row) => {
        const { topic, partitions, partition_details: details, groups } = row;
        return [
          topic,
          partitions,
          details.reduce((sum, one) => sum + recordsOf(one), 0),
          sizeText(details.reduce((sum, { bytes }) => sum + bytes, 0)),
          keptText(row),
          new Set(groups.map(({ group }) => group)).size,
        ];
      },
    );
  },
};

const isDeleting = ({ settings }: Wire.Topic): boolean =>
  settings?.["cleanup.policy"]?.includes("delete") ?? true;

/** The limits that are in effect. */
function keptText(topic: Wire.Topic): string {
  const inEffect = (limit: keyof Retention): number =>
    (isDeleting(topic) && (topic.retention[limit] || topic.default_retention?.[limit])) ||
    UNLIMITED;
  const [ttlMs, bytesMax] = [inEffect("ttl_ms"), inEffect("max_bytes")];
  const limits = [
    ...(ttlMs < UNLIMITED ? [exactText(ttlMs)] : []),
    ...(bytesMax < UNLIMITED ? [`${sizeText(bytesMax)} per partition`] : []),
    ...(topic.expire_after_ms ? [`until ${exactText(topic.expire_after_ms)} without a write`] : []),
  ];
  return limits.length === 0 ? "for ever" : limits.join(", ");
}

/** A duration without rounding, such as `1 d 12 h`. */
function exactText(ms: number): string {
  const first = ageText(ms);
  const rest = ms - (durationMs(first) ?? ms);
  return rest > 0 ? `${first} ${exactText(rest)}` : first;
}

const settingsText = (shown: Wire.Topic): string =>
  [
    `${shown.topic}: ${shown.mode}, records are kept ${keptText(shown)}`,
    `${shown.partitions} partition${shown.partitions === 1 ? "" : "s"}`,
    ...Object.entries(shown.settings ?? {}).map(([name, value]) => `${name}=${value}`),
  ].join("; ");

function show(session: Session, reply: Wire.Topic): void {
  if (session.isJson) {
    session.output.print(JSON.stringify(reply));
    return;
  }
  const { partition_details: details } = reply;
  session.output.print(settingsText(reply));
  printRows(session, details, ["PARTITION", "FIRST", "NEXT", "RECORDS", "SIZE"], (one) => [
    one.partition,
    one.start_offset,
    one.next_offset,
    recordsOf(one),
    sizeText(one.bytes),
  ]);
  for (const { partition, open_transaction: open } of details)
    if (open !== undefined)
      session.output.print(
        `Readers of partition ${partition} wait for the open transaction of ${open.transactional_id}`,
      );
}
