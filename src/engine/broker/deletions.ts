// An operator's deletions of records: a whole topic, the start of a partition, and one retention pass with given limits.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Replica } from "../replica/mod.ts";
import {
  NO_RULE,
  noSuchPartition,
  type RetentionRule,
  type Topic,
  UNLIMITED,
} from "../topics/mod.ts";
import type { Controls } from "./controls.ts";
import type { RetentionPass } from "./retention-pass.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly controls: Controls;
  readonly rocket: RocketTopics;
  readonly retentionPass: RetentionPass;
}

/** Deletes records on request, in topics of either mode. */
export class Deletions {
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Deletes a topic. */
  deleteTopic(wanted: Pick<Topic, "id" | "name">): ReturnType<Controls["deleteTopic"]> {
    const { replica, controls, rocket } = this.#deps;
    const topic = replica.state.byId(wanted.id);
    if (topic?.mode !== "rocket") return controls.deleteTopic(wanted);
    // The records of a rocket topic are not in the log, so they are counted first.
    const deletedRecords = rocket.recordsOf(topic);
    return controls
      .deleteTopic(wanted)
      .then((deleted) => (deleted.ok ? succeed({ deletedRecords }) : deleted));
  }

  /** Deletes the records of a partition below an offset. */
  deleteBefore(
    request: Parameters<Controls["deleteBefore"]>[0],
  ): ReturnType<Controls["deleteBefore"]> {
    const { replica, controls, rocket } = this.#deps;
    const topic = replica.state.byName(request.topic);
    if (topic?.mode !== "rocket") return controls.deleteBefore(request);
    const { partition, beforeOffset } = request;
    const gate = replica.gate.refusal;
    if (gate !== undefined) return Promise.resolve(fail(gate));
    if (partition >= topic.partitions)
      return Promise.resolve(fail(noSuchPartition(topic, partition)));
    return Promise.resolve(succeed(rocket.deleteBefore(topic, partition, beforeOffset)));
  }

  /** Runs one retention pass over all topics with the given age and size limits; 0 means no limit. Exempt dead-letter topics stay exempt. */
  collect({
    maxAgeMs: ttlMs,
    maxBytes,
  }: {
    readonly maxAgeMs: number;
    readonly maxBytes: number;
  }): Promise<Result<{ readonly sealedBytesAfter: number }, Refusal>> {
    const { replica, retentionPass } = this.#deps;
    const gate = replica.gate.refusal;
    if (gate !== undefined) return Promise.resolve(fail(gate));
    const deadLetterTopics = new Set(
      Array.from(replica.state.queues.all(), (one) => one.settings.deadLetter),
    );
    const limitsOf = ({ name, rule, settings }: Topic): RetentionRule => {
      if (settings.isKept) return NO_RULE;
      const unlessSpared = (own: number, limit: number): number =>
        own === UNLIMITED && deadLetterTopics.has(name) ? 0 : limit;
      return {
        ttlMs: unlessSpared(rule.ttlMs, ttlMs),
        maxBytes: unlessSpared(rule.maxBytes, maxBytes),
      };
    };
    return retentionPass
      .run(limitsOf)
      .then((ran) => (ran.ok ? succeed({ sealedBytesAfter: replica.log.segmentBytes }) : ran));
  }
}
