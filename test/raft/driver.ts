// One Raft node in memory: a log, a disk that syncs on request, and crashes that lose unsynced data. Tests of `src/engine/raft`
// use it instead of the real log and disk.

import {
  type AppendMessage,
  type Configuration,
  type ConfigurationChange,
  changeSimply,
  createRaft,
  makeAppend,
  mayChangeConfiguration,
  nextAppend,
  type RaftInput,
  type RaftMessage,
  type RaftReady,
  type RaftState,
  step,
  type TermRun,
} from "../../src/engine/raft/mod.ts";

/** An entry of a test node's in-memory Raft log. */
export interface Entry {
  readonly term: number;
  readonly value: string;
  readonly changes?: readonly ConfigurationChange[];
}

/** A Raft message with its payload: the entries of an append, or the state of a snapshot (which real nodes send as files). */
export interface Parcel {
  readonly message: RaftMessage;
  readonly entries: readonly Entry[];
  readonly snapshot?: Snapshot;
}

/** A snapshot of the test state machine at a log index: the list of all applied values. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly values: readonly string[];
  readonly configuration: Configuration;
  readonly configurationIndex: number;
}

interface Log {
  readonly baseIndex: number;
  readonly baseTerm: number;
  readonly entries: readonly Entry[];
}

/** The data of an in-memory Raft node that survives a simulated crash. */
export interface Disk {
  term: number;
  vote: string;
  commitIndex: number;
  /** The active Raft configuration, and the index of its log entry. */
  configuration: Configuration;
  configurationIndex: number;
  snapshot: Snapshot;
  log: Log;
}

export const NOBODY: Configuration = {
  voters: [],
  learners: [],
};

/** Creates a Raft configuration with the given members. */
export const membersAre = (
  voters: readonly string[],
  learners: readonly string[] = [],
): Configuration => ({ ...NOBODY, voters, learners });

/** Creates a test node's empty disk with the initial Raft configuration. */
export const emptyDisk = (configuration: Configuration): Disk => ({
  term: 0,
  vote: "",
  commitIndex: 0,
  configuration,
  configurationIndex: 0,
  snapshot: { index: 0, term: 0, values: [], configuration, configurationIndex: 0 },
  log: { baseIndex: 0, baseTerm: 0, entries: [] },
});

type Options = Partial<Parameters<typeof createRaft>[0]>;

/** One Raft node with an in-memory log and disk. */
export class Driver {
  readonly nodeId: string;
  readonly disk: Disk;
  state: RaftState;
  #log: Log;
  /** The state machine: all applied values. */
  #values: string[];
  #lastSnapshot: Snapshot;
  #syncing: { log: Log; term: number; vote: string; commitIndex: number } | undefined;
  readonly outbox: Parcel[] = [];
  readonly readsConfirmed: { readonly context: number; readonly index: number }[] = [];
  readonly readsFailed: number[] = [];
  /** Called after each step of the Raft core, before the step's output is processed. */
  onStep: (driver: Driver) => void = () => undefined;
  readonly #options: Options;

  constructor(nodeId: string, disk: Disk, options: Options = {}) {
    this.nodeId = nodeId;
    this.disk = disk;
    this.#options = options;
    const { snapshot, log } = disk;
    this.#log = log;
    this.#values = [...snapshot.values];
    this.#lastSnapshot = snapshot;
    this.state = createRaft({
      nodeId,
      configuration: disk.configuration,
      configurationIndex: disk.configurationIndex,
      term: disk.term,
      vote: disk.vote,
      commitIndex: Math.max(snapshot.index, disk.commitIndex, knownCommitted(log)),
      appliedIndex: snapshot.index,
      lastIndex: log.baseIndex + log.entries.length,
      runs: runsOf(log),
      electionTicks: 10,
      heartbeatTicks: 2,
      random: 0,
      isFenced: false,
      inflightBytesMax: 1 << 20,
      inflightMessagesMax: 8,
      ...options,
    });
    if (log.baseIndex > 0) this.step({ kind: "compacted", index: log.baseIndex });
    this.#apply();
  }

  get lastIndex(): number {
    return this.#log.baseIndex + this.#log.entries.length;
  }

  get values(): readonly string[] {
    return this.#values;
  }

  get hasUnsynced(): boolean {
    return this.disk.log !== this.#log || !this.state.isStateSaved;
  }

  /** Returns the Raft log entry at `index`; undefined if it was compacted. */
  entryAt(index: number): Entry | undefined {
    return this.#log.entries[index - this.#log.baseIndex - 1];
  }

