// A node in one of etcd's test scenarios: Ayder's Raft core with a log in memory. Like etcd's `Ready`, each batch of output
// contains term and vote, entries, committed entries and messages, and the node then marks all of them as done.

import {
  type Configuration,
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
} from "../../src/engine/raft/mod.ts";
import {
  describeEntry,
  describeMessage,
  describeRole,
  describeSnapshot,
  parseChanges,
  type StoryEntry,
  type StoryMessage,
  type StorySnapshot,
} from "./describe.ts";

/** Node options that an etcd test scenario can set. */
export interface StoryOptions {
  readonly configuration: Configuration;
  readonly index: number;
  readonly inflightMessagesMax: number;
  readonly isPreVote: boolean;
  readonly isCheckQuorum: boolean;
  readonly isStepDownOnRemoval: boolean;
  readonly isAsync: boolean;
  /** Whether each `Ready` (etcd's batch of Raft output) contains at most one committed entry. */
  readonly isOneByOne: boolean;
  readonly isUnchecked: boolean;
}

/** A pending disk write of a Raft node with asynchronous storage. */
interface Work {
  readonly entries: readonly StoryEntry[];
  readonly replies: readonly StoryMessage[];
}

/** Kinds of Raft messages that must not be sent before the disk write that they confirm is durable. */
const AFTER_WRITE: readonly RaftMessage["kind"][] = ["appendReply", "voteReply", "preVoteReply"];

/** A Raft node in one of etcd's test scenarios. */
export class StoryNode {
  readonly id: string;
  readonly state: RaftState;
  readonly #options: StoryOptions;
  #log: StoryEntry[] = [];
  #baseIndex: number;
  /** The Raft log entries on the node's simulated disk. */
  #stored: StoryEntry[] = [];
  #storedBaseIndex: number;
  #handedIndex: number;
  #applyingIndex: number;
  #lastSnapshot: StorySnapshot;
  #pendingSnapshot: StorySnapshot | undefined;
  /** Log index of the last Raft configuration change. etcd allows the next change only after this entry is applied. */
  #pendingChangeIndex = 0;
  #outbox: StoryMessage[] = [];
  #lateOutbox: StoryMessage[] = [];
  #role: string;
  #promises: string;
  readonly appendWork: Work[] = [];
  readonly applyWork: StoryEntry[][] = [];

  constructor(id: string, options: StoryOptions) {
    const { configuration, index } = options;
    this.id = id;
    this.#options = options;
    this.state = createRaft({
      nodeId: id,
      configuration,
      configurationIndex: index,
      term: 0,
      vote: "",
      commitIndex: index,
      appliedIndex: index,
      lastIndex: index,
      runs: index > 0 ? [{ index, term: 1 }] : [],
      electionTicks: 3,
      heartbeatTicks: 1,
      random: 0,
      isFenced: false,
      inflightBytesMax: Number.MAX_SAFE_INTEGER,
      inflightMessagesMax: options.inflightMessagesMax,
      isPreVote: options.isPreVote,
      isCheckQuorum: options.isCheckQuorum,
      isStepDownOnRemoval: options.isStepDownOnRemoval,
    });
    // etcd's scenarios start in term 0 with a log of term 1, which cannot happen in Ayder's Raft.
    this.state.term = 0;
    this.#baseIndex = index;
    this.#storedBaseIndex = index;
    this.#handedIndex = index;
    this.#applyingIndex = index;
    this.#lastSnapshot = { index, term: index > 0 ? 1 : 0, configuration };
    this.#role = this.#describeRole();
    this.#promises = this.#describePromises();
  }

  get lastSnapshot(): StorySnapshot {
    return this.#lastSnapshot;
  }

  get hasReady(): boolean {
    return (
      this.#role !== this.#describeRole() ||
      this.#promises !== this.#describePromises() ||
      this.#newEntries().length > 0 ||
      this.#committed().length > 0 ||
      this.#pendingSnapshot !== undefined ||
      this.#outbox.length > 0 ||
      this.#lateOutbox.length > 0
    );
  }

