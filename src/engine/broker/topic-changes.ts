// Creates topics, adds partitions and changes settings. `Controls` gives each request its turn. All topics of a request go
// into one log entry, and a refused topic does not stop the others.
//
// Each topic is first *decided*, which gives its outcome and its commands, and then checked against the limits together with the
// topics before it. If `a` exists with 2 partitions, and there is room for one more topic:
//
//   request           outcome                  commands
//   a, 4 partitions   not created, but grown   `topicCreated` with the id of `a` and 4 partitions
//   b, 1 partition    created                  `topicCreated` with a new id, and those of its settings
//   c, 1 partition    `limit_exceeded`         none
//
// A dry run decides in the same way, and logs nothing.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type ControlCommand, RETENTION_ALL_PARTITIONS } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { EARLIER_PARTITIONS_MAX, EARLIER_TOPICS_MAX, FEATURE } from "../../base/model/features.ts";
import { topicConfigured } from "../../base/model/keyed-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../base/model/record.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../base/model/shares.ts";
import type { Pending, Replica } from "../replica/mod.ts";
import {
  type CreatedTopic,
  changeNotes,
  changeSettings,
  differencesOf,
  EXPIRY,
  isCompacting,
  isName,
  modeNumber,
  NAME_RULE,
  NO_RULE,
  NO_SETTINGS,
  noSuchTopic,
  type Partitioner,
  type RetentionRule,
  type SettingChanges,
  settingsTextOf,
  sumOf,
  type Topic,
  type TopicRequest,
  topicExists,
} from "../topics/mod.ts";
import type { ControlLimits, Controls } from "./controls.ts";
import { SCOPES_OF_IDS } from "./idempotency.ts";
import { endRefusal, quietCommand } from "./topic-ends.ts";
import { countOwners } from "./topic-owners.ts";

/** A request to change settings of a topic. */
export interface SettingsRequest {
  readonly name: string;
  /** Computes the changes from the topic as it is when the request has its turn. */
  readonly changesOf: (topic: Pick<Topic, "settings" | "rule">) => Result<SettingChanges, Refusal>;
  /** A new replication factor to show to Kafka's clients. */
  readonly replicas?: number;
}

/** The outcome for each topic of a request, in order; or the refusal of the whole request. */
type Outcomes<T> = Promise<Result<readonly Result<T, Refusal>[], Refusal>>;

/** What the leader has decided for one topic. */
type Decided<T> = Result<
  {
    readonly outcome: T;
    readonly commands: readonly ControlCommand[];
    readonly topicsAdded?: number;
    readonly partitionsAdded?: number;
  },
  Refusal
>;

/** Upper bound of the bytes of a command, besides the name or the settings of its topic. */
const CONTROL_BYTES = 48;

/** The scopes of idempotency keys have no room for more ids. The last million are left to queues, which share the sequence. */
const TOPIC_ID_MAX = SCOPES_OF_IDS - 1_000_000;
const NO_ID = refuse(
  "limit_exceeded",
  `Cannot create more: a log has ids for ${TOPIC_ID_MAX} topics in its life, and has used them all`,
  { limit: "topic_ids", max: TOPIC_ID_MAX },
);

const invalid = (message: string) => fail(refuse("invalid_parameter", message));

/** What dry runs would have added. Each run adds to it, so that the next one meets the limits as if the earlier ones were real. */
interface Added {
  topics: number;
  partitions: number;
}

/** Decides the requests that create topics or change their partitions and settings. */
export class TopicChanges {
  readonly #replica: Replica;
  readonly #controls: Controls;
  readonly #shares: Shares;
  readonly #topics: SharedLimit;
  readonly #partitions: SharedLimit;
  /** The topics that unapplied entries create or widen, each with the added partitions as its weight. */
  readonly #unapplied: Pending<true>;
  /** The highest id that this node has given out in its term. */
  #topicIdMax = 0;

