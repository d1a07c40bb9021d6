// The repair of a single node's data directory. Lost records become holes, and a command that
// cannot be read ends the log. The files are the business of `log/repair/`; this decides which
// commands tell the state about the loss (docs/design/decisions.md).
//
// `planRepair` changes nothing, so its report can be shown first. It takes these steps:
//
// 1. `Survey` rebuilds the state as far as its commands can be read. If acknowledged entries may
//    follow, the log is cut there.
// 2. `Holes` finds the records of that state that no file has intact.
// 3. `Changes` collects the commands to append. A hole becomes an aborted range, and queues count
//    its jobs as lost.
// 4. After a cut, the log also gets a new id, which fences Kafka's producers. Every partition skips
//    offsets that clients may have seen, and retention is turned off, since its rules may be stale.
//
// `apply` has `Rebuild` write the files, and then checks that the node can start. The manifest
// stores the report of a repair that has begun, so an interrupted one is finished and not planned
// anew.

import { ByteWriter, decodeText, viewOf } from "../../base/lib/codecs/bytes.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { cancelMarkRemoved } from "../../base/model/cancel-mark.ts";
import { putChunk } from "../../base/model/chunk-codec.ts";
import {
  CHUNK_COMMAND_BYTES,
  COMMAND,
  CommandCursor,
  type ControlCommand,
  encodeCommand,
} from "../../base/model/command-codec.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  NO_KEY,
  topicConfigured,
} from "../../base/model/keyed-commands.ts";
import { OLD_LEVEL } from "../../base/model/legacy.ts";
import { putMessageSettled, SETTLED } from "../../base/model/queue-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../base/model/record.ts";
import { bytesLost, logMarked } from "../../base/model/repair-commands.ts";
import {
  ABORTED_LATE,
  NO_LOG_TAG,
  rangeSet,
  transactionSet,
} from "../../base/model/transaction-commands.ts";
import { isKvCommand } from "../kv/mod.ts";
import {
  BehindCut,
  type EntryPart,
  type Files,
  finishRepair,
  type Hole,
  Holes,
  holeChunks,
  type KeyChange,
  PlainFiles,
  partitionKey,
  Rebuild,
  readMetadata,
  type SalvagedRecords,
  Survey,
  startProblems,
  type Wanted,
  withDamage,
} from "../log/mod.ts";
import { modeNumber, type Topic, TopicsState } from "../topics/mod.ts";
import {
  type LastIntact,
  type LostRecords,
  lossesOf,
  type Span,
  without,
} from "./repair-losses.ts";
import {
  governedTopics,
  groupsRenewed,
  type RetentionStep,
  retentionOff,
  retentionSteps,
} from "./repair-retention.ts";
import { type DroppedChange, LaterSettings } from "./repair-settings.ts";

/** A deletion behind the cut: of a whole topic, or of a partition's records below an offset. */
interface Deletion {
  readonly topic: string;
  readonly partition?: number;
  readonly beforeOffset?: number;
}

/** Something from behind the cut to write again. Of `records`, that applies to the offsets which `isLeftOut` accepts. */
export type LeftOutItem =
  | { readonly records: SalvagedRecords; readonly isLeftOut: (offset: number) => boolean }
  | { readonly change: KeyChange };

/** What a repair finds, and would do. */
export interface RepairReport {
  readonly nodeId: string;
  /** One sentence each. Empty if the directory needs no repair. */
  readonly problems: readonly string[];
  /** The records that neither the log nor the saved file has. */
  readonly lost: readonly LostRecords[];
  readonly lastIntact: readonly LastIntact[];
  /** The index of the entry to which the log goes back; null if it keeps all its commands. */
  readonly cutIndex: number | null;
  /** The entries behind the cut that are known to have been durable. */
  readonly lostEntries: number;
  /** The known deletions that the cut undoes. */
  readonly undoneDeletions: readonly Deletion[];
  /** The first of the other known changes that it drops, and the number of all. */
  readonly dropped: readonly DroppedChange[];
  readonly droppedCount: number;
  readonly isRetentionOff: boolean;
  readonly retentionSteps: readonly RetentionStep[];
  readonly governedTopics: readonly string[];
  /** The transactions of Kafka that are open at the cut, or have lost a record. */
  readonly abortedTransactions: number;
  /** The offsets that every partition skips after a cut. */
  readonly skippedOffsets: number;
  /** The time of the last entry that stays. */
  readonly lastWholeMs: number;
  /** Whether the node has written to a bucket. */
  readonly hasBucket: boolean;
  /** The folder in `quarantine/` for the files that leave the log. */
  readonly folder: string;
}

