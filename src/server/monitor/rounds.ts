// Goes through topics, groups and queues in rounds, a few at each tick, and keeps their rates, their lag and their problems.
// A round visits the topics that have changed, and those of which the round before found something that time alone can change:
// a problem, or records that wait for a consumer. All other topics rest: their lag stays, and their rates fade.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import type { Later } from "../../base/lib/runtime/later.ts";
import type { Problem } from "../../base/model/vitals.ts";
import type {
  GroupFinding,
  QueueFinding,
  Stall,
  Survey,
  TopicFinding,
} from "../../engine/broker/mod.ts";
import type { Traffic } from "../serving/mod.ts";
import { ABANDONED_MS, Pace, STUCK_MS_MIN } from "./pace.ts";
import { counted, PROBLEMS_MAX, problem, shortened, worstFirst } from "./problems.ts";
import { deadLimitInWords, retainedInWords, threatsInWords } from "./queue-problems.ts";

const ROUND_MS_MIN = 1000;
/** The work of one tick, which takes about a millisecond, is done in parts. */
const PARTS_PER_TICK = 5;
const COST_PER_PART = 400;
/** The time constant of the moving averages of rates. */
const RATE_MS = 3000;
const RATE_MIN = 0.05;
/** Progress is followed for so many groups (about 400 bytes each), of those that were used within so many hours. */
const GROUPS_MAX = 10_000;
const IDLE_HOURS_MAX = 24;
/** An open transaction is a problem once it is older than the default timeout of Kafka's producers. */
const TRANSACTION_MS_MAX = 60_000;

const TROUBLES = {
  dead_letter_topic_missing: "its dead-letter topic is missing",
  dead_letter_refused: "its dead-letter topic refuses letters",
  disk_full: "the disk is full",
  records_damaged: "its records are damaged",
  bucket_unavailable: "the bucket with its records cannot be read",
  too_many_messages: "it holds too many unsettled jobs, or the memory is full",
} as const;

/** A topic's records per second. Writes are those of the cluster, unless `isRocket`; reads are those of this node. */
export interface TopicRates {
  readonly id: number;
  readonly topic: string;
  readonly isRocket: boolean;
  bytes: number;
  writes: number;
  reads: number;
  /** The counters at the last check. */
  written: number;
  read: number;
  atMs: number;
}

/** What the rounds remember of a topic. Each `round` is that of the last check. */
interface Known extends TopicRates {
  round: number;
  /** The lag of its groups that have committed. */
  lag: number;
  groups?: Map<string, { pace: Pace; hasLag: boolean; round: number }>;
  queues?: Map<string, { pace: Pace; lost: Rise; dropped: Rise; round: number }>;
}

/** Tells by how much a counter has risen, until it has stood still for an hour. */
class Rise {
  #from: number;
  #count: number;
  #atMs = 0;

  constructor(count: number) {
    this.#from = count;
    this.#count = count;
  }

