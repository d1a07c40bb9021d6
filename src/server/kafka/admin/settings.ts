// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. The settings of topics can be changed. Those of a node are shown
// under Kafka's names, and change only with its configuration.

import { fail, succeed } from "../../../base/lib/result.ts";
import { cutText, invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { SettingsRequest } from "../../../engine/broker/mod.ts";
import { type SettingChanges, TOPIC_SETTINGS } from "../../../engine/topics/mod.ts";
import { rightRefusal } from "../../serving/mod.ts";
import { api, type Call, denial } from "../api.ts";
import { CODE } from "../codes.ts";
import { catchUp } from "../locate.ts";
import { Pace } from "../steps.ts";
import { isListed, listedTopic } from "../topics.ts";
import {
  bool,
  encoderAhead,
  int8,
  int16,
  int32,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  until,
} from "../wire/fields.ts";
import { atLeader } from "./at-leader.ts";
import { nodeSettings, type Shown, shownSettings } from "./shown-settings.ts";
import {
  changeCheck,
  DONE,
  forbidden,
  logged,
  REPEATED,
  submitAll,
  UNKNOWN,
  type Verdict,
} from "./verdicts.ts";

/** Kafka's numbers for what has settings, and for the ways to change one. */
const RESOURCE = { topic: 2, broker: 4, brokerLogger: 8, group: 32 } as const;
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

/** Kafka's number for the source of a value that nobody has set. */
const FROM_DEFAULT = 5;

/** Most resources that one request describes. Each takes about 2 KB of the reply. */
const DESCRIBED_MAX = 5000;

function describe(call: Call, type: number, name: string, isCurrent: boolean): Shown[] | Verdict {
  // A broker without a name stands for the defaults that were set at run time.
  if (type === RESOURCE.broker) return name === "" ? [] : nodeSettings(call);
  if (type === RESOURCE.brokerLogger || type === RESOURCE.group) return [];
  if (type !== RESOURCE.topic)
    return { error: CODE.invalidRequest, message: "Only topics and brokers have settings" };
  const refusal = forbidden(call, "read", name);
  if (refusal !== undefined) return refusal;
  const topic = listedTopic(call.broker, name);
  if (topic !== undefined) return shownSettings(call, topic.id);
  return isCurrent ? UNKNOWN : { error: CODE.leaderNotAvailable };
}

const DESCRIBED = struct({
  name: string,
  value: nullable(string),
  isReadOnly: bool,
  isDefault: until(0, bool),
  source: since(1, int8),
  isSecret: bool,
  synonyms: since(1, listOf({ name: string, value: nullable(string), source: int8 })),
  type: since(3, int8),
  documentation: since(3, nullable(string)),
});
const DESCRIBED_FLEXIBLE_FROM = 4;

/** Shows the settings of topics and nodes. */
export const DESCRIBE_CONFIGS = api({
  name: "DescribeConfigs",
  key: 32,
  versions: [0, 4],
  flexibleFrom: DESCRIBED_FLEXIBLE_FROM,
  request: struct({
    resources: listOf({ type: int8, name: string, only: nullable(list(string)) }),
    wantsSynonyms: since(1, bool),
    wantsDocumentation: since(3, bool),
  }),
  reply: struct({
    throttleMs: int32,
    resources: listOf({
      error: int16,
      message: nullable(string),
      type: int8,
      name: string,
      settings: list(DESCRIBED),
    }),
  }),
  handle: async ({ resources, wantsSynonyms }, call) => {
    const isCurrent = await catchUp(call);
    const { version } = call;
    const encode = encoderAhead(DESCRIBED, {
      version,
      isFlexible: version >= DESCRIBED_FLEXIBLE_FROM,
    });
    const message = `One request describes at most ${DESCRIBED_MAX} resources`;
    return {
      resources: await new Pace().map(resources, ({ type, name, only }, i) => {
        if (i >= DESCRIBED_MAX) return { type, name, error: CODE.policyViolation, message };
        const all = describe(call, type, name, isCurrent);
        if (!Array.isArray(all)) return { type, name, ...all };
        const wanted = new Set(only);
        return {
          type,
          name,
          settings: encode(
            all
              .filter((one) => wanted.size === 0 || wanted.has(one.name))
              .map((one) => ({
                ...one,
                isDefault: one.source === FROM_DEFAULT,
                ...(!wantsSynonyms && { synonyms: [] }),
              })),
          ),
        };
      }),
    };
  },
});

interface Given {
  readonly name: string;
  readonly value: string | null;
}

/** The changes that give settings these values; undefined when a name is repeated. */
export function changesOf(settings: readonly Given[]): SettingChanges | undefined {
  const changes = new Map(settings.map(({ name, value }) => [name, value ?? undefined]));
  return changes.size === settings.length ? changes : undefined;
}

/** The settings of brokers that `kafka-reassign-partitions` sets and deletes. */
const THROTTLES: ReadonlySet<string> = new Set([
  "leader.replication.throttled.rate",
  "follower.replication.throttled.rate",
  "replica.alter.log.dirs.io.max.bytes.per.second",
]);

/** Accepts throttles without storing them: a reassignment moves nothing that they could slow. */
function throttle(call: Call, settings: readonly Given[]): Verdict {
  if (!settings.every(({ value }) => /^\d*$/.test(value ?? "")))
    return { error: CODE.invalidRequest, message: "A throttle must be a whole number" };
  const refusal = denial(call, rightRefusal(call.grant, "full"));
  return refusal ? { error: CODE.clusterAuthorizationFailed, message: refusal.message } : DONE;
}

/** Changes the settings of the topics of a request. */
async function alter<Setting extends Given>(
  call: Call,
  resources: readonly {
    readonly type: number;
    readonly name: string;
    readonly settings: readonly Setting[];
  }[],
  isDryRun: boolean,
  changer: (settings: readonly Setting[]) => SettingsRequest["changesOf"],
) {
  const topics = resources.filter(({ type }) => type === RESOURCE.topic);
  const check = changeCheck(
    call,
    topics.map(({ name }) => name),
  );
  const prepare = ({
    type,
    name,
    settings,
  }: (typeof resources)[number]): SettingsRequest | Verdict => {
    const areThrottles = settings.length > 0 && settings.every((one) => THROTTLES.has(one.name));
    if (type === RESOURCE.broker && areThrottles) return throttle(call, settings);
    if (type !== RESOURCE.topic)
      return { error: CODE.invalidRequest, message: "Only the settings of topics can be changed" };
    const topic = call.broker.topic(name);
    const verdict = check(name) ?? (topic !== undefined && !isListed(topic) ? UNKNOWN : undefined);
    if (verdict !== undefined) return verdict;
    return changesOf(settings) === undefined ? REPEATED : { name, changesOf: changer(settings) };
  };
  const verdicts = await submitAll(
    call,
    resources,
    prepare,
    (requests: readonly SettingsRequest[]) =>
      logged(
        call,
        isDryRun ? undefined : "AlterConfigs",
        requests,
        call.broker.topicChanges.configure(requests, isDryRun),
      ),
    CODE.invalidConfig,
  );
  return {
    resources: await new Pace().map(resources, ({ type, name }, i) => ({
      type,
      name,
      ...verdicts[i],
    })),
  };
}

const ALTERED = struct({
  throttleMs: int32,
  resources: listOf({ error: int16, message: nullable(string), type: int8, name: string }),
});

/** Replaces all settings of topics: those that the request does not name get their defaults. */
export const ALTER_CONFIGS = atLeader({
  name: "AlterConfigs",
  key: 33,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    resources: listOf({
      type: int8,
      name: string,
      settings: listOf({ name: string, value: nullable(string) }),
    }),
    isDryRun: bool,
  }),
  reply: ALTERED,
  verdictsOf: ({ resources }) => resources,
  handle: ({ resources, isDryRun }, call) =>
    alter(call, resources, isDryRun, (settings) => () => {
      const resets = Array.from(TOPIC_SETTINGS.keys(), (name) => [name, undefined] as const);
      return succeed(new Map([...resets, ...(changesOf(settings) ?? [])]));
    }),
});