  constructor(replica: Replica, controls: Controls, limits: ControlLimits, shares: Shares) {
    this.#replica = replica;
    this.#controls = controls;
    this.#shares = shares;
    this.#unapplied = replica.leadership.pending();
    replica.leadership.onEnd(() => {
      this.#topicIdMax = 0;
    });
    const { state } = replica;
    const counts = countOwners(state, shares);
    // Until the cluster has this feature, the lower limits of older nodes hold.
    const earlierMax = (max: number): number =>
      state.featureLevel >= FEATURE.manyTopics ? Infinity : max;
    this.#topics = shares.limit({
      name: "topics",
      get max() {
        return Math.min(limits.topicsMax, earlierMax(EARLIER_TOPICS_MAX));
      },
      total: () => state.topicCount + this.#unapplied.size,
      parts: () => counts().topics.parts(),
    });
    this.#partitions = shares.limit({
      name: "partitions",
      get max() {
        return Math.min(limits.partitionsMax, earlierMax(EARLIER_PARTITIONS_MAX));
      },
      total: () => state.partitionCount + this.#unapplied.weight,
      parts: () => counts().partitions.parts(),
    });
  }

  /**
   * Creates topics. An existing topic gets more partitions if the request asks for more. Its other settings stay as they are,
   * and the outcome names those that differ from the request. @param isDryRun Only tells what would happen.
   */
  create(
    requests: readonly TopicRequest[],
    isDryRun = false,
    assumed: Added = { topics: 0, partitions: 0 },
  ): Outcomes<CreatedTopic> {
    const decide = (request: TopicRequest, topicId: number): Decided<CreatedTopic> => {
      const known = this.#replica.state.byName(request.name);
      const partitions =
        request.partitions ?? known?.partitions ?? request.defaults?.partitions ?? 0;
      if (!isName(request.name)) return invalid(`A topic name ${NAME_RULE}`);
      if (!Number.isInteger(partitions) || partitions < 1 || partitions > PARTITIONS_PER_TOPIC_MAX)
        return invalid(`partitions is an integer from 1 to ${PARTITIONS_PER_TOPIC_MAX}`);
      if (known !== undefined) return this.#existing(known, request);
      if (request.expects === "existing" || request.expects === "smaller")
        return fail(noSuchTopic(request.name));
      return topicId > TOPIC_ID_MAX ? fail(NO_ID) : this.#new(request, topicId, partitions);
    };
    return this.#submit(requests, isDryRun ? assumed : undefined, decide, requests.length === 1);
  }

  /** Changes settings of topics. The partitioner stays as it is. @param isDryRun Only tells what would happen. */
  configure(requests: readonly SettingsRequest[], isDryRun = false): Outcomes<undefined> {
    return this.#submit(
      requests,
      isDryRun ? { topics: 0, partitions: 0 } : undefined,
      ({ name, changesOf, replicas }) => {
        const topic = this.#replica.state.byName(name);
        if (topic === undefined) return fail(noSuchTopic(name));
        const changes = changesOf(topic);
        if (!changes.ok) return changes;
        const { partitioner } = topic.settings;
        const commands = this.#commandsFor(topic, partitioner, topic.rule, changes.value, replicas);
        if (!commands.ok) return commands;
        // A new expiry counts from now, or it would delete a quiet topic at once.
        const expireAfterMs = Number(changes.value.get(EXPIRY) ?? 0);
        const isRenewed = expireAfterMs > 0 && expireAfterMs !== topic.settings.expireAfterMs;
        const quiet = isRenewed ? [quietCommand(topic, this.#replica.time.now())] : [];
        return succeed({ outcome: undefined, commands: [...commands.value, ...quiet] });
      },
    );
  }

  /**
   * Decides the topics of a request when it has its turn, and logs their commands. A repeated name gets the outcome of its first
   * mention, because the state does not show that one's commands yet.
   * @param dryRun If set, nothing is logged, and what would be added is counted in it.
   * @param isOwnTopicOnly Whether the request concerns one topic alone. It need not wait for other such requests to be applied, so
   * what it adds is counted in `#unapplied` meanwhile.
   */
  #submit<Request extends { readonly name: string }, T>(
    requests: readonly Request[],
    dryRun: Added | undefined,
    decide: (request: Request, newTopicId: number) => Decided<T>,
    isOwnTopicOnly = false,
  ): Outcomes<T> {
    const name = requests[0]?.name;
    return this.#controls.submit(
      () => {
        const { state, gate } = this.#replica;
        const commands: ControlCommand[] = [];
        const added = { topics: 0, partitions: 0, ...dryRun, bytes: 0 };
        const topicIdMax = Math.max(state.topicIdMax, this.#topicIdMax);
        const take = (request: Request): Result<T, Refusal> => {
          const decided = decide(request, topicIdMax + added.topics + 1);
          if (!decided.ok) return decided;
          const { outcome, topicsAdded = 0, partitionsAdded = 0 } = decided.value;
          const owner = this.#shares.ownerOfName(request.name);
          if (topicsAdded > 0 && !this.#topics.fits(owner, added.topics + topicsAdded))
            return fail(this.#tooMany(this.#topics, owner));
          if (
            partitionsAdded > 0 &&
            !this.#partitions.fits(owner, added.partitions + partitionsAdded)
          )
            return fail(this.#tooMany(this.#partitions, owner));
          const bytes = decided.value.commands.reduce(
            (sum, one) => sum + bytesOf(one),
            added.bytes,
          );
          if (commands.length > 0 && gate.sizeRefusal(bytes) !== undefined)
            return fail(refuse("limit_exceeded", "The request changes too many topics at once"));
          commands.push(...decided.value.commands);
          added.topics += topicsAdded;
          added.partitions += partitionsAdded;
          added.bytes = bytes;
          return succeed(outcome);
        };
        const byName = new Map<string, Result<T, Refusal>>();
        const answer = succeed(
          requests.map((request) => {
            const outcome = byName.get(request.name) ?? take(request);
            byName.set(request.name, outcome);
            return outcome;
          }),
        );
        if (dryRun !== undefined) Object.assign(dryRun, added);
        if (dryRun !== undefined || commands.length === 0) return { answer };
        const logged = (index: number): void => {
          this.#topicIdMax = topicIdMax + added.topics;
          if (isOwnTopicOnly) this.#unapplied.set(`${name}`, true, index, added.partitions);
        };
        return { commands, logged, outcome: () => answer };
      },
      name,
      isOwnTopicOnly,
    );
  }

  #new(request: TopicRequest, topicId: number, partitions: number): Decided<CreatedTopic> {
    const { name, ttlMs = 0, maxBytes = 0, defaults } = request;
    const partitioner = request.partitioner ?? "murmur2";
    const mode = request.mode ?? defaults?.mode ?? "sealed";
    const blank = { id: topicId, name, mode, settings: NO_SETTINGS, rule: NO_RULE };
    const changes = request.settings ?? new Map();
    const rule = { ttlMs, maxBytes };
    const configured = this.#commandsFor(blank, partitioner, rule, changes, request.replicas);
    if (!configured.ok) return configured;
    const forbidden = this.#writerRefusal(request);
    if (forbidden !== undefined) return fail(forbidden);
    const createdMs = this.#replica.time.now();
    return succeed({
      outcome: { topicId, partitions, created: true, differs: [] },
      commands: [
        { kind: "topicCreated", topicId, partitions, mode: modeNumber(mode), createdMs, name },
        ...configured.value,
      ],
      topicsAdded: 1,
      partitionsAdded: partitions,
    });
  }

  /**
   * Why a write may not create its topic as it asks. An expiry exempts a topic from the retention for all topics, so it may need an
   * admin. And a cluster that cannot close topics yet refuses now, and not when the writer has sent all its records.
   */
  #writerRefusal({ name, settings, writer }: TopicRequest): Refusal | undefined {
    if (writer === undefined) return undefined;
    const { ttlMs, maxBytes } = this.#replica.state.ruleAt(undefined, undefined);
    if (!writer.isAdmin && settings?.has(EXPIRY) && (ttlMs > 0 || maxBytes > 0))
      return refuse(
        "forbidden",
        `The token lacks the right admin on ${name}, to give it an expiry, which exempts it from the retention for all topics`,
      );
    return endRefusal(
      this.#replica,
      { name, mode: "sealed" },
      "be created with close or partitions",
    );
  }

  #existing(topic: Topic, request: TopicRequest): Decided<CreatedTopic> {
    const { id: topicId, name, mode, createdMs } = topic;
    if (request.expects === "missing") return fail(refuse("topic_exists", `Topic ${name} exists`));
    const valid = changeSettings({}, topic.rule, request.settings ?? new Map());
    if (!valid.ok) return valid;
    const differences = differencesOf(topic, request);
    if (request.isStrict === true && differences.length > 0)
      return fail(topicExists(name, differences));
    const wanted = Math.max(topic.partitions, request.partitions ?? 0);
    const warning = wanted > topic.partitions ? this.#againstGrowth(topic, request) : undefined;
    // A plain create succeeds without the partitions, and warns. A request that expects the topic is about them, and fails.
    if (warning !== undefined && request.expects !== undefined) return invalid(warning);
    const partitions = warning === undefined ? wanted : topic.partitions;
    const differs = differences
      .filter(({ setting, asked }) => setting !== "partitions" || asked !== partitions)
      .map(({ setting }) => setting);
    const outcome = { topicId, partitions, created: false, differs, ...(warning && { warning }) };
    const partitionsAdded = partitions - topic.partitions;
    if (partitionsAdded === 0)
      return request.expects === "smaller"
        ? invalid(`Topic ${name} has ${partitions} partitions: their number can only grow`)
        : succeed({ outcome, commands: [] });
    const grown = { topicId, partitions, mode: modeNumber(mode), createdMs, name };
    return succeed({ outcome, commands: [{ kind: "topicCreated", ...grown }], partitionsAdded });
  }

  /** The commands that apply `changes` to a topic's settings and to `rule`, and set its partitioner. What stays the same gets none. */
  #commandsFor(
    topic: Pick<Topic, "id" | "name" | "mode" | "settings" | "rule">,
    partitioner: Partitioner,
    rule: RetentionRule,
    changes: SettingChanges,
    replicas?: number,
  ): Result<readonly ControlCommand[], Refusal> {
    const { id: topicId, settings } = topic;
    const { mayHaveHoles } = settings;
    const changed = changeSettings(settings.named, rule, changes);
    if (!changed.ok) return changed;
    const obstacle = isCompacting(changed.value.named) ? this.#againstCompaction(topic) : undefined;
    if (obstacle !== undefined) return invalid(`cleanup.policy cannot have compact: ${obstacle}`);
    const unfit =
      EXPIRY in changed.value.named ? endRefusal(this.#replica, topic, "expire") : undefined;
    if (unfit !== undefined) return fail(unfit);
    const commands: ControlCommand[] = [];
    const { ttlMs, maxBytes } = changed.value.rule;
    const partition = RETENTION_ALL_PARTITIONS;
    if (ttlMs !== topic.rule.ttlMs || maxBytes !== topic.rule.maxBytes)
      commands.push({ kind: "retentionSet", topicId, partition, ttlMs, maxBytes });
    const notes = {
      ...changeNotes(settings.notes, changed.value.rule, changes),
      ...(replicas !== undefined && { replicas: `${replicas}` }),
    };
    const text = settingsTextOf(partitioner, { ...changed.value.named, ...notes }, mayHaveHoles);
    const before = { ...settings.named, ...settings.notes };
    if (text === settingsTextOf(settings.partitioner, before, mayHaveHoles))
      return succeed(commands);
    return succeed([...commands, topicConfigured(topicId, text)]);
  }

  /** Why a topic cannot be compacted by key; undefined when it can. */
  #againstCompaction({ id, name, mode }: Pick<Topic, "id" | "name" | "mode">): string | undefined {
    const { packs, queues } = this.#replica.state;
    if (mode !== "sealed") return "the topic is kept in memory only";
    if (packs.seriesOf(id).length > 0) return "the topic has records in the bucket";
    for (const { topicId, group, settings } of queues.all()) {
      if (topicId === id) return `the topic has the work queue ${group}`;
      if (settings.deadLetter === name)
        return `the topic takes the dead letters of the work queue ${group}`;
    }
    return undefined;
  }

  /** Why a topic should get no more partitions; undefined when it may. They would move most keys away from their earlier records. */
  #againstGrowth(topic: Topic, { movesKeys }: TopicRequest): string | undefined {
    if (movesKeys === "always" || sumOf(topic.reservedOffset) === 0) return undefined;
    const ordered = [...this.#replica.state.queues.all(topic.id)].find(
      ({ settings }) => settings.isOrderedByKey,
    );
    const isCompacted = topic.settings.isCompacted && movesKeys === undefined;
    if (ordered === undefined && !isCompacted) return undefined;
    const harm = ordered
      ? `its work queue ${ordered.group} could run two jobs of one key at once`
      : "it is compacted, and would keep the old value of a key for ever";
    return `Topic ${topic.name} gets no more partitions: ${harm}. To add them anyway, use ayder topics set --force, or force=1 over HTTP`;
  }

  #tooMany(limit: SharedLimit, owner: Scope): Refusal {
    const topicsMax = this.#topics.table.max;
    const partitionsMax = this.#partitions.table.max;
    const { fields, sentence } = limit.refused(owner);
    return refuse(
      "limit_exceeded",
      `Cannot create more: the limits are ${topicsMax} topics and ${partitionsMax} partitions${sentence}`,
      { ...fields, limit: "topics", max: topicsMax, max_partitions: partitionsMax },
    );
  }
}

function bytesOf(command: ControlCommand): number {
  if (command.kind === "topicCreated") return CONTROL_BYTES + command.name.length;
  return command.kind === "keyedSet" ? CONTROL_BYTES + command.value.length : CONTROL_BYTES;
}

/** The outcome of a request that names one topic. */
export const onlyOutcome = <T>(outcomes: Awaited<Outcomes<T>>): Result<T, Refusal> =>
  outcomes.ok ? (outcomes.value[0] as Result<T, Refusal>) : outcomes;
