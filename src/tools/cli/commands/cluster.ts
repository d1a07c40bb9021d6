// `ayder cluster`: lists and changes the members of a cluster, and transfers its leadership. A change keeps no state of its own:
// it reads the membership, takes the next step, and reads again. So it outlasts elections, and can be interrupted and repeated.

import { FatalError } from "../../../base/lib/fatal.ts";
import type {
  ClusterMember as Member,
  Membership,
} from "../../../server/http/schemas/reply-types.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { ageText, barOf, sizeText } from "../terminal.ts";
import {
  type NodeRequest,
  needed,
  type Plan,
  printOutcome,
  type Session,
  sendForJson,
} from "./plan.ts";
import { isLeadersView, membershipOf, showMembers } from "./status.ts";
import { durationOption } from "./topics.ts";

const POLL_MS = 200;
/** A new leader knows within this time which members answer. Only then is a silent one a reason to refuse. */
const SETTLE_MS = 3000;
/** A member that is silent for longer is down, as in the node's own list of problems. */
const SILENT_MS_MAX = 5000;
/** What a member that has caught up may lack under load. Entries count only if the leader tells no bytes. */
const LAG_BYTES_MAX = 32 << 20;
const LAG_ENTRIES_MAX = 16;
/** The leader takes no writes during a transfer, so one that keeps failing must end. */
const TRANSFERS_MAX = 3;

/** A running change of the cluster. */
interface Change {
  readonly session: Session;
  readonly timeoutMs: number;
  readonly startedMs: number;
}

/** The membership at one moment. */
interface View extends Membership {
  /** Whether a member has answered the leader since the command began. A connection alone may lead to a frozen machine. */
  readonly answers: (node: Member) => boolean;
}

/** An obstacle that may pass. It ends the command when it has lasted for `patienceMs`, by default for `--timeout`. */
class NotYet extends NodeUnavailable {
  readonly patienceMs: number | undefined;

  constructor(message: string, patienceMs?: number) {
    super(message, true);
    this.patienceMs = patienceMs;
  }
}

const requestTo = (action: "add" | "promote" | "remove", id: string, more = {}): NodeRequest => ({
  act: `${action} ${id}`,
  method: "POST",
  path: `/ha/membership/${action}`,
  body: { node_id: id, ...more },
});

const transferTo = (id: string): NodeRequest => ({
  act: `transfer the leadership to ${id}`,
  method: "POST",
  path: "/ha/transfer",
  body: { node_id: id },
});

/** Builds the request of `ayder cluster`, and the function that runs the command. */
export function cluster({
  values,
  words: [action = "list", name, address],
}: Given<"cluster">): Plan {
  if (action === "list") return LIST;
  const timeoutMs = durationOption("timeout", values.timeout) ?? 0;
  if (timeoutMs < 1000)
    throw new FatalError("invalid_arguments", `--timeout ${values.timeout}: must be at least 1s`);
  const running =
    (run: (change: Change) => Promise<void>): Plan["run"] =>
    (session) =>
      run({ session, timeoutMs, startedMs: performance.now() });
  if (action === "transfer")
    return { request: transferTo(name ?? "ID"), run: running((change) => transfer(change, name)) };
  const id = needed("cluster", "<id>", name);
  if (action === "remove") {
    const run = running((change) => remove(change, id, values.force));
    return { request: requestTo("remove", id), run };
  }
  const promotion = requestTo("promote", id);
  if (action === "promote")
    return { request: promotion, run: running((change) => catchUp(change, id, true)) };
  const request = requestTo("add", id, {
    advertise_addr: needed("cluster", "<address>", address),
    priority: values.priority,
  });
  return {
    request,
    sequel: values.learner ? undefined : { note: "When it has caught up:", request: promotion },
    run: running(async (change) => {
      await persist(change, (view) => {
        checkListens(leaderOf(view));
        return sendForJson(change.session, request);
      });
      await catchUp(change, id, !values.learner);
    }),
  };
}

const LIST = showMembers({
  ID: (node) => node.node_id,
  ADDRESS: (node) => node.advertise_addr || "-",
  ROLE: (node) => node.role,
  PRIORITY: (node) => node.priority,
  LAG: (node) => {
    if (!node.connected) return "unreachable";
    if (node.lag_entries === null) return "-";
    const silentMs = node.last_contact_ms ?? 0;
    const silence = silentMs > SILENT_MS_MAX ? `, silent for ${ageText(silentMs)}` : "";
    const bytes = node.lag_bytes ? `, ${sizeText(node.lag_bytes)}` : "";
    return `${node.lag_entries} entries${bytes}${silence}`;
  },
});

/**
 * Repeats `step` with a fresh view until it returns a result. Undefined means that the work advances, for however long.
 * A passing failure is repeated for a limited time.
 */
