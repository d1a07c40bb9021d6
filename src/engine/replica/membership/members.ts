// Changes the membership of the cluster, on the leader. There is one change at a time, and each is a log entry that states the
// complete new membership. Some changes are requested by a client. Others the leader makes by itself: a node that lost its data
// becomes a learner under the id of its new data directory, is re-synced, and becomes a voter again.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import {
  fitsStateFile,
  MEMBERS_MAX,
  type Member,
  type Membership,
  NODE_PRIORITY_DEFAULT,
} from "../../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type ConfigurationChange, changeSimply, mayChangeConfiguration } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { EntryCallbacks } from "../entries/waiters.ts";
import type { Writes } from "../entries/writes.ts";
import type { Gate } from "../gate.ts";
import type { PeerAddress, PeerHello } from "../ports.ts";
import { overridingAddress } from "./addresses.ts";

const NODE_ID_RULE = /^[A-Za-z0-9._-]{1,120}$/;
const ADDRESS_RULE = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]{1,255}):\d{1,5}$/;

/** Position of a membership change in the log. */
interface Changed {
  readonly index: number;
}

/** A membership change that a client has requested and that is not answered yet. */
interface Asked {
  readonly evaluate: (membership: Membership) => Result<Membership, Refusal>;
  readonly resolve: (answer: Result<Changed, Refusal>) => void;
}

/** Carries out cluster membership changes while this node is the leader. */
export class Members {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #writes: Writes;
  readonly #callbacks: EntryCallbacks;
  readonly #addresses: readonly PeerAddress[];
  /** A client's membership change that waits until the leader has finished its automatic changes. At most one waits. */
  #waiting: Asked | undefined;
  #isAskedUnderWay = false;

  constructor(
    replica: {
      readonly consensus: Consensus;
      readonly gate: Gate;
      readonly writes: Writes;
      readonly callbacks: EntryCallbacks;
    },
    addresses: readonly PeerAddress[],
  ) {
    this.#addresses = addresses;
    this.#consensus = replica.consensus;
    this.#gate = replica.gate;
    this.#writes = replica.writes;
    this.#callbacks = replica.callbacks;
  }

  /** Called when a peer has connected: checks whether it has lost its data, and so has a new incarnation (data directory id). */
  met(hello: PeerHello): void {
    const { raft, membership } = this.#consensus;
    if (raft.role !== "leader") return;
    const member = membership.members.find((known) => known.nodeId === hello.nodeId);
    if (member === undefined || member.incarnation === hello.incarnation) return;
    // The peer has lost its data, so its earlier acknowledgements no longer count.
    this.#consensus.forget(hello.nodeId);
    this.tick();
  }

  /** Makes the membership changes that the leader decides by itself, at most one at a time. */
  tick(): void {
    this.#beginAsked();
    const { raft, membership } = this.#consensus;
    if (raft.role !== "leader" || !this.#gate.isLeading) return;
    if (!mayChangeConfiguration(raft)) return;
    for (const member of membership.members) if (this.#mend(member)) return;
  }

  /** Updates one member's record in the membership, if it is out of date. Returns whether a change was proposed. */
  #mend(member: Member): boolean {
    const { membership, transport, identity } = this.#consensus;
    const { nodeId } = member;
    const hello =
      nodeId === identity.meta.nodeId ? this.#consensus.self : transport.link(nodeId).hello;
    if (hello === undefined) return false;
    if (hello.incarnation !== member.incarnation) {
      if (nodeId === identity.meta.nodeId) return false;
      const isKnown = member.incarnation !== "";
      const isVoter = membership.voters.includes(nodeId);
      // A voter that lost its log must not count towards a quorum until it has the log again.
      const changed =
        isKnown && isVoter
          ? changeSimply(membership, [{ kind: "addLearner", nodeId }])
          : succeed(membership);
      if (!changed.ok) return false;
      // Reset the member's replication progress. The handler for incoming connections does so too, but misses connections that this node opened.
      this.#consensus.forget(nodeId);
      if (isKnown) this.#consensus.logger.warn("member_returned_empty", { node: nodeId });
      const met = withMember({ ...membership, ...changed.value }, nodeId, {
        incarnation: hello.incarnation,
        isReturning: member.isReturning || (isKnown && isVoter),
      });
      const moved = withMember(met, nodeId, { httpUrl: hello.httpUrl });
      this.#propose(fitsStateFile(moved) ? moved : met);
      return true;
    }
    if (hello.httpUrl !== "" && hello.httpUrl !== member.httpUrl) {
      const moved = withMember(membership, nodeId, { httpUrl: hello.httpUrl });
      // If the member's URL does not fit in the `state` file, it is not saved, and is known only while the member is connected.
      if (fitsStateFile(moved)) {
        this.#propose(moved);
        return true;
      }
    }
    if (!member.isReturning || !membership.learners.includes(nodeId)) return false;
    if (this.missing(nodeId) !== undefined) return false;
    const { log, raft, tuning } = this.#consensus;
    const matchIndex = raft.progress.get(nodeId)?.matchIndex ?? 0;
    if (log.segments.bytesBehind(matchIndex) > tuning.caughtUpBytesMax) return false;
    const promoted = changeSimply(membership, [{ kind: "addVoter", nodeId }]);
    if (!promoted.ok) return false;
    this.#consensus.logger.info("member_votes_again", { node: nodeId });
    this.#propose(withMember({ ...membership, ...promoted.value }, nodeId, { isReturning: false }));
    return true;
  }

  /** Why a learner cannot be promoted to a voter yet, as the leader sees it; undefined when it has caught up. */
  missing(nodeId: string): string | undefined {
    const { raft } = this.#consensus;
    const progress = raft.progress.get(nodeId);
    // Each quorum check clears `isActive` of all members, so that flag alone may miss a healthy one.
    if (progress === undefined || !(progress.isActive || progress.state === "replicate"))
      return "no message has arrived from it lately";
    if (progress.state !== "replicate") return "it is being re-synced";
    const behind = raft.lastIndex - progress.matchIndex;
    return behind > this.#consensus.tuning.caughtUpEntriesMax
      ? `it is ${behind} entries behind`
      : undefined;
  }

  #propose(membership: Membership): number {
    return this.#writes.proposeMembership({ ...membership, epoch: membership.epoch + 1 });
  }

