// The settings of a topic: retention, partitions, the settings under Kafka's names, and its deletion.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/mod.ts";
import type { QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { counted, inWords, recordsIn, size } from "../../format.ts";
import { named } from "../../names.ts";
import { ask, askAll, type Fields, path, withJson } from "../../node.ts";
import { Form, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card } from "../../parts/layout.tsx";
import { Deletion } from "./deletion.tsx";
import { unreadableIn } from "./partitions.tsx";
import {
  inEffect,
  isCompacting,
  isDeleting,
  keptOf,
  type Limit,
  parsed,
  typed,
  UNLIMITED,
} from "./retention.ts";

interface Props {
  readonly topic: Fields;
}

const LIMITS = { ttl_ms: "retention.ms", max_bytes: "retention.bytes" } as const;

/** The API takes durations of up to nine digits. That many seconds are over 30 years. */
const AGE_S_MAX = 999_999_999;

/** What a limit deletes, and how much of that the topic has now. */
async function lossOf({ topic }: Fields, limit: Limit, value: number): Promise<string> {
  const route = path`/broker/topics/${topic}`;
  const [{ partition_details: partitions }, queues] = await Promise.all([
    ask({ path: route }),
    askAll<QueueInfo>("/broker/queues", "queues"),
  ]);
  const isHeld = queues.some((queue) => queue.topic === topic && queue.retain);
  const held = isHeld ? " Its queues keep theirs until the jobs have ended." : "";
  const deleted = `are deleted from ${named(topic)} at once, and also if a group has not read them.${held}`;
  if (limit === "ttl_ms") {
    const age = `${Math.min(value / 1000, AGE_S_MAX)}s`;
    const { older } = await ask({ path: `${route}/messages?order=oldest&limit=1&time=${age}` });
    return `Records older than ${inWords(value)} ${deleted} The topic has ${recordsIn(older + unreadableIn(partitions))} of that age.`;
  }
  const excesses: number[] = partitions
    .map(({ bytes }: Fields) => bytes - value)
    .filter((excess: number) => excess > 0);
  const total = excesses.reduce((sum, excess) => sum + excess, 0);
  return `The oldest records beyond ${size(value)} per partition ${deleted} The topic has ${size(total)} too much, in ${counted(excesses.length, "partition")}.`;
}

/** The question about some losses; undefined if there is none. */
const questionOf = async (losses: (string | Promise<string>)[]): Promise<string | undefined> =>
  (await Promise.all(losses)).join(" ") || undefined;

/** Unlike `/broker/retention`, this call does not create a topic that was deleted meanwhile. */
const configure = ({ topic }: Fields, settings: object): Call =>
  withJson(path`/broker/topics/${topic}/settings`, { settings });

const NOT_APPLIED = "does not apply while cleanup.policy is compact, without delete";

function Retention({ topic }: Props): VNode {
  const limits = Object.keys(LIMITS) as Limit[];
  const settingOf = (value: number): number | null => (value === UNLIMITED ? -1 : value || null);
  const edited = (values: Values): Limit[] =>
    limits.filter((limit) => values[limit] !== typed(limit, topic.retention[limit]));
  const call = (values: Values): Call =>
    configure(
      topic,
      Object.fromEntries(
        edited(values).map((limit) => [LIMITS[limit], settingOf(parsed(limit, values[limit]))]),
      ),
    );
  const applies = isDeleting(topic.settings?.["cleanup.policy"]);
  const warning = (values: Values): Promise<string | undefined> =>
    questionOf(
      (applies ? edited(values) : [])
        .map((limit) => [limit, inEffect(topic, limit, parsed(limit, values[limit]))] as const)
        .filter(([limit, value]) => value < inEffect(topic, limit))
        .map(([limit, value]) => lossOf(topic, limit, value)),
    );
  const field = (limit: Limit, label: string, like: string): VNode => (
    <Field
      key={`${limit} ${topic.retention[limit]}`}
      label={label}
      name={limit}
      value={typed(limit, topic.retention[limit])}
      placeholder={`${typed(limit, inEffect(topic, limit, 0))} (default)`}
      hint={`Like ${like}, or unlimited.`}
    />
  );
  return (
    <Card title="Retention">
      {!applies && <p class="notice info">Retention {NOT_APPLIED}.</p>}
      <Form
        label="Save retention"
        needs="admin"
        call={call}
        warning={warning}
        done={(saved) =>
          applies
            ? `Retention is now: ${keptOf(saved).join(", ")}`
            : `Retention is saved, but ${NOT_APPLIED}`
        }
      >
        {field("ttl_ms", "Keep records for", "12 h or 7 d")}
        {field("max_bytes", "Most per partition", "500 MiB")}
      </Form>
    </Card>
  );
}

function PartitionCount({
  topic: { topic: name, partitions, partitioner = "xxhash32" },
}: Props): VNode {
  const call = ({ count }: Values): Call => {
    if (!(Number(count) > partitions))
      throw new Error(
        `The topic has ${counted(partitions, "partition")}, and their number can only grow`,
      );
    return withJson("/broker/topics?existing=1", { name, partitions: Number(count) });
  };
  return (
    <Card title="Partitions">
      <Form
        label="Add partitions"
        needs="admin"
        call={call}
        warning="Most keys move to another partition, so their new records can be read before their old ones. Partitions cannot be removed."
        done={(reply) => `The topic has ${counted(reply.partitions, "partition")}`}
      >
        <Field
          key={partitions}
          label="Number of partitions"
          name="count"
          type="number"
          value={partitions}
          hint={`Up to 256. A key chooses its partition by ${partitioner}.`}
        />
      </Form>
    </Card>
  );
}

/** The settings that have their own field. */
const OWN = ["cleanup.policy", "message.timestamp.type", "max.message.bytes"];

/** The settings that a form names; those that it has dropped are reset. */
function changesOf(before: Values, { others = "", ...own }: Values): Record<string, string | null> {
  const lines = others.split("\n").filter((line) => line.trim() !== "");
  const pairs = lines.map((line): [string, string] => {
    const [, name = "", value = ""] = /^\s*([^=\s]+)\s*=(.*)$/s.exec(line) ?? [];
    if (name === "") throw new Error(`The line ${line} is not like name=value`);
    if (OWN.includes(name) || Object.values<string>(LIMITS).includes(name))
      throw new Error(`Set ${named(name)} in its own field`);
    return [name, value.trim()];
  });
  const after = new Map([...pairs, ...Object.entries(own).filter(([, value]) => value !== "")]);
  const changed = [...Object.keys(before), ...after.keys()].filter(
    (name) => before[name] !== after.get(name),
  );
  return Object.fromEntries(changed.map((name) => [name, after.get(name) ?? null]));
}

/** The settings that decide how soon compaction deletes. */
const COMPACTION_TIMES = ["min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms"];

/** What a change of the settings deletes; undefined if nothing. */
function lossesOf(topic: Fields, values: Values): Promise<string | undefined> {
  const settings: Values = topic.settings ?? {};
  const [before, after] = [settings["cleanup.policy"], values["cleanup.policy"] || undefined];
  const losses: (string | Promise<string>)[] = [];
  if (isCompacting(after) && !isCompacting(before))
    losses.push(
      `The topic ${named(topic.topic)} keeps only the last record of each key: all earlier ones are deleted. It can never have a queue or take dead letters again, even if you switch back.`,
    );
  else if (
    isCompacting(after) &&
    COMPACTION_TIMES.some((name) => name in changesOf(settings, values))
  )
    losses.push(
      `Compaction may delete the replaced records and the tombstones of ${named(topic.topic)} sooner.`,
    );
  if (isDeleting(after) && !isDeleting(before)) {
    losses.push(`Retention begins to delete the old records of ${named(topic.topic)}.`);
    for (const limit of Object.keys(LIMITS) as Limit[])
      if (inEffect(topic, limit) < UNLIMITED)
        losses.push(lossOf(topic, limit, inEffect(topic, limit)));
  }
  return questionOf(losses);
}

function Others({ topic }: Props): VNode {
  const settings: Values = topic.settings ?? {};
  const others = Object.entries(settings).filter(([name]) => !OWN.includes(name));
  const choice = (
    name: string,
    fallback: string,
    words: readonly string[],
    hint: string,
  ): VNode => {
    const options = Object.fromEntries(
      [...words, settings[name] ?? ""].map((word) => [word, word]),
    );
    return (
      <Field
        key={`${name} ${settings[name]}`}
        label={name}
        name={name}
        value={settings[name]}
        options={{ ...options, "": `${fallback} (default)` }}
        hint={hint}
      />
    );
  };
  return (
    <Card title="Other settings">
      <Form
        label="Save settings"
        needs="admin"
        call={(values) => configure(topic, changesOf(settings, values))}
        warning={(values) => lossesOf(topic, values)}
        done={() => "The settings are saved"}
      >
        <div class="fields">
          {choice(
            "cleanup.policy",
            "delete",
            ["compact", "compact,delete"],
            "Compact deletes all but the last record of each key, and every record needs one. Without delete, retention deletes nothing.",
          )}
          {choice(
            "message.timestamp.type",
            "CreateTime",
            ["LogAppendTime"],
            "LogAppendTime stores no event times.",
          )}
          <Field
            key={`bytes ${settings["max.message.bytes"]}`}
            label="max.message.bytes"
            name="max.message.bytes"
            type="number"
            value={settings["max.message.bytes"]}
            placeholder="the node's limit"
            hint="The largest record or Kafka batch."
          />
          <Field
            key={`others ${others}`}
            label="More of Kafka's settings"
            name="others"
            type="area"
            value={others.map(([name, value]) => `${name}=${value}`).join("\n")}
            placeholder="segment.ms=604800000"
            hint="One name=value in each line."
          />
        </div>
      </Form>
    </Card>
  );
}

/** The tab. */
export const Settings = ({ topic }: Props): VNode => (
  <>
    <div class="columns">
      <Retention topic={topic} />
      <PartitionCount topic={topic} />
    </div>
    <Others topic={topic} />
    <Deletion topic={topic.topic} />
  </>
);