/** A repair that has changed nothing yet. */
export interface RepairPlan extends RepairReport {
  /** Carries it out. After an interruption, plan and apply it again. Throws `FileError`. */
  readonly apply: () => void;
}

/** The choices of a repair. */
export interface RepairOptions {
  /** Generates 32 random hexadecimal digits. */
  readonly randomId: () => string;
  readonly nowMs: number;
  readonly skipOffsets?: number | undefined;
  /** Stores what lies behind a cut in files of the directory, and returns their names. */
  readonly save?: (items: Iterable<LeftOutItem>, report: RepairReport) => readonly string[];
}

/** More offsets than a partition is likely to have used behind a cut. */
const SKIP_OFFSETS = 1_000_000_000;

const CLAIMS = {
  table: KEYED_TABLE.bucketClaims,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: NO_KEY,
};

/** The manifest stores the report, and an application can have set a million timers. */
const DROPPED_LISTED_MAX = 10_000;

/** Also for a repair that 0.6.0 has begun, whose report lacks these. */
const WITHOUT_CUT = {
  lastIntact: [],
  dropped: [],
  droppedCount: 0,
  isRetentionOff: false,
  retentionSteps: [],
  governedTopics: [],
};

/** Reads the whole directory of a stopped node. Throws `FatalError` if its state cannot be had exactly, and `FileError`. */
export function planRepair(directory: Files, options: RepairOptions): RepairPlan {
  const files = PlainFiles.of(directory);
  const planned = withDamage(() => plan(files, options));
  const apply = (): void => {
    planned.apply();
    const [problem] = startProblems(files);
    if (problem !== undefined)
      throw new FatalError(
        "log_corrupt",
        `The node cannot start after the repair: ${problem}. The old files are in quarantine/${planned.folder}. Restore a backup with ayder restore`,
      );
  };
  return { ...planned, apply };
}

function plan(files: PlainFiles, options: RepairOptions): RepairPlan {
  const metadata = readMetadata(files);
  if (metadata.manifest.repair !== undefined) {
    const report = metadata.manifest.repair.report as RepairReport;
    return {
      ...WITHOUT_CUT,
      ...report,
      apply: () => finishRepair(files, metadata, report.cutIndex !== null),
    };
  }
  const state = new TopicsState();
  const survey = new Survey(files, metadata, {
    fold: (item) => void (isKvCommand(item.kind) || state.fold(item)),
    apply: (command) => applyTo(state, command),
  });
  const holes = new Holes(files, metadata.meta.clusterId, wantedOf(state));
  for (const file of survey.files) file.problem ??= holes.problemOf(file);
  const problemsOf = (): string[] => [
    ...metadata.problems,
    ...survey.files.flatMap(({ problem }) => problem ?? []),
    ...survey.problems,
  ];
  if (problemsOf().length === 0) survey.problems.push(...startProblems(files));
  // Also without damage, because a gap shows only here.
  holes.find(survey.files, survey.end.timestampMs);
  const { end, isCut } = survey;
  const skippedOffsets = isCut ? (options.skipOffsets ?? SKIP_OFFSETS) : 0;
  const changes = new Changes(state);
  changes.noteHoles(holes);
  const behind = isCut ? new BehindCut(unsettled(files, survey, holes), end.index) : undefined;
  if (behind !== undefined) {
    behind.inferDeletions((name) => state.byName(name)?.id);
    changes.noteTopics(behind);
    changes.noteCut(skippedOffsets, options.randomId());
    changes.stopDeletions(options.nowMs);
  }
  const rebuild = new Rebuild(files, metadata, survey, holes);
  const report: RepairReport = {
    nodeId: metadata.meta.nodeId,
    problems: problemsOf(),
    ...(behind ? reportOfCut(state, behind, changes.lost) : { ...WITHOUT_CUT, lost: changes.lost }),
    cutIndex: isCut ? end.index : null,
    lostEntries: Math.max(0, survey.durableIndex - end.index),
    undoneDeletions: changes.undone,
    abortedTransactions: isCut ? state.transactions.openCount : changes.broken.size,
    skippedOffsets,
    lastWholeMs: end.timestampMs,
    hasBucket:
      state.keyed.get(CLAIMS) !== undefined ||
      [...state.topics()].some(({ id }) => state.packs.nextNumber(id) > 0),
    folder: rebuild.folder,
  };
  const save = (): readonly string[] =>
    (behind && options.save?.(leftOutOf(behind, state), report)) ?? [];
  const { parts } = changes;
  const level = Math.max(state.featureLevel, parts.length > 0 ? OLD_LEVEL.repairs : 0);
  if (level > state.featureLevel) parts.unshift(partOf({ kind: "featureLevel", level }));
  const apply = (): void => {
    if (report.problems.length > 0) rebuild.run({ level, parts, save, report });
  };
  return { ...report, apply };
}

