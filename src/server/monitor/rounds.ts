// Goes through all topics, groups and queues in rounds, a few at each tick, and keeps their rates, their lag and their problems.

import { decodeText } from "../../base/lib/bytes.ts";
import type { Problem } from "../../base/model/vitals.ts";
import type {
  Finding,
  GroupFinding,
  QueueFinding,
  Stall,
  Survey,
  TopicFinding,
} from "../../engine/broker/mod.ts";
import type { Traffic } from "../serving/mod.ts";
import { ABANDONED_MS, Pace, STUCK_MS_MIN } from "./pace.ts";
import { counted, PROBLEMS_MAX, problem, worstFirst } from "./problems.ts";

const ROUND_MS_MIN = 1000;
/** The work of one tick, which takes about a millisecond. */
const LOOKS_PER_TICK = 2000;
/** The time constant of the moving averages of rates. */
const RATE_MS = 3000;
const RATE_MIN = 0.05;
/** Progress is followed for so many groups (about 400 bytes each), of those that were used within so many hours. */
const GROUPS_MAX = 10_000;
const IDLE_HOURS_MAX = 24;
const NAME_CHARS_MAX = 100;
/** An open transaction is a problem once it is older than the default timeout of Kafka's producers. */
const TRANSACTION_MS_MAX = 60_000;

const TROUBLES = {
  dead_letter_topic_missing: "its dead-letter topic is missing",
  dead_letter_refused: "its dead-letter topic refuses letters",
  disk_full: "the disk is full",
  records_damaged: "its records are damaged",
  bucket_unavailable: "the bucket with its records cannot be read",
  too_many_messages: "it holds too many unsettled jobs",
} as const;

/** A topic's records per second. Writes are those of the cluster, unless `isRocket`; reads are those of this node. */
export interface TopicRates {
  readonly topic: string;
  readonly isRocket: boolean;
  bytes: number;
  writes: number;
  reads: number;
  /** The counters at the last look. */
  written: number;
  read: number;
  atMs: number;
  round: number;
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

const newTotals = () => ({ writes: 0, reads: 0, lag: 0, readyJobs: 0, problems: [] as Problem[] });

/** The rounds over one broker's state. */
export class Rounds {
  readonly topics = new Map<number, TopicRates>();
  /** The results of the last complete round. */
  totals = newTotals();
  #next = newTotals();
  readonly #survey: Survey;
  readonly #traffic: Traffic;
  readonly #groups = new Map<string, { pace: Pace; round: number }>();
  readonly #queues = new Map<string, { pace: Pace; lost: Rise; dropped: Rise; round: number }>();
  #steps: Iterator<number> | undefined;
  #round = 0;
  #beganMs = -Infinity;
  #nowMs = 0;
  /** A clock that stands still while consumers cannot commit for lack of a leader. */
  #servedMs = 0;

  constructor(survey: Survey, traffic: Traffic) {
    this.#survey = survey;
    this.#traffic = traffic;
  }

