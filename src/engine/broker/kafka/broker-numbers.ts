// Gives each node that has a Kafka listener a broker number, and keeps the listeners' addresses in the log, so that every
// node can list them. A node tells the leader its address until it has applied it. A number is never given to another node.
// A node has one number for all its listeners.

import { ByteWriter, decodeText, encodeText, viewOf } from "../../../base/lib/codecs/bytes.ts";
import {
  type KafkaAddress,
  type KafkaAddresses,
  UNNAMED_LISTENER,
} from "../../../base/model/cluster.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  type KeyedCommand,
} from "../../../base/model/keyed-commands.ts";
import type { MemberView } from "../../../base/model/vitals.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** A node as Kafka clients know it. */
export interface KafkaBroker extends KafkaAddress {
  /** The broker number, from 1. */
  readonly id: number;
  readonly nodeId: string;
  /** `behind`: it runs, but lacks entries that were committed some seconds ago. */
  readonly state: "inSync" | "behind" | "down";
}

/** The members that have a listener, by rising number, and the number of the leader; -1 if it is unknown or not among them. */
export interface KafkaBrokers {
  readonly brokers: readonly KafkaBroker[];
  readonly leaderId: number;
  /** Whether this node has applied no entry of the present term yet. */
  readonly isLeaderStarting?: boolean;
}

/** The same without addresses. */
export interface KafkaNumbers {
  readonly brokers: readonly Pick<KafkaBroker, "id" | "nodeId">[];
  readonly leaderId: number;
}

/** A row of the table `brokerAdvertised`. A restored backup has another cluster id: its addresses are those of the original. */
interface Advertised extends Omit<KafkaBroker, "state">, KafkaAddresses {
  readonly clusterId: string;
}

/** The address of a node that no longer has a listener. */
const WITHDRAWN: KafkaAddresses = { host: "", port: 0 };