  /** Feeds one input to the Raft core and processes its output, except for disk writes. */
  step(input: RaftInput, parcel?: Parcel): RaftReady {
    const ready = step(this.state, input);
    this.onStep(this);
    if (ready.truncateFrom !== undefined) {
      this.#cut(ready.truncateFrom - 1);
      // A disk write in progress may still store the truncated log entries, but Raft must not be told that they are durable.
      if (this.#syncing !== undefined) this.#syncing.log = { ...this.#syncing.log, entries: [] };
    }
    if (ready.accepted !== undefined) this.#take(parcel as Parcel, ready.accepted.firstIndex);
    for (const message of ready.messages) this.#send(message);
    this.readsConfirmed.push(...(ready.reads ?? []));
    this.readsFailed.push(...(ready.failedReads ?? []));
    if (ready.snapshotOffered !== undefined) this.#install(parcel?.snapshot as Snapshot);
    if (ready.becameLeader) this.propose("");
    return ready;
  }

  /** Feeds a message from another node to the Raft core, and applies newly committed entries. */
  receive(parcel: Parcel): RaftReady {
    const ready = this.step({ kind: "received", message: parcel.message }, parcel);
    this.#apply();
    return ready;
  }

  /** Appends a value to the Raft log if this node is the leader. */
  propose(value: string, change?: Pick<Entry, "changes">): boolean {
    if (this.state.role !== "leader" || this.state.transferee !== undefined) return false;
    if (change !== undefined && !mayChangeConfiguration(this.state)) return false;
    const entry: Entry = { term: this.state.term, value, ...change };
    this.#log = { ...this.#log, entries: [...this.#log.entries, entry] };
    this.step({ kind: "proposed", entries: 1, isConfiguration: change !== undefined });
    return true;
  }

  /** Sends each follower the log entries that it lacks, with at most `entriesMax` per message. */
  pull(entriesMax = 100): void {
    for (const to of this.state.progress.keys()) {
      for (let i = 0; i < 20; i += 1) {
        const next = nextAppend(this.state, to);
        if (next === undefined) break;
        if (next.kind === "snapshot") {
          this.step({ kind: "snapshotStarted", to, index: this.#lastSnapshot.index });
          break;
        }
        const lastIndex = Math.min(next.lastIndex, next.prevIndex + entriesMax);
        const message: AppendMessage = makeAppend(this.state, to, next.prevIndex, lastIndex);
        const entries = this.#slice(next.prevIndex, lastIndex);
        this.outbox.push({ message, entries });
        const bytes = entries.length * 100;
        this.step({ kind: "sent", to, prevIndex: next.prevIndex, lastIndex, bytes });
      }
    }
  }

  /** Starts a disk write of all new Raft state; `endSync` makes it durable. Only one write is in progress at a time. */
  beginSync(): void {
    const { term, vote } = this.state;
    this.#syncing ??= { log: this.#log, term, vote, commitIndex: this.#storableCommit };
  }

  /** Completes the disk write that `beginSync` started, which makes its data durable. */
  endSync(): void {
    const done = this.#syncing;
    if (done === undefined) return;
    this.#syncing = undefined;
    if (done.log.entries.length > 0 || done.log === this.#log) this.disk.log = done.log;
    const { term, vote, commitIndex } = done;
    // The commit index is saved only together with a new term or vote.
    if (term !== this.disk.term || vote !== this.disk.vote)
      Object.assign(this.disk, { term, vote, commitIndex });
    this.step({ kind: "stateSaved", term, vote });
    const entry = done.log.entries.at(-1);
    const index = done.log.baseIndex + done.log.entries.length;
    if (entry !== undefined) this.step({ kind: "persisted", index, term: entry.term });
    this.#apply();
  }

  /** Writes all new Raft state and log entries to the test node's disk, and syncs them. */
  sync(): void {
    do {
      this.beginSync();
      this.endSync();
    } while (this.hasUnsynced);
  }

  /** Restarts the node from its disk. Of a write in progress, `kept` entries survive, and term and vote if `isStateKept`. */
  crash(kept = 0, isStateKept = false): Driver {
    const torn = this.#syncing;
    if (torn !== undefined && isStateKept) {
      const { term, vote, commitIndex } = torn;
      Object.assign(this.disk, { term, vote, commitIndex });
    }
    if (torn !== undefined && kept > 0) {
      const onDisk = lastIndexOf(this.disk.log);
      const entries = torn.log.entries.slice(0, onDisk - torn.log.baseIndex + kept);
      if (entries.length > 0) this.disk.log = { ...torn.log, entries };
    }
    return new Driver(this.nodeId, this.disk, this.#options);
  }

  /** Retries all snapshot transfers that a follower has not answered, because their messages may have been lost. */
  giveUpSnapshots(): void {
    for (const [to, { state }] of this.state.progress)
      if (state === "snapshot") this.step({ kind: "snapshotFailed", to });
  }

  /** Compacts the Raft log: replaces all applied entries with a snapshot. */
  compact(): void {
    const index = Math.min(this.state.appliedIndex, lastIndexOf(this.disk.log));
    if (index < this.state.appliedIndex || index === this.#log.baseIndex) return;
    const { configuration, configurationIndex } = this.state;
    if (configurationIndex > index) return;
    const term = this.state.terms.at(index) as number;
    const values = [...this.#values];
    this.#lastSnapshot = { index, term, values, configuration, configurationIndex };
    this.disk.snapshot = this.#lastSnapshot;
    const drop = (log: Log): Log => ({
      baseIndex: index,
      baseTerm: term,
      entries: log.entries.slice(index - log.baseIndex),
    });
    if (this.#syncing !== undefined) this.#syncing.log = drop(this.#syncing.log);
    const isSame = this.disk.log === this.#log;
    this.#log = drop(this.#log);
    this.disk.log = isSame ? this.#log : drop(this.disk.log);
    this.step({ kind: "compacted", index });
  }

  /** The commit index to save, capped at the durable index. Otherwise truncated entries that reappear after a crash could count as committed. */
  get #storableCommit(): number {
    return Math.min(this.state.commitIndex, this.state.durableIndex);
  }

  #send(message: RaftMessage): void {
    const isSnapshot = message.kind === "snapshot";
    this.outbox.push({
      message,
      entries: [],
      ...(isSnapshot ? { snapshot: this.#lastSnapshot } : {}),
    });
  }

  #slice(prevIndex: number, lastIndex: number): readonly Entry[] {
    const { baseIndex, entries } = this.#log;
    return entries.slice(prevIndex - baseIndex, lastIndex - baseIndex);
  }

  #cut(lastIndex: number): void {
    const entries = this.#log.entries.slice(0, lastIndex - this.#log.baseIndex);
    this.#log = { ...this.#log, entries };
  }

  #take(parcel: Parcel, firstIndex: number): void {
    const { prevIndex } = parcel.message as AppendMessage;
    const entries = parcel.entries.slice(firstIndex - prevIndex - 1);
    this.#log = { ...this.#log, entries: [...this.#log.entries, ...entries] };
  }

  /** Installs a snapshot from the leader. In this test node, a snapshot is complete and durable immediately. */
  #install(snapshot: Snapshot): void {
    const { index, term, configuration, configurationIndex } = snapshot;
    this.#values = [...snapshot.values];
    this.#lastSnapshot = snapshot;
    this.#log = { baseIndex: index, baseTerm: term, entries: [] };
    this.#syncing = undefined;
    this.disk.snapshot = snapshot;
    this.disk.log = this.#log;
    Object.assign(this.disk, { commitIndex: index, configuration, configurationIndex });
    this.step({ kind: "snapshotInstalled", index, term, configuration, configurationIndex });
  }

  /** Applies the log entries that are committed and durable. Membership changes take effect when they are applied. */
  #apply(): void {
    for (;;) {
      const index = this.state.appliedIndex + 1;
      if (index > this.#storableCommit) break;
      const entry = this.entryAt(index) as Entry;
      this.#values.push(`${entry.term}/${index} ${entry.value}`);
      if (entry.changes !== undefined) this.#configure(entry.changes, index);
      this.step({ kind: "applied", index });
    }
  }

  #configure(changes: readonly ConfigurationChange[], index: number): void {
    // After a restart, the saved Raft configuration may be newer than the applied log entries.
    if (index <= this.state.configurationIndex) return;
    const current = this.state.configuration;
    const changed = changeSimply(current, changes);
    const configuration = changed.ok ? changed.value : current;
    // Save the new Raft configuration and the commit index before the configuration takes effect.
    const commitIndex = this.#storableCommit;
    Object.assign(this.disk, { configuration, configurationIndex: index, commitIndex });
    this.step({ kind: "configured", configuration, index });
  }
}

/**
 * A node appends a change of the Raft configuration only after the previous one is committed, so all changes in a log except
 * the last one are committed. A node that ignored this could start with a configuration that is two changes old.
 */
function knownCommitted(log: Log): number {
  const changes = [...log.entries.entries()].filter(([, entry]) => entry.changes !== undefined);
  const lastButOne = changes.at(-2);
  return lastButOne === undefined ? 0 : log.baseIndex + lastButOne[0] + 1;
}

const lastIndexOf = (log: Log): number => log.baseIndex + log.entries.length;

function runsOf(log: Log): TermRun[] {
  const runs: TermRun[] = log.baseIndex === 0 ? [] : [{ index: log.baseIndex, term: log.baseTerm }];
  for (const [i, { term }] of log.entries.entries()) {
    if (runs.at(-1)?.term !== term) runs.push({ index: log.baseIndex + i + 1, term });
  }
  return runs;
}