  /** Feeds one input to the Raft core, and keeps the output for the next `processReady`. */
  step(input: RaftInput, parcel?: StoryMessage): RaftReady {
    const ready = step(this.state, input);
    for (const message of ready.messages) this.#queue(message);
    if (ready.truncateFrom !== undefined) {
      this.#log = this.#log.filter(({ index }) => index < (ready.truncateFrom as number));
      this.#handedIndex = Math.min(this.#handedIndex, ready.truncateFrom - 1);
    }
    const accepted = ready.accepted;
    if (accepted !== undefined) {
      const entries = parcel?.entries ?? [];
      this.#log.push(...entries.filter(({ index }) => index >= accepted.firstIndex));
      // With synchronous storage, a `Ready` (etcd's batch of Raft output) is done only when all its data is durable.
      if (!this.#options.isAsync) this.#persist();
    }
    if (ready.snapshotOffered !== undefined) this.#restore(parcel?.snapshot as StorySnapshot);
    if (ready.becameLeader && !this.#isElecting) this.#open();
    this.#pull();
    return ready;
  }

  #isElecting = false;

  /** Appends a Raft log entry if this node is the leader. Returns false if the proposal is refused. */
  propose(entry: Pick<StoryEntry, "type" | "text">): boolean {
    const { state } = this;
    if (state.role !== "leader" || !state.progress.has(this.id)) return false;
    if (state.transferee !== undefined) return false;
    if (entry.type === "EntryNormal") this.#append(entry, false);
    else if (this.#mayChange(entry.text))
      this.#append(entry, mayChangeConfiguration(state) && !this.#options.isUnchecked);
    // Like etcd, replace a refused configuration change with an empty entry.
    else this.#append({ type: "EntryNormal", text: "" }, false);
    return true;
  }

  /** Whether etcd would accept a membership change. Unlike Ayder, it does so before the leader has committed an entry of its term. */
  #mayChange(text: string): boolean {
    if (this.#options.isUnchecked) return true;
    return this.#pendingChangeIndex <= this.state.appliedIndex && text !== "";
  }

  #append(entry: Pick<StoryEntry, "type" | "text">, isConfiguration: boolean): void {
    const index = this.state.lastIndex + 1;
    this.#log.push({ ...entry, term: this.state.term, index });
    if (entry.type !== "EntryNormal") this.#pendingChangeIndex = index;
    this.step({ kind: "proposed", entries: 1, isConfiguration });
  }

  #open(): void {
    this.#pendingChangeIndex = this.state.lastIndex;
    this.#append({ type: "EntryNormal", text: "" }, false);
  }

  /** Forwards a proposal to the leader. */
  passOn(parcel: StoryMessage): void {
    this.#outbox.push(parcel);
  }

  /** Processes the pending Raft output, like etcd's `process-ready`, and returns it as text. `send` receives the messages. */
  processReady(send: (parcel: StoryMessage) => void): string {
    const role = this.#describeRole();
    const promises = this.#describePromises();
    const { term, vote } = this.state;
    const isPromised = !this.state.isStateSaved;
    // Save term and vote now, so that the messages waiting for that are in this batch of Raft output (etcd's `Ready`). A
    // candidate's own vote counts only at the end of the batch.
    this.#isElecting = true;
    const isElected =
      isPromised && this.step({ kind: "stateSaved", term, vote }).becameLeader === true;
    this.#isElecting = false;
    const entries = this.#newEntries();
    const committed = this.#committed();
    const snapshot = this.#pendingSnapshot;
    const late = this.#lateOutbox;
    const messages = this.#options.isAsync ? this.#outbox : [...this.#outbox, ...late];
    this.#outbox = [];
    this.#lateOutbox = [];
    this.#pendingSnapshot = undefined;

    let text = "";
    if (role !== this.#role) text += `${role}\n`;
    if (promises !== this.#promises) text += `HardState ${promises}\n`;
    if (entries.length > 0) text += `Entries:\n${lines(entries.map(describeEntry))}`;
    if (snapshot !== undefined) text += `Snapshot ${describeSnapshot(snapshot)}\n`;
    if (committed.length > 0) text += `CommittedEntries:\n${lines(committed.map(describeEntry))}`;
    if (messages.length > 0) text += `Messages:\n${lines(messages.map(describeMessage))}`;
    const isSynced = entries.length > 0 || isPromised;
    const isStateNew = promises !== this.#promises;
    this.#role = role;
    this.#promises = promises;

    this.#handedIndex = Math.max(this.#handedIndex, entries.at(-1)?.index ?? 0);
    this.#applyingIndex = Math.max(this.#applyingIndex, committed.at(-1)?.index ?? 0);
    if (this.#options.isAsync) {
      if (isStateNew || entries.length > 0 || late.length > 0)
        this.appendWork.push({ entries, replies: late });
      if (committed.length > 0) this.applyWork.push(committed);
      for (const parcel of messages) send(parcel);
    } else {
      if (snapshot !== undefined) this.#storeSnapshot(snapshot);
      this.#store(entries);
      this.#apply(committed);
      for (const parcel of messages) send(parcel);
      if (this.state.role === "leader") this.#persist();
      this.#noteApplied(committed);
    }
    if (isElected) this.#open();
    this.#pull();
    return text === "" ? "<empty Ready>\n" : `Ready MustSync=${isSynced}:\n${text}`;
  }

  /** Completes one pending disk write of a node with asynchronous storage. */
  processAppendWork(send: (parcel: StoryMessage) => void): void {
    const work = this.appendWork.shift();
    if (work === undefined) return;
    this.#store(work.entries);
    for (const parcel of work.replies) send(parcel);
    const last = work.entries.at(-1);
    if (last === undefined) return;
    const persist = (): void => {
      this.step({ kind: "persisted", index: last.index, term: last.term });
    };
    // After a disk write, a leader sends itself a message that the write is durable. A follower sends the acknowledgements that it held back.
    if (this.state.role === "leader")
      send({ from: this.id, to: this.id, entries: [], own: persist });
    else {
      persist();
      for (const parcel of this.#lateOutbox.splice(0)) send(parcel);
    }
  }

  /** Applies one batch of committed log entries on a node with asynchronous storage. */
  processApplyWork(send: (parcel: StoryMessage) => void): void {
    const committed = this.applyWork.shift();
    if (committed === undefined) return;
    this.#apply(committed);
    const own = (): void => this.#noteApplied(committed);
    send({ from: this.id, to: this.id, entries: [], own });
  }

  /** Formats the Raft log entries on the node's disk as text. */
  describeLog(): string {
    if (this.#stored.length > 0) return lines(this.#stored.map(describeEntry));
    const index = this.#storedBaseIndex;
    return `log is empty: first index=${index + 1}, last index=${index}\n`;
  }

  /** Compacts the Raft log: removes all entries up to `index`. */
  compact(index: number): void {
    this.#log = this.#log.filter((entry) => entry.index > index);
    this.#stored = this.#stored.filter((entry) => entry.index > index);
    this.#baseIndex = index;
    this.#storedBaseIndex = index;
    this.step({ kind: "compacted", index });
  }

  #queue(message: RaftMessage): void {
    const { from, to, kind } = message;
    const snapshot = kind === "snapshot" ? { snapshot: this.#lastSnapshot } : {};
    const parcel: StoryMessage = { from, to, message, entries: [], ...snapshot };
    (AFTER_WRITE.includes(kind) ? this.#lateOutbox : this.#outbox).push(parcel);
  }

  /** etcd sends append messages by itself, but Ayder's Raft sends them on request. So request all of them after each step. */
  #pull(): void {
    for (const to of this.state.progress.keys()) {
      for (;;) {
        const next = nextAppend(this.state, to);
        if (next === undefined) break;
        if (next.kind === "snapshot") {
          const ready = step(this.state, {
            kind: "snapshotStarted",
            to,
            index: this.#lastSnapshot.index,
          });
          for (const message of ready.messages) this.#queue(message);
          break;
        }
        const { prevIndex, lastIndex } = next;
        const message = makeAppend(this.state, to, prevIndex, lastIndex);
        const entries = this.#log.slice(prevIndex - this.#baseIndex, lastIndex - this.#baseIndex);
        this.#outbox.push({ from: this.id, to, message, entries });
        step(this.state, { kind: "sent", to, prevIndex, lastIndex, bytes: entries.length });
      }
    }
  }

  #persist(): void {
    const last = this.#log.at(-1);
    if (last !== undefined) this.step({ kind: "persisted", index: last.index, term: last.term });
  }

  #restore(snapshot: StorySnapshot): void {
    const { index, term, configuration } = snapshot;
    this.#log = [];
    this.#baseIndex = index;
    this.#handedIndex = index;
    this.#applyingIndex = index;
    this.#pendingSnapshot = snapshot;
    this.#lastSnapshot = snapshot;
    this.step({
      kind: "snapshotInstalled",
      index,
      term,
      configuration,
      configurationIndex: index,
    });
  }

  #storeSnapshot({ index }: StorySnapshot): void {
    this.#stored = [];
    this.#storedBaseIndex = index;
  }

  #store(entries: readonly StoryEntry[]): void {
    const first = entries[0]?.index;
    if (first === undefined) return;
    this.#stored = [...this.#stored.filter(({ index }) => index < first), ...entries];
  }

  #apply(committed: readonly StoryEntry[]): void {
    for (const entry of committed) {
      if (entry.type !== "EntryNormal") this.#configure(entry);
      const { configuration } = this.state;
      this.#lastSnapshot = { index: entry.index, term: entry.term, configuration };
    }
  }

