// Creates work queues and changes their settings, on the leader.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { FEATURE } from "../../../base/model/features.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { FIRST_POSITION, type QueueSettings } from "../../../base/model/queue.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Replica } from "../../replica/mod.ts";
import {
  compactedTopic,
  noSuchTopic,
  type Queue,
  type Topic,
  topicClosed,
  wrongMode,
} from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { GroupMembers } from "../groups/group-members.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import {
  defaultLettersOf,
  defaultLettersRefusal,
  lettersRefusal,
  type MayUse,
  sparing,
} from "./dead-letter-topic.ts";
import { hasWaitingLetters } from "./letter-owners.ts";

/** A request to make a consumer group a work queue, or to change the queue's settings. */
export interface QueueRequest {
  readonly topic: string;
  readonly group: string;
  /** Settings of the work queue. Omitted settings keep their current values, or get the defaults in a new queue. */
  readonly settings: Partial<QueueSettings>;
  /** Whether a new work queue starts at the topic's oldest record, or delivers only future records. */
  readonly from: "earliest" | "latest";
  /** What a new queue has in place of omitted settings. */
  readonly defaults?: Partial<QueueSettings>;
  /** Undefined: the client has all rights. */
  readonly may?: MayUse;
}

/** The settings with which a queue loses no job, whatever the retention of its topic. */
export const safeSettingsOf = (topic: string): Partial<QueueSettings> => ({
  isRetaining: true,
  deadLetter: defaultLettersOf(topic),
});

/** What a request says about losing jobs. The monitor warns only of losses that nobody has chosen. */
const chosenLossesOf = (asked: Partial<QueueSettings>): Partial<QueueSettings> => ({
  ...("isRetaining" in asked && { mayLoseUnfinished: !asked.isRetaining || undefined }),
  ...("deadLetter" in asked && { mayLoseDead: asked.deadLetter === "" || undefined }),
});

const ALL_RIGHTS: MayUse = () => true;

const USUAL: QueueSettings = {
  leaseMs: 30_000,
  attemptsMax: 5,
  backoffMs: [1000, 10_000, 60_000],
  isOrderedByKey: false,
  deadLetter: "",
};

interface Dependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly members: GroupMembers;
  readonly shares: Shares;
}

/** Decides on the settings of work queues. */
export class QueueSetup {
  readonly #replica: Replica;
  readonly #controls: Dependencies["controls"];
  readonly #members: GroupMembers;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;

