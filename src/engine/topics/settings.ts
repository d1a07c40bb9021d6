// The settings of a topic under Kafka's names. Some take effect. The others are only stored and shown, because Kafka's tools
// set them and read them back. `retention.ms` and `retention.bytes` are other names for the topic's retention rule.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { cutText, invalidParameter } from "../../base/model/invalid-parameter.ts";
import { LEAD_MS_DEFAULT } from "../../base/model/keyed-commands.ts";
import type { CODEC } from "../../base/model/record.ts";
import { type Partitioner, UNNAMED_PARTITIONER } from "./names.ts";
import type { RetentionRule } from "./retention.ts";

/** Values of settings by their names. */
export type NamedSettings = Readonly<Record<string, string>>;

/** New values of settings by their names; undefined gives a setting its default. */
export type SettingChanges = ReadonlyMap<string, string | undefined>;

/** The codec in which Kafka's clients get records. `producer` is the one in which each record arrived. */
export type Compression = keyof typeof CODEC | "producer";

/** The settings of a topic besides its partitions, mode and retention rule. */
export interface TopicSettings {
  readonly partitioner: Partitioner;
  /** Whether `cleanup.policy` has `compact`: every record needs a key. */
  readonly isCompacted: boolean;
  /** Whether the topic is compacted, or ever was. Work queues and packs need a record at every offset, so they keep away. */
  readonly mayHaveHoles: boolean;
  /** Whether `cleanup.policy` lacks `delete`: retention leaves the topic alone. */
  readonly isKept: boolean;
  /** Whether the topic stores no event times. */
  readonly isAppendTime: boolean;
  /** `compression.type`; undefined if it is not set, or has no effect. */
  readonly compression: Compression | undefined;
  /** `max.message.bytes`; `Infinity` if it is not set. */
  readonly batchBytesMax: number;
  /** Milliseconds by which an event time may be ahead of the log's clock, and behind it. */
  readonly aheadMsMax: number;
  readonly behindMsMax: number;
  /** Milliseconds without a write after which the whole topic is deleted; 0: never. */
  readonly expireAfterMs: number;
  /** The replication factor that Kafka's clients are shown; `Infinity` if none was given. Every node keeps a copy all the same. */
  readonly replicas: number;
  /** The settings that were set, without those of retention. */
  readonly named: NamedSettings;
  /** What is stored besides them, under the names in `NOTES`. */
  readonly notes: NamedSettings;
}

/** The values that a setting takes. */
interface ValueRule {
  readonly type: "boolean" | "string" | "int" | "long" | "double" | "list";
  /** Completes "it …" in an error message. */
  readonly rule: string;
  readonly test: (value: string) => boolean;
}

/** What is known about a setting. */
export interface SettingSpec extends ValueRule {
  readonly fallback: string;
}

/** The limit of a retention rule that stands for Kafka's -1. A limit of 0 would inherit the rule for all topics. */
export const UNLIMITED = Number.MAX_SAFE_INTEGER;
const LARGEST_LONG = "9223372036854775807";
/** Bounds the memory of a topic's settings. Only lists of replicas could be longer. */
const VALUE_CHARS_MAX = 256;