/** The broker numbers and Kafka addresses of the cluster, on one node. */
export class BrokerNumbers {
  /** The members as the leader last saw them. */
  views: readonly MemberView[] = [];
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  #own: KafkaAddresses | undefined;
  /** When this node was first ready. */
  #readyMs: number | undefined;
  #toldMs = Number.NEGATIVE_INFINITY;
  /** On the leader: the addresses that nodes have told it, and that are not in its log yet. */
  readonly #asked = new Map<string, KafkaAddresses>();
  /** The next number depends on the entries up to this index. */
  #proposedIndex = 0;
  #rows: readonly Advertised[] = [];
  #rowsVersion = 0;
  /** The state in which the log last had this node's addresses. */
  #stored: { readonly index: number; readonly membership: Replica["membership"] } | undefined;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Sets the addresses at which Kafka clients reach this node. */
  advertise(addresses: KafkaAddresses): void {
    if (this.#own !== undefined && isSame(this.#own, addresses)) return;
    this.#own = { host: addresses.host, port: addresses.port, listeners: addresses.listeners };
    this.#toldMs = Number.NEGATIVE_INFINITY;
    this.#stored = undefined;
    this.tick();
  }

  list(listener: string): KafkaBrokers {
    const brokers = this.#members().flatMap(({ id, nodeId, host, port, listeners }) => {
      const address =
        listener === UNNAMED_LISTENER
          ? { host, port }
          : listeners?.find(({ name }) => name === listener);
      if (address === undefined || address.host === "") return [];
      return { id, nodeId, host: address.host, port: address.port, state: this.#stateOf(nodeId) };
    });
    const leader = brokers.find(({ nodeId }) => nodeId === this.#replica.raft.leaderId);
    const { raft, appliedIndex } = this.#replica;
    const isLeaderStarting = leader !== undefined && raft.terms.at(appliedIndex) !== raft.term;
    return { brokers, leaderId: leader?.id ?? -1, ...(isLeaderStarting && { isLeaderStarting }) };
  }

  numbers(): KafkaNumbers {
    const brokers = this.#members()
      .filter((row) => !isSame(row, WITHDRAWN))
      .map(({ id, nodeId }) => ({ id, nodeId }));
    const leader = brokers.find(({ nodeId }) => nodeId === this.#replica.raft.leaderId);
    return { brokers, leaderId: leader?.id ?? -1 };
  }

  /** The listeners that other members have, and this node lacks. */
  missingListeners(): readonly string[] {
    const own = this.#ownOrNone();
    if (own === undefined || !this.#replica.isReady) return [];
    const names = namesOf(own);
    const others = this.#members().filter(({ nodeId }) => nodeId !== this.#replica.self.nodeId);
    const theirs = new Set(others.flatMap(namesOf));
    // A node without any listener may lack the unnamed one on purpose.
    if (names.length > 0 && own.host === "" && others.some(({ host }) => host !== ""))
      theirs.add(UNNAMED_LISTENER);
    return [...theirs].filter((name) => !names.includes(name));
  }

  /** The rows of the members that are valid in this cluster. */
  #members(): readonly Advertised[] {
    return this.#advertised().filter((row) => this.#isMember(row.nodeId) && this.#isValid(row));
  }

  #stateOf(nodeId: string): KafkaBroker["state"] {
    const { raft, self, time } = this.#replica;
    const { state } = this.views.find((view) => view.nodeId === nodeId) ?? {};
    if (nodeId === raft.leaderId || (state !== "down" && state !== "behind")) return "inSync";
    // The view is a moment old, and a node that has just come back must be found at once.
    const isHeard = nodeId === self.nodeId || time.silentMs(nodeId) < this.#tuning.heardMs;
    return state === "down" && !isHeard ? "down" : "behind";
  }

  /** Takes the addresses that a node has told this one. Only the leader acts on them. */
  told(nodeId: string, addresses: KafkaAddresses): void {
    if (!this.#replica.isLeading || !this.#isMember(nodeId)) return;
    this.#asked.set(nodeId, addresses);
    this.#propose();
  }

  tick(): void {
    const { clock, consensus, isReady, raft, self } = this.#replica;
    if (!isReady) return;
    if (this.#asked.size > 0) this.#propose();
    const { appliedIndex: index, membership } = this.#replica;
    if (this.#stored?.index === index && this.#stored.membership === membership) return;
    const now = clock.monotonicMs();
    this.#readyMs ??= now;
    const own = this.#ownOrNone();
    if (own === undefined || raft.leaderId === undefined) return;
    if (this.#isStored(self.nodeId, own)) {
      this.#stored = { index, membership };
      return;
    }
    if (now - this.#toldMs < this.#tuning.advertiseAgainMs) return;
    this.#toldMs = now;
    if (raft.leaderId === self.nodeId) this.told(self.nodeId, own);
    else consensus.sendControl(raft.leaderId, { kind: "kafkaAddress", ...own });
  }

  /** This node's addresses; undefined while its listeners may still be starting. */
  #ownOrNone(): KafkaAddresses | undefined {
    const now = this.#replica.clock.monotonicMs();
    // A listener advertises its address at every tick. If none has done so by now, this node runs without one.
    const isSilent = now - (this.#readyMs ?? now) >= this.#tuning.withdrawAfterMs;
    return this.#own ?? (isSilent ? WITHDRAWN : undefined);
  }

  #isStored(nodeId: string, addresses: KafkaAddresses): boolean {
    const row = this.#rowOf(nodeId);
    return isSame(addresses, row !== undefined && this.#isValid(row) ? row : WITHDRAWN);
  }

  /** This node is no longer the leader. */
  #drop(): void {
    this.#asked.clear();
    this.#proposedIndex = 0;
  }

  #propose(): void {
    const { appliedIndex, gate, self, writes } = this.#replica;
    if (gate.refusal !== undefined || this.#proposedIndex > appliedIndex) return;
    const rows = this.#advertised();
    const lastId = rows.at(-1)?.id ?? 0;
    let id = lastId;
    const commands: KeyedCommand[] = [];
    for (const [nodeId, addresses] of this.#asked) {
      if (this.#isStored(nodeId, addresses) || !this.#isMember(nodeId)) continue;
      const known = this.#rowOf(nodeId);
      if (known === undefined) id += 1;
      const { host, port, listeners } = addresses;
      const row = { nodeId, host, port, listeners, clusterId: self.clusterId };
      const value = encodeText(JSON.stringify(row));
      commands.push({ kind: "keyedSet", ...placeOf(known?.id ?? id), value });
    }
    this.#asked.clear();
    // The rows of removed nodes go only when a higher number is stored, so the table always has the highest number.
    const gone = id > lastId ? rows.filter(({ nodeId }) => !this.#isMember(nodeId)) : [];
    for (const row of gone) commands.push({ kind: "keyedRemoved", ...placeOf(row.id) });
    if (commands.length > 0) this.#proposedIndex = writes.propose(commands);
  }

  /** All applied rows, by rising number. */
  #advertised(): readonly Advertised[] {
    const { keyed } = this.#replica.state;
    if (this.#rowsVersion === keyed.version) return this.#rows;
    this.#rowsVersion = keyed.version;
    this.#rows = keyed
      .all(KEYED_TABLE.brokerAdvertised, KEYED_NO_TOPIC)
      .map(({ key, value }) => ({
        ...(JSON.parse(decodeText(value)) as Omit<Advertised, "id">),
        id: viewOf(key).getUint32(0, true),
      }))
      .sort((left, right) => left.id - right.id);
    return this.#rows;
  }

  #rowOf(nodeId: string): Advertised | undefined {
    return this.#advertised().find((row) => row.nodeId === nodeId);
  }

  #isValid(row: Advertised): boolean {
    return row.clusterId === this.#replica.self.clusterId;
  }

  #isMember(nodeId: string): boolean {
    return this.#replica.membership.members.some((member) => member.nodeId === nodeId);
  }
}

const isSamePlace = (left: KafkaAddress, right: KafkaAddress): boolean =>
  left.host === right.host && left.port === right.port;

function isSame(left: KafkaAddresses, right: KafkaAddresses): boolean {
  const [ours, theirs] = [left.listeners ?? [], right.listeners ?? []];
  return (
    isSamePlace(left, right) &&
    ours.length === theirs.length &&
    ours.every((one, i) => one.name === theirs[i]?.name && isSamePlace(one, theirs[i]))
  );
}

const namesOf = ({ listeners = [] }: KafkaAddresses): string[] => listeners.map(({ name }) => name);

const placeOf = (id: number) => ({
  table: KEYED_TABLE.brokerAdvertised,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: new ByteWriter(4).u32(id).written(),
});