  #configure({ index, text }: StoryEntry): void {
    const current = this.state.configuration;
    const changed = changeSimply(current, parseChanges(text));
    if (!changed.ok) throw new Error(changed.error);
    this.step({ kind: "configured", configuration: changed.value, index });
  }

  #noteApplied(committed: readonly StoryEntry[]): void {
    const index = committed.at(-1)?.index;
    if (index === undefined) return;
    this.step({ kind: "applied", index });
  }

  #newEntries(): StoryEntry[] {
    return this.#log.filter(({ index }) => index > this.#handedIndex);
  }

  #committed(): StoryEntry[] {
    const { commitIndex, durableIndex } = this.state;
    const to = this.#options.isAsync ? Math.min(commitIndex, durableIndex) : commitIndex;
    const committed = this.#log.filter(({ index }) => index > this.#applyingIndex && index <= to);
    return this.#options.isOneByOne ? committed.slice(0, 1) : committed;
  }

  #describeRole(): string {
    return `Lead:${this.state.leaderId ?? 0} State:${describeRole(this.state)}`;
  }

  #describePromises(): string {
    const { term, vote, commitIndex } = this.state;
    return `Term:${term}${vote === "" ? "" : ` Vote:${vote}`} Commit:${commitIndex}`;
  }
}

const lines = (texts: readonly string[]): string => texts.map((text) => `${text}\n`).join("");