  /** Makes a membership change that a client requested: evaluates it once no other change is in progress, and answers once it is applied. */
  #change(evaluate: Asked["evaluate"]): Promise<Result<Changed, Refusal>> {
    const gate = this.#gate.refusal;
    if (gate !== undefined) return Promise.resolve(fail(gate));
    if (this.#waiting !== undefined || this.#isAskedUnderWay)
      return Promise.resolve(fail(refuse("change_in_progress")));
    return new Promise((resolve) => {
      this.#waiting = { evaluate, resolve };
      this.#beginAsked();
    });
  }

  #beginAsked(): void {
    const asked = this.#waiting;
    if (asked === undefined) return;
    const { raft, membership, isSavingMembership } = this.#consensus;
    const gate = this.#gate.refusal;
    const isBusy = !mayChangeConfiguration(raft) || isSavingMembership;
    if (gate === undefined && isBusy) return;
    this.#waiting = undefined;
    const changed = gate === undefined ? asked.evaluate(membership) : fail(gate);
    if (!changed.ok) asked.resolve(changed);
    else if (changed.value === membership)
      asked.resolve(succeed({ index: raft.configurationIndex }));
    else {
      this.#isAskedUnderWay = true;
      const end = (answer: Result<Changed, Refusal>): void => {
        this.#isAskedUnderWay = false;
        asked.resolve(answer);
      };
      const index = this.#propose(changed.value);
      this.#callbacks.add(
        index,
        () => end(succeed({ index })),
        (refusal) => end(fail(refusal)),
      );
    }
  }

  /** Adds a node to the cluster as a learner. An existing member keeps its role and its address: a mistyped node id would otherwise cut off a voter. */
  add(request: {
    readonly nodeId: string;
    readonly address: string;
    /** Base URL of the node's HTTP API. Until the node reports its own URL, the default is its peer address with the port raised by one. */
    readonly httpUrl?: string | undefined;
    readonly priority?: number | undefined;
  }): Promise<Result<Changed & { readonly isVoter: boolean }, Refusal>> {
    const { nodeId, address } = request;
    if (!NODE_ID_RULE.test(nodeId))
      return Promise.resolve(unfit("node_id", "node_id is 1 to 120 of A-Z a-z 0-9 . _ -"));
    if (!ADDRESS_RULE.test(address))
      return Promise.resolve(
        unfit("advertise_addr", "advertise_addr is host:port, IPv6 in brackets"),
      );
    return this.#change((membership) => this.#withNew(membership, request)).then((added) => {
      if (!added.ok) return added;
      this.#checkAddress(nodeId);
      const isVoter = this.#consensus.membership.voters.includes(nodeId);
      return succeed({ ...added.value, isVoter });
    });
  }

  #withNew(
    membership: Membership,
    { nodeId, address, httpUrl, priority }: Parameters<Members["add"]>[0],
  ): Result<Membership, Refusal> {
    const known = membership.members.find((member) => member.nodeId === nodeId);
    if (known !== undefined) {
      const isSame = known.address === address && (priority ?? known.priority) === known.priority;
      return isSame ? succeed(membership) : exists(known);
    }
    const there = membership.members.find((member) => member.address === address);
    if (there !== undefined) return exists(there);
    if (membership.members.length >= MEMBERS_MAX)
      return fail(refuse("invalid_parameter", `A cluster has at most ${MEMBERS_MAX} nodes`));
    const member: Member = {
      nodeId,
      address,
      httpUrl: httpUrl ?? "",
      priority: priority ?? NODE_PRIORITY_DEFAULT,
      incarnation: "",
      isReturning: false,
    };
    const members = [...membership.members, member].sort(byId);
    const added = this.#changed({ ...membership, members }, [{ kind: "addLearner", nodeId }]);
    if (added.ok && !fitsStateFile(added.value))
      return unfit(
        "http_addr",
        "Cannot add the node: the ids, host names and HTTP addresses of all nodes together are too long. Shorter ones, or IP addresses, fit",
      );
    return added;
  }

  /** Promotes a learner to a voter, once it has caught up with the log. Earlier, it would enlarge the quorum without helping to reach it. */
  promote(nodeId: string): Promise<Result<Changed, Refusal>> {
    return this.#change((membership) => {
      if (!membership.members.some((member) => member.nodeId === nodeId)) return unknown(nodeId);
      if (membership.voters.includes(nodeId)) return succeed(membership);
      const missing = this.missing(nodeId);
      if (missing !== undefined)
        return fail(refuse("not_ready", `Node ${nodeId} cannot vote yet: ${missing}`));
      this.#checkAddress(nodeId);
      // A client promotes this member to voter, so clear `isReturning`, which would make the leader promote it automatically.
      const asked = withMember(membership, nodeId, { isReturning: false });
      return this.#changed(asked, [{ kind: "addVoter", nodeId }]);
    });
  }

  /** Warns if this node reaches a member only through its own node list: a wrong stored address would otherwise go unnoticed. */
  #checkAddress(nodeId: string): void {
    const { membership, logger } = this.#consensus;
    const member = membership.members.find((known) => known.nodeId === nodeId);
    const listed = member && overridingAddress(member, this.#addresses);
    if (member === undefined || listed === undefined) return;
    logger.warn("member_address_differs", {
      node: nodeId,
      message: `Node ${nodeId} was added at ${member.address}, but RF_HA_NODES lists it at ${listed}. Nodes that do not list it use the first address: if that is wrong, remove the node and add it again`,
    });
  }

  /** Removes a node from the cluster. */
  remove(nodeId: string): Promise<Result<Changed, Refusal>> {
    return this.#change((membership) => {
      if (!membership.members.some((member) => member.nodeId === nodeId)) return unknown(nodeId);
      if (membership.voters.length === 1 && membership.voters[0] === nodeId)
        return fail(refuse("invalid_parameter", `Node ${nodeId} is the last voter`));
      const members = membership.members.filter((member) => member.nodeId !== nodeId);
      const removed = this.#changed(membership, [{ kind: "remove", nodeId }]);
      return removed.ok ? succeed({ ...removed.value, members }) : removed;
    });
  }

  #changed(
    membership: Membership,
    changes: readonly ConfigurationChange[],
  ): Result<Membership, Refusal> {
    const changed = changeSimply(membership, changes);
    return changed.ok
      ? succeed({ ...membership, ...changed.value })
      : fail(refuse("invalid_parameter", changed.error));
  }
}

const byId = (left: Member, right: Member): number => (left.nodeId < right.nodeId ? -1 : 1);

const unfit = (parameter: string, message: string): Result<never, Refusal> =>
  fail(refuse("invalid_parameter", message, { parameter }));

const exists = ({ nodeId, address, priority }: Member): Result<never, Refusal> =>
  fail(
    refuse("node_exists", `Node ${nodeId} is at ${address} with priority ${priority} already`, {
      node_id: nodeId,
      advertise_addr: address,
      priority,
    }),
  );

const unknown = (nodeId: string): Result<Membership, Refusal> =>
  fail(refuse("not_found", `Node ${nodeId} does not belong to the cluster`));

const withMember = (
  membership: Membership,
  nodeId: string,
  change: Partial<Member>,
): Membership => ({
  ...membership,
  members: membership.members.map((member) =>
    member.nodeId === nodeId ? { ...member, ...change } : member,
  ),
});