  /** Does a bounded step. Returns whether it has completed a round. */
  tick(nowMs: number, hasLeader: boolean): boolean {
    if (hasLeader) this.#servedMs += Math.min(nowMs - this.#nowMs, ROUND_MS_MIN);
    this.#nowMs = nowMs;
    if (this.#steps === undefined && nowMs - this.#beganMs < ROUND_MS_MIN) return false;
    this.#steps ??= this.#walk();
    for (let looks = 0; looks < LOOKS_PER_TICK; ) {
      const step = this.#steps.next();
      if (step.done === true) {
        this.#steps = undefined;
        return true;
      }
      looks += step.value;
    }
    return false;
  }

  /** One round. Yields the cost of each step. */
  *#walk(): Generator<number, void> {
    this.#beganMs = this.#nowMs;
    this.#round += 1;
    for (const finding of this.#survey.findings()) {
      this.#take(finding);
      yield finding.looks;
    }
    const tables: Map<unknown, { round: number }>[] = [this.topics, this.#groups, this.#queues];
    for (const table of tables)
      for (const [key, { round }] of table) {
        if (round !== this.#round) table.delete(key);
        yield 0.25;
      }
    this.#cutProblems();
    this.totals = this.#next;
    this.#next = newTotals();
  }

  #take(finding: Finding): void {
    if (finding.kind === "topic") this.#topic(finding);
    else if (finding.kind === "group") this.#group(finding);
    else if (finding.kind === "queue") this.#queue(finding);
    if (this.#next.problems.length >= 2 * PROBLEMS_MAX) this.#cutProblems();
  }

  #cutProblems(): void {
    this.#next.problems = worstFirst(this.#next.problems).slice(0, PROBLEMS_MAX);
  }

  #topic({ topicId, topic, bytes, written: logged, heldBy, refused }: TopicFinding): void {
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
    const { recordsIn, recordsOut: read } = this.#traffic.of(topicId);
    const written = logged ?? recordsIn;
    let rates = this.topics.get(topicId);
    if (rates === undefined) {
      // A topic that the last round has not seen is new, so all its records are recent.
      const from = this.#round === 1 ? { written, read } : { written: 0, read: 0 };
      const [isRocket, atMs] = [logged === undefined, this.#nowMs - ROUND_MS_MIN];
      rates = { topic, isRocket, bytes, writes: 0, reads: 0, ...from, atMs, round: 0 };
      this.topics.set(topicId, rates);
    }
    const elapsedMs = this.#nowMs - rates.atMs;
    rates.writes = averaged(rates.writes, written - rates.written, elapsedMs);
    rates.reads = averaged(rates.reads, read - rates.read, elapsedMs);
    rates.bytes = bytes;
    rates.written = written;
    rates.read = read;
    rates.atMs = this.#nowMs;
    rates.round = this.#round;
    this.#next.writes += rates.writes;
    this.#next.reads += rates.reads;
  }

  #group(group: GroupFinding): void {
    const { topicId, topic, name, lag, ownLag, idleHours, readMs } = group;
    this.#next.lag += lag;
    if (idleHours > IDLE_HOURS_MAX) return;
    const key = `${topicId} ${name}`;
    const known = this.#groups.get(key);
    if (known === undefined && this.#groups.size >= GROUPS_MAX) return;
    const { pace } = known ?? { pace: new Pace(idleHours > 1) };
    this.#groups.set(key, { pace, round: this.#round });
    const { groupMembers } = this.#survey.broker;
    const hasMembers = (): boolean =>
      readMs !== undefined || groupMembers.count(topicId, name).members > 0;
    const verdict = this.#judge(pace, group, ownLag, hasMembers);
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

  #queue(queue: QueueFinding): void {
    const { topicId, topic, name, letters, status, free, stall } = queue;
    const key = `${topicId} ${name}`;
    const from = this.#round === 1 ? queue : { lost: 0, dropped: 0 };
    const known = this.#queues.get(key) ?? {
      pace: new Pace(false),
      lost: new Rise(from.lost),
      dropped: new Rise(from.dropped),
      round: 0,
    };
    known.round = this.#round;
    this.#queues.set(key, known);
    const say = (code: Parameters<typeof problem>[0], what: string): void => {
      const message = `Queue ${shortened(name)} of ${topic} ${what}.`;
      this.#next.problems.push(problem(code, { topic, queue: name }, message));
    };
    const lost = known.lost.to(queue.lost, this.#nowMs);
    const dropped = known.dropped.to(queue.dropped, this.#nowMs);
    if (letters > 0) say("dead_letters", `has ${counted(letters, "dead job")}`);
    if (lost > 0)
      say("jobs_lost", `has lost ${counted(lost, "job")}, deleted before they were done`);
    if (dropped > 0)
      say("jobs_dropped", `has dropped ${counted(dropped, "job")}: it has no dead-letter topic`);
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

const shortened = (name: string): string =>
  name.length > NAME_CHARS_MAX ? `${name.slice(0, NAME_CHARS_MAX).toWellFormed()}…` : name;