const itemsOf = (text: string): string[] =>
  text
    .split(",")
    .map((item) => item.trim())
    .filter(Boolean);

const incrementally =
  (settings: readonly (Given & { readonly operation: number })[]): SettingsRequest["changesOf"] =>
  ({ settings: { named } }) => {
    const changes = new Map<string, string | undefined>();
    for (const { name, operation, value } of settings) {
      const spec = TOPIC_SETTINGS.get(name);
      const isOfList = operation === OPERATION.append || operation === OPERATION.subtract;
      if (operation === OPERATION.delete) changes.set(name, undefined);
      else if (operation === OPERATION.set && value !== null) changes.set(name, value);
      else if (isOfList && value !== null && spec?.type === "list") {
        const [present, given] = [
          new Set(itemsOf(named[name] ?? spec.fallback)),
          new Set(itemsOf(value)),
        ];
        const items =
          operation === OPERATION.append ? present.union(given) : present.difference(given);
        changes.set(name, [...items].join());
      } else
        return fail(invalidParameter(cutText(name), value, `does not take operation ${operation}`));
    }
    return succeed(changes);
  };

/** Sets or resets single settings of topics, and adds items to lists or removes them. */
export const INCREMENTAL_ALTER_CONFIGS = atLeader({
  name: "IncrementalAlterConfigs",
  key: 44,
  versions: [0, 1],
  flexibleFrom: 1,
  request: struct({
    resources: listOf({
      type: int8,
      name: string,
      settings: listOf({ name: string, operation: int8, value: nullable(string) }),
    }),
    isDryRun: bool,
  }),
  reply: ALTERED,
  verdictsOf: ({ resources }) => resources,
  handle: ({ resources, isDryRun }, call) => alter(call, resources, isDryRun, incrementally),
});