  constructor({ replica, controls, members, shares }: Dependencies, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#controls = controls;
    this.#members = members;
    this.#shares = shares;
    const { state } = replica;
    this.#limit = shares.limit({
      name: "queues",
      max: tuning.queuesMax,
      total: () => state.queues.size,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () => Array.from(state.queues.all(), ({ topicId }) => [state.byId(topicId)?.name, 1]),
      ),
    });
  }

  /** The settings that a request would leave. */
  plan({
    topic: name,
    group,
    settings: asked,
    defaults,
    may = ALL_RIGHTS,
  }: QueueRequest): Result<
    { readonly topic: Topic; readonly known: Queue | undefined; readonly settings: QueueSettings },
    Refusal
  > {
    const { state } = this.#replica;
    const topic = state.byName(name);
    if (topic === undefined || topic.isBeingDeleted) return fail(noSuchTopic(name));
    const known = state.queues.byName(topic.id, group);
    const chosen = state.featureLevel >= FEATURE.lossyQueues && chosenLossesOf(asked);
    const before = known?.settings ?? { ...USUAL, ...defaults };
    const settings: QueueSettings = { ...before, ...asked, ...chosen };
    if (settings.isCoalescing && !settings.isOrderedByKey)
      return fail(invalidParameter("coalesce", true, 'needs "order":"key"'));
    const isDefault = !known && asked.deadLetter === undefined && settings.deadLetter !== "";
    const refusal =
      this.#refusalOf(topic, group, known, settings) ??
      (asked.deadLetter ? lettersRefusal(state, topic, asked.deadLetter, may) : undefined) ??
      (isDefault ? defaultLettersRefusal(state, topic, settings.deadLetter, may) : undefined);
    return refusal === undefined ? succeed({ topic, known, settings }) : fail(refusal);
  }

  set(
    request: QueueRequest,
  ): Promise<Result<{ readonly isNew: boolean; readonly settings: QueueSettings }, Refusal>> {
    const { state } = this.#replica;
    const { topic: topicName, group, from, may = ALL_RIGHTS } = request;
    return this.#controls.submit(() => {
      const planned = this.plan(request);
      if (!planned.ok) return { answer: planned };
      const { topic, known } = planned.value;
      const isRereading = known === undefined && from === "earliest";
      const settings = isRereading
        ? this.#rereading(planned.value.settings)
        : planned.value.settings;
      const queueId = known?.id ?? state.topicIdMax + 1;
      const set = { kind: "queueSet", queueId, topicId: topic.id, group, settings } as const;
      // Records that were deleted before a queue existed are not among its lost jobs.
      const firsts = from === "latest" ? topic.nextOffset : topic.startOffset;
      const positions = Array.from(known === undefined ? firsts : [], (nextOffset, partition) => ({
        kind: "queueAdvanced" as const,
        queueId,
        partition,
        ...FIRST_POSITION,
        nextOffset,
      })).filter(({ nextOffset }) => nextOffset > 0);
      // Only once, so that an operator can subject the topic to the general rule again.
      const { deadLetter } = settings;
      const isSparing = deadLetter !== known?.settings.deadLetter && may("full", deadLetter);
      return {
        commands: [...(isSparing ? sparing(state.byName(deadLetter)) : []), set, ...positions],
        logged: (index) => {
          for (const used of [topic, state.byName(deadLetter)]) if (used) used.claimedIndex = index;
        },
        outcome: () => succeed({ isNew: known === undefined, settings }),
      };
    }, topicName);
  }

  /** The settings of a new queue that begins at the earliest record, and so may read the dead jobs of an earlier one. */
  #rereading(settings: QueueSettings): QueueSettings {
    const { state } = this.#replica;
    const letters = state.byName(settings.deadLetter);
    const hasLetters = letters !== undefined && hasWaitingLetters(state, letters);
    return hasLetters && state.featureLevel >= FEATURE.rereadingQueues
      ? { ...settings, rereadsLetters: true }
      : settings;
  }

  /** Returns a refusal if a topic cannot have a work queue with the given settings; otherwise undefined. */
  #refusalOf(
    topic: Topic,
    group: string,
    known: Queue | undefined,
    settings: QueueSettings,
  ): Refusal | undefined {
    const { state } = this.#replica;
    if (topic.mode !== "sealed")
      return refuse(
        "invalid_parameter",
        `Topic ${topic.name} is kept in memory only: it cannot have a work queue`,
      );
    // A redrive writes jobs again.
    if (topic.refusesRecords) return topicClosed(topic.name);
    if (topic.settings.mayHaveHoles) return compactedTopic(topic.name, "have a work queue");
    if (known !== undefined)
      return known.settings.isOrderedByKey === settings.isOrderedByKey
        ? undefined
        : refuse("invalid_parameter", `The order of queue ${group} cannot be changed`);
    const name = encodeText(group);
    for (let partition = 0; partition < topic.partitions; partition++)
      if (state.groups.get(topic.id, partition, name) >= 0)
        return wrongMode(group, "a consumer group, not a work queue");
    if (this.#members.refusal(topic.id, group, []) !== undefined)
      return wrongMode(group, "a consumer group, not a work queue");
    const owner = this.#shares.ownerOfName(topic.name);
    if (this.#limit.fits(owner)) return undefined;
    const { fields, sentence } = this.#limit.refused(owner);
    const message = `Cannot create another work queue: the limit is ${fields.max}${sentence}`;
    return refuse("limit_exceeded", message, fields);
  }
}