async function persist<T>(
  { session, timeoutMs, startedMs }: Change,
  step: (view: View) => Promise<T | undefined>,
): Promise<T> {
  /** For each patience: since when its obstacles have lasted. */
  const since = new Map<number | undefined, number>();
  for (let hasSeen = false; ; await Bun.sleep(POLL_MS)) {
    try {
      const silentMsMax = Math.min(performance.now() - startedMs, SILENT_MS_MAX);
      const membership = await membershipOf(session);
      hasSeen = true;
      // Only the leader knows the lag, and only the leader hears from every member.
      const answers = (node: Member): boolean =>
        node.connected &&
        (node.lag_entries === null || (node.last_contact_ms ?? Infinity) <= silentMsMax);
      const result = await step({ ...membership, answers });
      since.clear();
      if (result === undefined) continue;
      session.output.progress("");
      return result;
    } catch (error) {
      // A wrong address fails at once, as in every other command.
      if (!(error instanceof NodeUnavailable && hasSeen)) throw error;
      if (!error.isPassing && error.refusal["error"] !== "change_in_progress") throw error;
      const patienceMs = error instanceof NotYet ? error.patienceMs : undefined;
      // What stood in the way of one leader says nothing about the next.
      if (patienceMs === undefined) since.delete(SETTLE_MS);
      const waitedMs = performance.now() - since.getOrInsert(patienceMs, performance.now());
      if (waitedMs >= (patienceMs ?? timeoutMs)) throw error;
      // A line that wraps could not be replaced.
      if (waitedMs > 3 * POLL_MS)
        session.output.progress(`Waiting: ${error.message.split(". ")[0]}`.slice(0, 79));
    }
  }
}

function leaderOf({ nodes, leader_id: leaderId }: View): Member {
  const leader = nodes.find(({ node_id: id }) => id === leaderId);
  if (leader !== undefined) return leader;
  throw new NotYet(
    "No leader is known. A change needs a majority of the voters, and --url must name a member",
  );
}

/** Only a node that runs as a member tells its address. Any other would accept a learner, and never connect to it. */
function checkListens({ node_id: id, http_addr: address }: Member): void {
  if (address !== "") return;
  throw new NotYet(
    `${id} runs as a single node. Restart it with RF_HA_ENABLED=1, RF_HA_NODE_ID=${id}, RF_HA_NODES, and the cluster's TLS or secret`,
    SETTLE_MS,
  );
}

const namesOf = (nodes: readonly Member[]): string => nodes.map((node) => node.node_id).join(", ");

const noMember = ({ nodes }: View, id: string): string =>
  `${id} is not a member. The members are ${namesOf(nodes)}`;

function memberOf(view: View, id: string): Member {
  leaderOf(view);
  const member = view.nodes.find((node) => node.node_id === id);
  if (member !== undefined) return member;
  throw new NotYet(noMember(view, id), isLeadersView(view) ? 0 : SETTLE_MS);
}

/**
 * The leader calls a member ready within 1,000 entries. Those can be gigabytes, so this also limits
 * the lag in bytes.
 */
const isCaughtUp = ({ ready, lag_bytes: bytes, lag_entries: entries }: Member): boolean =>
  ready !== false &&
  (bytes === undefined ? (entries ?? 0) <= LAG_ENTRIES_MAX : bytes <= LAG_BYTES_MAX);

/** Whether a member answers and has caught up, so that it can confirm a write now. */
const isFit = (view: View, node: Member): boolean => view.answers(node) && isCaughtUp(node);

const votersBesides = ({ nodes }: View, id: string): readonly Member[] =>
  nodes.filter((node) => node.is_voter && node.node_id !== id);

/** Waits until a member has copied the data, and then promotes it if asked to. A voter that is fit cannot cost the majority. */
async function catchUp(change: Change, id: string, promotes: boolean): Promise<void> {
  const { session } = change;
  const role = await persist(change, async (view) => {
    const member = memberOf(view, id);
    if (member.is_voter) return "voter";
    if (!view.answers(member))
      throw new NotYet(
        `${id} does not answer at ${member.advertise_addr}. It stays a learner, which does not vote. Check that it runs with this id and address in its RF_HA_NODES, read its log, and repeat this command. To undo: ayder cluster remove ${id}`,
      );
    if (!isCaughtUp(member)) return void session.output.progress(copyText(member));
    if (!promotes) return "learner";
    await sendForJson(session, requestTo("promote", id));
    return "voter";
  });
  const next = role === "voter" ? "" : `, and has caught up. Next: ayder cluster promote ${id}`;
  printOutcome(session, { ok: true, node_id: id, role }, `${id} is a ${role}${next}`);
}