  to(count: number, nowMs: number): number {
    if (count !== this.#count) this.#atMs = nowMs;
    this.#count = count;
    if (count < this.#from || nowMs - this.#atMs >= ABANDONED_MS) this.#from = count;
    return count - this.#from;
  }
}

/** The results of a round. */
interface Totals {
  writes: number;
  reads: number;
  lag: number;
  readyJobs: number;
  problems: Problem[];
  /** The topics that have a rate. */
  readonly busy: Known[];
}

const newTotals = (): Totals => ({
  writes: 0,
  reads: 0,
  lag: 0,
  readyJobs: 0,
  problems: [],
  busy: [],
});

/** The rounds over one broker's state. */
export class Rounds {
  readonly topics = new Map<number, Known>();
  /** The results of the last complete round. */
  totals = newTotals();
  #next = newTotals();
  readonly #survey: Survey;
  readonly #traffic: Traffic;
  /** The sums over `topics`: the groups that are followed, and the lag. */
  #groupCount = 0;
  #lag = 0;
  #steps: Iterator<number> | undefined;
  #round = 0;
  #beganMs = -Infinity;
  /** When the round before this one began. A topic that it left out had not changed until then. */
  #restedMs = -Infinity;
  #nowMs = 0;
  /** A clock that stands still while consumers cannot commit for lack of a leader. */
  #servedMs = 0;

  constructor(survey: Survey, traffic: Traffic) {
    this.#survey = survey;
    this.#traffic = traffic;
  }

  /** Does a bounded step. Calls `onRound` if that completes a round. */
  tick(nowMs: number, hasLeader: boolean, later: Later, onRound: () => void): void {
    if (hasLeader) this.#servedMs += Math.min(nowMs - this.#nowMs, ROUND_MS_MIN);
    this.#nowMs = nowMs;
    if (this.#steps === undefined && nowMs - this.#beganMs < ROUND_MS_MIN) return;
    this.#steps ??= this.#walk();
    for (let part = 0; part < PARTS_PER_TICK; part++) later(() => this.#goOn(onRound));
  }

  #goOn(onRound: () => void): void {
    for (let cost = 0; this.#steps !== undefined && cost < COST_PER_PART; ) {
      const step = this.#steps.next();
      if (step.done === true) {
        this.#steps = undefined;
        onRound();
      } else cost += step.value;
    }
  }

  /** One round. Yields the cost of each step. */
  *#walk(): Generator<number, void> {
    [this.#restedMs, this.#beganMs] = [this.#beganMs, this.#nowMs];
    this.#round += 1;
    const visited: Known[] = [];
    for (const finding of this.#survey.findings(() => this.topics.keys())) {
      if (finding.kind === "topic") visited.push(this.#topic(finding));
      else if (finding.kind === "deleted") this.#forget(finding.topicId);
      else if (finding.kind === "members") this.#members(finding.topicId, finding.name);
      else this.#reader(finding);
      if (this.#next.problems.length >= 2 * PROBLEMS_MAX) this.#cutProblems();
      yield finding.cost;
    }
    for (const { groups, queues } of visited)
      for (const table of [groups, queues])
        for (const [name, { round }] of table ?? []) {
          if (round !== this.#round && table?.delete(name) && table === groups)
            this.#groupCount -= 1;
          yield 0.25;
        }
    for (const known of this.totals.busy) {
      if (known.round === this.#round || !this.topics.has(known.id)) continue;
      this.#advance(known, known.written, known.read);
      yield 0.1;
    }
    this.#cutProblems();
    this.#next.lag += this.#lag;
    this.totals = this.#next;
    this.#next = newTotals();
  }

  #reader(finding: GroupFinding | QueueFinding): void {
    const known = this.topics.get(finding.topicId);
    // A group may read a topic that was created during this round.
    if (known === undefined) return;
    if (finding.kind === "group") this.#group(finding, known);
    else this.#queue(finding, known);
  }

  /** Members change the verdict on a group with lag, and the topic does not tell when they join. */
  #members(topicId: number, name: string): void {
    if (this.topics.get(topicId)?.groups?.get(name)?.hasLag === true) this.#again(topicId);
  }

  #forget(topicId: number): void {
    const known = this.topics.get(topicId);
    this.topics.delete(topicId);
    this.#lag -= known?.lag ?? 0;
    this.#groupCount -= known?.groups?.size ?? 0;
  }

  /** The next survey of topics includes this one, even if it does not change. */
  #again(topicId: number): void {
    this.#survey.agenda.wake(topicId);
  }

  #cutProblems(): void {
    this.#next.problems = worstFirst(this.#next.problems).slice(0, PROBLEMS_MAX);
  }

  #topic({ topicId, topic, bytes, written: logged, heldBy, refused }: TopicFinding): Known {
    if (refused !== undefined) {
      const { code, message: cause = code } = refused.refusal;
      const message = `Schedule ${shortened(refused.name)} of ${topic} is due and cannot fire. ${cause}.`;
      this.#next.problems.push(problem("schedule_refused", { topic }, message));
    }
    if (heldBy !== undefined && heldBy.ageMs > TRANSACTION_MS_MAX) {
      const age = counted(Math.floor(heldBy.ageMs / 60_000), "minute");
      const message = `Transaction ${shortened(heldBy.id)} has been open for ${age}, and holds back the readers of ${topic}.`;
      this.#next.problems.push(problem("transaction_open", { topic }, message));
    }
    const { recordsIn, recordsOut: read } = this.#traffic.seen(topicId);
    const written = logged ?? recordsIn;
    let rates = this.topics.get(topicId);
    if (rates === undefined) {
      // A topic that the last round has not seen is new, so all its records are recent.
      const from = this.#round === 1 ? { written, read } : { written: 0, read: 0 };
      const [isRocket, atMs] = [logged === undefined, this.#nowMs - ROUND_MS_MIN];
      const figures = { bytes, writes: 0, reads: 0, lag: 0, atMs, round: 0 };
      rates = { id: topicId, topic, isRocket, ...figures, ...from };
      this.topics.set(topicId, rates);
    } else if (rates.atMs < this.#restedMs) rates.atMs = this.#restedMs;
    this.#advance(rates, written, read);
    rates.bytes = bytes;
    rates.round = this.#round;
    this.#lag -= rates.lag;
    rates.lag = 0;
    if (heldBy !== undefined || refused !== undefined) this.#again(topicId);
    return rates;
  }

  /** Moves a topic's rates to the present, at which its counters have these values. */
  #advance(rates: Known, written: number, read: number): void {
    const elapsedMs = this.#nowMs - rates.atMs;
    rates.writes = averaged(rates.writes, written - rates.written, elapsedMs);
    rates.reads = averaged(rates.reads, read - rates.read, elapsedMs);
    rates.written = written;
    rates.read = read;
    rates.atMs = this.#nowMs;
    this.#next.writes += rates.writes;
    this.#next.reads += rates.reads;
    if (rates.writes + rates.reads > 0) this.#next.busy.push(rates);
  }

  #group(group: GroupFinding, ofTopic: Known): void {
    const { topicId, topic, name, lag, ownLag, idleHours, readMs } = group;
    // Every round finds the groups that have never committed, whether it visits their topics or not.
    if (readMs !== undefined) this.#next.lag += lag;
    else {
      ofTopic.lag += lag;
      this.#lag += lag;
    }
    // The log tells neither the offsets of a rocket topic, nor when a group without commits has left.
    if (ofTopic.isRocket || readMs !== undefined) this.#again(topicId);
    if (idleHours > IDLE_HOURS_MAX) return;
    const known = ofTopic.groups?.get(name);
    if (known === undefined && this.#groupCount >= GROUPS_MAX) {
      // It gets the next place that becomes free.
      if (lag > 0) this.#again(topicId);
      return;
    }
    if (known === undefined) this.#groupCount += 1;
    const { pace } = known ?? { pace: new Pace(idleHours > 1) };
    ofTopic.groups ??= new Map();
    ofTopic.groups.set(name, { pace, hasLag: lag > 0, round: this.#round });
    const { groupMembers } = this.#survey.broker;
    const hasMembers = (): boolean =>
      readMs !== undefined || groupMembers.count(topicId, name).members > 0;
    const verdict = this.#judge(pace, group, ownLag, hasMembers);
    if (ownLag > 0 && !pace.isAbandoned) this.#again(topicId);
    // Somebody who only looks at a topic under a new name is no consumer.
    if (verdict === undefined || (readMs ?? Infinity) < STUCK_MS_MIN) return;
    const what = {
      stopped: "has stopped",
      stuck:
        readMs === undefined
          ? "has members, but commits nothing"
          : "reads, but has never committed",
      growing: "falls further behind",
    }[verdict];
    const message = `Group ${shortened(name)} ${what}: ${counted(lag, "record waits", "records wait")} in ${topic}.`;
    const code = verdict === "growing" ? "lag_growing" : "consumer_stopped";
    this.#next.problems.push(problem(code, { topic, group: name }, message));
  }

  #queue(queue: QueueFinding, ofTopic: Known): void {
    const { topicId, topic, name, letters, status, free, stall } = queue;
    const from = this.#round === 1 ? queue : { lost: 0, dropped: 0 };
    const known = ofTopic.queues?.get(name) ?? {
      pace: new Pace(false),
      lost: new Rise(from.lost),
      dropped: new Rise(from.dropped),
      round: 0,
    };
    known.round = this.#round;
    ofTopic.queues ??= new Map();
    ofTopic.queues.set(name, known);
    if (!queue.isEmpty) this.#again(topicId);
    const say = (code: Parameters<typeof problem>[0], what: string): void => {
      const message = `Queue ${shortened(name)} of ${topic} ${what}.`;
      this.#next.problems.push(problem(code, { topic, queue: name }, message));
      this.#again(topicId);
    };
    const lost = known.lost.to(queue.lost, this.#nowMs);
    const dropped = known.dropped.to(queue.dropped, this.#nowMs);
    const [deadLimit, retained] = [deadLimitInWords(queue), retainedInWords(queue, this.#survey)];
    const threats = threatsInWords(queue);
    if (threats !== undefined) say("jobs_at_risk", threats);
    if (deadLimit !== undefined) say("dead_jobs_near_limit", deadLimit);
    if (retained !== undefined) say("retention_blocked", retained);
    if (letters > 0) say("dead_letters", `has ${counted(letters, "dead job")}`);
    if (lost > 0)
      say("jobs_lost", `has lost ${counted(lost, "job")}, deleted before they were done`);
    const cause = queue.hasDeadLetterTopic
      ? "they died before it had a dead-letter topic"
      : "it has no dead-letter topic";
    if (dropped > 0) say("jobs_dropped", `has dropped ${counted(dropped, "job")}: ${cause}`);
    if (status === undefined) return;
    const { ready, leased, waitingWorkers, trouble } = status;
    this.#next.readyJobs += ready;
    const verdict = this.#judge(known.pace, queue, free, () => leased + waitingWorkers > 0);
    const waiting = counted(free, "job waits", "jobs wait");
    if (trouble !== undefined) say("queue_blocked", `is blocked: ${TROUBLES[trouble]}`);
    else if (stall !== undefined && stall.ms >= STUCK_MS_MIN)
      say("queue_stuck", `is stuck: ${stallInWords(stall)}`);
    else if (verdict === "stopped") say("consumer_stopped", `has no worker: ${waiting}`);
    else if (verdict === "growing") say("lag_growing", `falls further behind: ${waiting}`);
  }

  #judge(
    pace: Pace,
    { topicId, position }: GroupFinding | QueueFinding,
    lag: number,
    hasMembers: () => boolean,
  ): ReturnType<Pace["judge"]> {
    const writesPerSecond = this.topics.get(topicId)?.writes ?? 0;
    return pace.judge({ nowMs: this.#servedMs, position, lag, writesPerSecond, hasMembers });
  }
}

function stallInWords({ cause, ms, job }: Stall): string {
  const time = counted(Math.floor(ms / 60_000), "minute");
  const key = job?.key === undefined ? "" : `key ${JSON.stringify(decodeText(job.key))}, `;
  const name = job
    ? `job ${job.partition}:${job.offset} (${key}${counted(job.attempts, "attempt")})`
    : "a ready job";
  return {
    kept: `a worker has kept ${name} for ${time}`,
    failing: `${name} has been failing for ${time}`,
    untaken: `no worker has taken ${name} for ${time}`,
  }[cause];
}

/** Moves a rate per second towards `count` records in `elapsedMs`. */
function averaged(rate: number, count: number, elapsedMs: number): number {
  if (elapsedMs <= 0) return rate;
  const next = rate + ((1000 * count) / elapsedMs - rate) * (1 - Math.exp(-elapsedMs / RATE_MS));
  return next < RATE_MIN ? 0 : next;
}