const whole = (type: "int" | "long", least: number): ValueRule => {
  const most = BigInt(type === "int" ? 2 ** 31 - 1 : LARGEST_LONG);
  return {
    type,
    rule: `must be a whole number from ${least} to ${most}`,
    test: (value) => /^-?\d{1,19}$/.test(value) && BigInt(value) >= least && BigInt(value) <= most,
  };
};
const oneOf = (...words: readonly string[]): ValueRule => ({
  type: "string",
  rule: `must be one of ${words.join(", ")}`,
  test: (value) => words.includes(value),
});
const matching = (type: ValueRule["type"], pattern: RegExp, rule: string): ValueRule => ({
  type,
  rule,
  test: (value) => pattern.test(value),
});
const BOOLEAN = matching("boolean", /^(?:true|false)$/i, "must be true or false");
const SHARE: ValueRule = {
  type: "double",
  rule: "must be a number from 0 to 1",
  test: (value) => /^(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i.test(value) && Number(value) <= 1,
};
const REPLICAS = matching("list", /^[\d:, *]*$/, "must be * or a list of partition:broker");
const POLICY = matching(
  "list",
  /^(?:(?:compact|delete)(?: *, *(?:compact|delete))*)?$/,
  "must be delete, compact, both with a comma, or empty",
);

/** Kafka's settings of a topic, each with the value that is shown while it is not set. */
export const TOPIC_SETTINGS: ReadonlyMap<string, SettingSpec> = new Map(
  (
    [
      ["cleanup.policy", POLICY, "delete"],
      ["compression.gzip.level", whole("int", -1), "-1"],
      ["compression.lz4.level", whole("int", 1), "9"],
      [
        "compression.type",
        oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
        "producer",
      ],
      ["compression.zstd.level", whole("int", -131_072), "3"],
      ["delete.retention.ms", whole("long", 0), "86400000"],
      ["errors.deadletterqueue.group.enable", BOOLEAN, "false"],
      ["file.delete.delay.ms", whole("long", 0), "60000"],
      ["flush.messages", whole("long", 1), LARGEST_LONG],
      ["flush.ms", whole("long", 0), LARGEST_LONG],
      ["follower.replication.throttled.replicas", REPLICAS, ""],
      ["index.interval.bytes", whole("int", 0), "4096"],
      ["leader.replication.throttled.replicas", REPLICAS, ""],
      ["local.retention.bytes", whole("long", -2), "-2"],
      ["local.retention.ms", whole("long", -2), "-2"],
      ["max.compaction.lag.ms", whole("long", 1), LARGEST_LONG],
      ["max.decompressed.message.bytes", whole("int", 1), "2147483639"],
      ["max.message.bytes", whole("int", 0), "2147483647"],
      ["message.downconversion.enable", BOOLEAN, "true"],
      ["message.format.version", matching("string", /^\d[\w.-]*$/, "must be a version"), "3.0-IV1"],
      ["message.timestamp.after.max.ms", whole("long", 0), `${LEAD_MS_DEFAULT}`],
      ["message.timestamp.before.max.ms", whole("long", 0), LARGEST_LONG],
      ["message.timestamp.difference.max.ms", whole("long", 0), LARGEST_LONG],
      ["message.timestamp.type", oneOf("CreateTime", "LogAppendTime"), "CreateTime"],
      ["min.cleanable.dirty.ratio", SHARE, "0.5"],
      ["min.compaction.lag.ms", whole("long", 0), "0"],
      ["min.insync.replicas", whole("int", 1), "1"],
      ["preallocate", BOOLEAN, "false"],
      ["remote.copy.lag.bytes", whole("long", -1), "-1"],
      ["remote.copy.lag.ms", whole("long", -1), "0"],
      ["remote.log.copy.disable", BOOLEAN, "false"],
      ["remote.log.delete.on.disable", BOOLEAN, "false"],
      ["remote.storage.enable", BOOLEAN, "false"],
      ["retention.bytes", whole("long", -1), "-1"],
      ["retention.ms", whole("long", -1), "-1"],
      ["segment.bytes", whole("int", 14), "1073741824"],
      ["segment.index.bytes", whole("int", 4), "10485760"],
      ["segment.jitter.ms", whole("long", 0), "0"],
      ["segment.ms", whole("long", 1), "604800000"],
      ["unclean.leader.election.enable", BOOLEAN, "false"],
    ] as const
  ).map(([name, rule, fallback]) => [name, { ...rule, fallback }]),
);

/** The one setting that Kafka lacks, and that its clients are not shown. */
export const EXPIRY = "expire.after.ms";
/** A century. */
export const EXPIRY_MS_MAX = 3_155_760_000_000;
const EXPIRY_SPEC: SettingSpec = {
  type: "long",
  rule: `must be a whole number from 0 to ${EXPIRY_MS_MAX}`,
  test: (value) => /^\d{1,13}$/.test(value) && Number(value) <= EXPIRY_MS_MAX,
  fallback: "0",
};

/** What is known about a setting; undefined if there is none of that name. */
export const specOf = (name: string): SettingSpec | undefined =>
  name === EXPIRY ? EXPIRY_SPEC : TOPIC_SETTINGS.get(name);

const AHEAD = "message.timestamp.after.max.ms";
const BEHIND = "message.timestamp.before.max.ms";
/** Kafka 3's name for both bounds. */
const DIFFERENCE = "message.timestamp.difference.max.ms";
const COMPRESSION = "compression.type";
const RETENTION = ["retention.bytes", "retention.ms"] as const;
/**
 * `replicas` is the replication factor. `enforced` lists the bounds of timestamps and the compression that were set at feature
 * level 4: those that were stored before had no effect, and must not begin to refuse records or to send a codec that a client
 * lacks. A retention setting is kept as a text if its rule would read back differently.
 */
const NOTES: readonly string[] = ["replicas", "enforced", ...RETENTION];

/** The settings of a topic from the JSON text of its `topicConfigured` command. */
export function parseSettings(text: string): TopicSettings {
  const {
    partitioner = UNNAMED_PARTITIONER,
    wasCompacted,
    ...stored
  } = JSON.parse(text || "{}") as NamedSettings;
  const named: Record<string, string> = {};
  const notes: Record<string, string> = {};
  for (const [name, value] of Object.entries(stored))
    (NOTES.includes(name) ? notes : named)[name] = value;
  const enforced = (name: string): string | undefined =>
    notes["enforced"]?.includes(name) ? named[name] : undefined;
  // A bound that only admits more records holds without being set again.
  const widened = AHEAD in named ? Math.max(Number(named[AHEAD]), LEAD_MS_DEFAULT) : undefined;
  const policy = named["cleanup.policy"] ?? "delete";
  return {
    partitioner: partitioner as Partitioner,
    isCompacted: policy.includes("compact"),
    mayHaveHoles: policy.includes("compact") || wasCompacted !== undefined,
    isKept: !policy.includes("delete"),
    isAppendTime: named["message.timestamp.type"] === "LogAppendTime",
    compression: enforced(COMPRESSION) as Compression | undefined,
    batchBytesMax: Number(named["max.message.bytes"] ?? Infinity),
    aheadMsMax: Number(enforced(AHEAD) ?? widened ?? enforced(DIFFERENCE) ?? LEAD_MS_DEFAULT),
    behindMsMax: Number(enforced(BEHIND) ?? enforced(DIFFERENCE) ?? Infinity),
    expireAfterMs: Number(named[EXPIRY] ?? 0),
    replicas: Number(notes["replicas"] ?? Infinity),
    named,
    notes,
  };
}

/** The settings of a topic for which none were set. */
export const NO_SETTINGS: TopicSettings = parseSettings("");

/** The names in the order in which a text has them. */
const TEXT_NAMES: readonly string[] = [
  "partitioner",
  "wasCompacted",
  ...NOTES,
  ...TOPIC_SETTINGS.keys(),
  EXPIRY,
];

/** The JSON text of a `topicConfigured` command. The same settings always give the same text. @param named With the notes. */
export function settingsTextOf(
  partitioner: Partitioner,
  named: NamedSettings,
  mayHaveHoles = false,
): string {
  const wasCompacted = mayHaveHoles && !isCompacting(named) ? "true" : undefined;
  const all: Record<string, string | undefined> = { partitioner, wasCompacted, ...named };
  const text: typeof all = {};
  for (const name of TEXT_NAMES) if (all[name] !== undefined) text[name] = all[name];
  return JSON.stringify(text);
}

/** Whether the `cleanup.policy` among settings has `compact`. */
export const isCompacting = (named: NamedSettings): boolean =>
  named["cleanup.policy"]?.includes("compact") === true;

/** The refusal of something that needs a record at every offset. @param act Completes "it cannot …". */
export const compactedTopic = (name: string, act: string): Refusal =>
  refuse("invalid_parameter", `Topic ${name} is or was compacted: it cannot ${act}`);

/** A retention rule under Kafka's names. A limit that is not set is left out. */
export function namedRule({ ttlMs, maxBytes }: RetentionRule): NamedSettings {
  const shown = (limit: number): string => (limit === UNLIMITED ? "-1" : `${limit}`);
  return {
    ...(maxBytes > 0 && { "retention.bytes": shown(maxBytes) }),
    ...(ttlMs > 0 && { "retention.ms": shown(ttlMs) }),
  };
}

/** All settings that are set for a topic, each as it was given. */
export function givenSettings({ named, notes }: TopicSettings, rule: RetentionRule): NamedSettings {
  const given = { ...named, ...namedRule(rule) };
  for (const name of RETENTION) {
    const text = notes[name];
    // The rule can also change without the settings.
    if (text !== undefined && limitOf(text) === limitOf(given[name])) given[name] = text;
  }
  return given;
}

/** The notes of a topic after valid changes, which have given it this retention rule. */
export function changeNotes(
  notes: NamedSettings,
  rule: RetentionRule,
  changes: SettingChanges,
): NamedSettings {
  const { enforced: before = "", ...next }: Record<string, string> = notes;
  for (const name of RETENTION.filter((one) => changes.has(one))) {
    const text = changes.get(name)?.trim();
    if (text === undefined || text === namedRule(rule)[name]) delete next[name];
    else next[name] = text;
  }
  const enforced = [AHEAD, BEHIND, DIFFERENCE, COMPRESSION]
    .filter((name) => (changes.has(name) ? changes.get(name) !== undefined : before.includes(name)))
    .join();
  return enforced === "" ? next : { ...next, enforced };
}

/** The settings and the retention rule of a topic after changes. Refuses an unknown name and an invalid value. */
export function changeSettings(
  named: NamedSettings,
  rule: RetentionRule,
  changes: SettingChanges,
): Result<{ readonly named: NamedSettings; readonly rule: RetentionRule }, Refusal> {
  const all: Record<string, string> = { ...named, ...namedRule(rule) };
  for (const [name, given] of changes) {
    const spec = specOf(name);
    const value = given?.trim();
    if (spec === undefined)
      return fail(invalidParameter(cutText(name), value, "is not a setting of a topic"));
    if (value === undefined) delete all[name];
    else if (value.length > VALUE_CHARS_MAX)
      return fail(invalidParameter(name, value, `must have at most ${VALUE_CHARS_MAX} characters`));
    else if (spec.test(value)) all[name] = value;
    else return fail(invalidParameter(name, value, spec.rule));
  }
  const { "retention.ms": ttl, "retention.bytes": bytes, ...others } = all;
  return succeed({ named: others, rule: { ttlMs: limitOf(ttl), maxBytes: limitOf(bytes) } });
}

/** The limit of a retention rule for a value of Kafka. Kafka's 0 keeps nothing, so it becomes the smallest limit. */
function limitOf(value: string | undefined): number {
  if (value === undefined) return 0;
  return Number(value) < 0 ? UNLIMITED : Math.min(Math.max(Number(value), 1), UNLIMITED);
}