/** The progress line of a copy. */
function copyText(member: Member): string {
  const { node_id: id, lag_bytes: lag, sent_bytes: sent = 0 } = member;
  if (lag === undefined) return `Copying to ${id}: ${member.lag_entries} entries are left`;
  const total = member.resyncing === true ? Math.max(sent, lag) : sent + lag;
  const bar = barOf(sent / Math.max(total, 1));
  return `Copying to ${id} ${bar} ${sizeText(sent)} of about ${sizeText(total)}`;
}

/** The fit voter that should lead next: the one that would take over anyway for its priority, or else the furthest. */
const successorOf = (view: View): Member | undefined =>
  votersBesides(view, leaderOf(view).node_id)
    .filter((node) => isFit(view, node))
    .sort(
      (left, right) =>
        right.priority - left.priority || (left.lag_entries ?? 0) - (right.lag_entries ?? 0),
    )[0];

/** Returns a function that asks for a transfer, a limited number of times. */
function transferring({ session }: Change): (to: Member) => Promise<undefined> {
  let tries = 0;
  return async ({ node_id: id }) => {
    if (tries === TRANSFERS_MAX) throw new NotYet(`${id} did not take over: read its log`, 0);
    await sendForJson(session, transferTo(id)).catch((error: unknown) => {
      // Any other refusal comes before the transfer has begun.
      if (!(error instanceof NodeUnavailable && error.refusal["error"] === "timeout")) throw error;
    });
    tries += 1;
  };
}

async function transfer(change: Change, wanted: string | undefined): Promise<void> {
  const handOver = transferring(change);
  let before: string | undefined;
  const { leader, voters } = await persist(change, async (view) => {
    const leader = leaderOf(view);
    before ??= leader.node_id;
    const voters = votersBesides(view, leader.node_id);
    const isDone = wanted === undefined ? leader.node_id !== before : leader.node_id === wanted;
    if (isDone) return { leader, voters };
    const to = wanted === undefined ? successorOf(view) : memberOf(view, wanted);
    if (to?.is_voter === false)
      throw new NotYet(`${wanted} is a learner. First run: ayder cluster promote ${wanted}`, 0);
    if (voters.length === 0) throw new NotYet(`${leader.node_id} is the only voter`, 0);
    if (to !== undefined && isFit(view, to)) return handOver(to);
    const unfit = wanted ?? "Every other voter";
    throw new NotYet(`${unfit} is unreachable or behind. ${leader.node_id} still leads`, SETTLE_MS);
  });
  const [rival] = voters
    .filter(({ priority }) => priority > leader.priority)
    .sort((left, right) => right.priority - left.priority);
  const { node_id: id } = leader;
  printOutcome(
    change.session,
    { ok: true, leader_id: id, previous_leader_id: before, preferred_id: rival?.node_id },
    id === before ? `${id} leads already` : `${id} leads now, in place of ${before}`,
  );
  if (rival !== undefined)
    change.session.output.complain(
      `${rival.node_id} has a higher priority than ${id} (${rival.priority} against ${leader.priority}): if it runs, it takes over in about ten seconds`,
    );
}

async function remove(change: Change, id: string, isForced: boolean): Promise<void> {
  const { session } = change;
  const handOver = transferring(change);
  let wasSent = false;
  const { view, removed } = await persist(change, async (view) => {
    const member = view.nodes.find((node) => node.node_id === id);
    // The reply may have been lost, and the removed node itself knows no leader.
    if (member === undefined && wasSent) return { view, removed: true };
    const leader = leaderOf(view);
    if (member === undefined) return { view, removed: false };
    if (member.is_voter && !isForced) checkMajority(view, id);
    // Without a transfer, writes would pause for an election.
    const successor = member === leader ? successorOf(view) : undefined;
    if (successor !== undefined) return handOver(successor);
    wasSent = true;
    await sendForJson(session, requestTo("remove", id));
    return { view, removed: true };
  });
  const sentence = removed
    ? `Removed ${id}: you can stop it. The voters are ${namesOf(votersBesides(view, id))}`
    : "Nothing was removed";
  // A repeated command and a mistyped id look the same.
  if (!removed) session.output.complain(noMember(view, id));
  printOutcome(session, { ok: true, node_id: id, removed }, sentence);
}

/** Throws unless a majority of the other voters is fit. The node itself refuses only to remove the last voter. */
function checkMajority(view: View, id: string): void {
  const voters = votersBesides(view, id);
  const unfit = voters.filter((node) => !isFit(view, node));
  if (unfit.length === 0 || unfit.length < voters.length / 2) return;
  throw new NotYet(
    `Without ${id} no majority could confirm a write. Of the other voters (${namesOf(voters)}), these are unreachable or behind: ${namesOf(unfit)}. Start or remove them first, or use --force, which stops all writes until they return`,
    SETTLE_MS,
  );
}