function reportOfCut(
  state: TopicsState,
  behind: BehindCut,
  lost: readonly LostRecords[],
): Pick<RepairReport, "lost" | keyof typeof WITHOUT_CUT> {
  const later = new LaterSettings(state, behind);
  const dropped = later.dropped().toArray();
  return {
    ...lossesOf(state, behind, lost),
    dropped: dropped.slice(0, DROPPED_LISTED_MAX),
    droppedCount: dropped.length,
    isRetentionOff: true,
    retentionSteps: retentionSteps(later),
    governedTopics: governedTopics(later),
  };
}

/** The files without those whose records are all committed before the cut. */
function unsettled(files: Files, survey: Survey, { unstable }: Holes) {
  const settled = survey.files.filter((one) => one.source !== "entries" && !unstable.has(one));
  const hidden = new Set(settled.map(({ name }) => name));
  return {
    list: () => files.list().filter((name) => !hidden.has(name)),
    size: files.size.bind(files),
    read: files.read.bind(files),
  };
}

function* leftOutOf(behind: BehindCut, state: TopicsState): Generator<LeftOutItem> {
  for (const records of behind.salvage.records()) {
    const { topicId, partition } = records;
    // Records of a topic whose name belongs to an older one again must not join that.
    const topic = state.byId(topicId)?.name;
    const isLeftOut = (offset: number): boolean => isUnread(state, topicId, partition, offset);
    yield { records: { ...records, topic }, isLeftOut };
  }
  for (const change of behind.keys()) yield { change };
}

function applyTo(state: TopicsState, command: CommandCursor): void {
  if (command.kind === COMMAND.chunk) {
    const { topicId, partition, chunkBaseOffset, chunkCount, chunkPlainBytes } = command;
    state.applyChunk(topicId, partition, chunkBaseOffset, chunkCount, chunkPlainBytes);
  } else if (!isKvCommand(command.kind)) state.apply(command);
}

/** The offsets of every partition that are neither deleted nor in the bucket. */
function wantedOf(state: TopicsState): Map<number, Wanted> {
  const wanted = new Map<number, Wanted>();
  for (const { id, mode, partitions, startOffset, packedEnd, ...ends } of state.topics())
    for (let i = 0; mode === "sealed" && i < partitions; i++) {
      const from = Math.max(startOffset[i] ?? 0, packedEnd[i] ?? 0);
      const [to, stable] = [ends.writtenOffset[i] ?? 0, ends.nextOffset[i] ?? 0];
      wanted.set(partitionKey(id, i), { from, to, stable });
    }
  return wanted;
}

/** Whether a record comes after a state, or belongs to a transaction that is open in it. */
function isUnread(state: TopicsState, topicId: number, partition: number, offset: number): boolean {
  const topic = state.byId(topicId);
  if (offset >= (topic?.writtenOffset[partition] ?? 0)) return true;
  const ranges = topic?.ranges.get(partition);
  const [range] = ranges?.after(offset) ?? [];
  return range !== undefined && range.first <= offset && ranges?.open.has(range.number) === true;
}

const partOf = (command: ControlCommand): EntryPart => ({ command: encodeCommand(command) });

/** The commands that a repair appends. A hole is an aborted range, which every reader passes and no count includes. */
class Changes {
  readonly parts: EntryPart[] = [];
  readonly lost: LostRecords[] = [];
  readonly undone: Deletion[] = [];
  /** The numbers of the open transactions that have lost a record. */
  readonly broken = new Set<number>();
  readonly #state: TopicsState;

  constructor(state: TopicsState) {
    this.#state = state;
  }

  #add(command: ControlCommand): void {
    this.parts.push(partOf(command));
  }

  /** Adds a command that later ones depend on. */
  #apply(command: ControlCommand): void {
    const bytes = encodeCommand(command);
    const cursor = new CommandCursor().reset(bytes, viewOf(bytes), 0, bytes.length);
    if (cursor.next()) this.#state.apply(cursor);
    this.#add(command);
  }

  /** Keeps the node from deleting records and groups by a state that is out of date. */
  stopDeletions(nowMs: number): void {
    for (const command of retentionOff(this.#state)) this.#add(command);
    for (const command of groupsRenewed(this.#state, nowMs)) this.parts.push({ command });
  }

  #abort({ id: topicId }: Topic, partition: number, [first, next]: Span): void {
    this.#add(rangeSet({ topicId, partition }, { first, next, number: ABORTED_LATE }));
  }

  noteHoles({ byFile, liveBytes }: Holes): void {
    const all = Map.groupBy([...byFile.values()].flat(), ({ key }) => key);
    for (const [key, holes] of [...all].sort(([left], [right]) => left - right)) {
      const topic = this.#state.byId(Math.floor(key / PARTITIONS_PER_TOPIC_MAX)) as Topic;
      const partition = key % PARTITIONS_PER_TOPIC_MAX;
      holes.sort((left, right) => left.from - right.from);
      this.#countLost(
        topic,
        partition,
        holes.flatMap((hole) => this.#noteHole(topic, partition, hole)),
      );
      const isPacked = (topic.packedEnd[partition] ?? 0) > (topic.startOffset[partition] ?? 0);
      const below = (isPacked ? topic.packedBytes : topic.bytesBelow)[partition] ?? 0;
      const bytes = (topic.bytesTotal[partition] ?? 0) - below - (liveBytes.get(key) ?? 0);
      this.#add(bytesLost(topic.id, partition, bytes));
    }
  }

  /** Returns the offsets of the committed records that are lost. */
  #noteHole(topic: Topic, partition: number, { from, to, isLost }: Hole): Span[] {
    const ranges = topic.ranges.get(partition);
    // The ranges of transactions stay as they are. The hole in the file hides nothing that they would show.
    const taken = ranges?.after(from).map(({ first, next }): Span => [first, next]);
    for (const span of without([from, to], taken ?? [])) this.#abort(topic, partition, span);
    const lost = isLost ? [...without([from, to], ranges?.aborted(from, to) ?? [])] : [];
    for (const [first, nextOffset] of lost) {
      const last = this.lost.at(-1);
      const isNext =
        last?.topic === topic.name && last.partition === partition && last.nextOffset === first;
      const firstOffset = isNext ? (this.lost.pop() as LostRecords).firstOffset : first;
      this.lost.push({ topic: topic.name, partition, firstOffset, nextOffset });
    }
    const open = (ranges?.after(from).toArray() ?? []).filter(
      ({ first, number }) => first < to && ranges?.open.has(number) === true,
    );
    for (const { number } of open) this.#break(number);
    const spans = open.map(({ first, next }): Span => [first, next]);
    return lost.flatMap((span) => [...without(span, spans)]);
  }

  /** The leader aborts a transaction with the tag of another log, and fences its producer. */
  #break(number: number): void {
    const head = this.#state.transactions.get(number)?.head;
    if (head !== undefined && !this.broken.has(number))
      this.#add(transactionSet({ ...head, logTag: NO_LOG_TAG }));
    this.broken.add(number);
  }

  /** Adds every partition that an intact command behind the cut names, so that it skips offsets too. */
  noteTopics({ topics }: BehindCut): void {
    const state = this.#state;
    for (const [topicId, { partitions, configured, isDeleted, starts, ...later }] of topics) {
      const known = state.byId(topicId);
      if (known !== undefined && isDeleted) this.undone.push({ topic: known.name });
      for (const [partition, beforeOffset] of known === undefined || isDeleted ? [] : starts)
        if (beforeOffset > (known?.startOffset[partition] ?? Infinity))
          this.undone.push({ topic: known?.name ?? "", partition, beforeOffset });
      const metadata = known ? { ...known, mode: modeNumber(known.mode) } : later.created;
      if (metadata === undefined || isDeleted || state.byName(metadata.name) !== known) continue;
      if (partitions <= (known?.partitions ?? 0)) continue;
      const { name, mode, createdMs } = metadata;
      this.#apply({ kind: "topicCreated", topicId, partitions, name, mode, createdMs });
      if (known === undefined && configured !== undefined)
        this.#apply(topicConfigured(topicId, decodeText(configured.text)));
    }
  }

  /** Counts the lost jobs that a queue tracks, or has not read yet. */
  #countLost(topic: Topic, partition: number, lost: readonly Span[]): void {
    for (const queue of this.#state.queues.all(topic.id)) {
      const [position, budget] = [queue.positionOf(partition), { left: Infinity }];
      const offsets = queue.tracked.offsetsOf(partition);
      let { lostCount } = position;
      for (const [from, to] of lost) {
        lostCount += Math.max(0, to - Math.max(from, position.nextOffset));
        for (const offset of queue.cancelMarks.unreadIn(partition, from, to)) {
          this.#add(cancelMarkRemoved(queue, { partition, offset }));
          lostCount -= 1;
        }
        for (
          let at = offsets.seek(from, to, budget);
          at < to;
          at = offsets.seek(at + 1, to, budget)
        ) {
          const message = queue.tracked.find(partition, at);
          // It also stands for later records of its key, which the leader must still find.
          if (message === undefined || message.followers !== undefined) continue;
          const writer = new ByteWriter(64);
          putMessageSettled(writer, queue.id, message, SETTLED.lost);
          this.parts.push({ command: writer.written() });
          lostCount += 1;
        }
      }
      if (lostCount > position.lostCount)
        this.#add({ ...position, kind: "queueAdvanced", queueId: queue.id, partition, lostCount });
    }
  }

  /** Gives the log a new id, which fences its producers, and lets every partition skip offsets. */
  noteCut(skip: number, mark: string): void {
    this.#add(logMarked(mark));
    for (const topic of this.#state.topics())
      for (let partition = 0; skip > 0 && partition < topic.partitions; partition++) {
        const [topicId, from] = [topic.id, topic.writtenOffset[partition] ?? 0];
        if (topic.mode === "rocket") {
          this.#add({ kind: "rocketReserved", topicId, partition, reservedEnd: from + skip });
          continue;
        }
        for (const chunk of holeChunks({ key: 0, from, to: from + skip, timestampMs: 0 })) {
          const { baseOffset, count, bytes, checksum, data } = chunk;
          const command = new Uint8Array(CHUNK_COMMAND_BYTES);
          putChunk(viewOf(command), 0, topicId, partition, baseOffset, count, bytes, checksum);
          this.parts.push({ command, data });
        }
        this.#abort(topic, partition, [from, from + skip]);
      }
  }
}
