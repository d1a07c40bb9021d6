// One seed of the listeners' simulation: three nodes get drawn requests while they crash, are cut off and re-sync.
// Then the faults end, and every request must end, all work must stop, and all nodes must have the same state.

import type { Config } from "../../../src/base/config/mod.ts";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { ALL_APIS } from "../../../src/server/kafka/protocol.ts";
import { Prng } from "../../support/prng.ts";
import { SimCluster } from "../../support/sim/cluster.ts";
import { type SimMember, TICK_MS } from "../../support/sim/member.ts";
import { waitFor } from "../../support/sim/requests.ts";
import { drawCompression } from "../compression.ts";
import { drawFeatures, type Overrides, pickByWeight, type Weights } from "../features.ts";
import { drawSorting } from "../sorting.ts";
import { Trace } from "../trace.ts";
import { TAIL_TOPIC, writeTail } from "./aborted-tail.ts";
import { Clients, type Drawn, factsOf } from "./clients.ts";
import { EventLoop } from "./event-loop.ts";
import {
  configFor,
  featureOfApi,
  featureOfRoute,
  LISTENER_FEATURES,
  type ListenerFeature,
  signed,
} from "./features.ts";
import { drawHttp, type HttpRequest, kindsOfRoute } from "./http-requests.ts";
import { drawKafka, kindsOfApi } from "./kafka-requests.ts";
import { startLiveReaders } from "./live-readers.ts";
import { Listeners } from "./node.ts";
import { connect, settleTeam } from "./other-team.ts";
import { passReader } from "./passed-reader.ts";
import { drawTeams, OPERATOR, type Teams, watchRights } from "./team-rights.ts";
import { TOPICS, Values } from "./values.ts";
import { writeWideTopic } from "./wide-topic.ts";

const REQUESTS = 80;
const OPENERS: Readonly<Record<string, string>> = { id: "InitProducerId", memberid: "JoinGroup" };
/** Milliseconds by which all clocks jump, one after another, while requests wait. A session of a Kafka group may last 30 minutes. */
const JUMPS_MS = [10_000, 130_000, 1_900_000, 1_900_000];
/** Most waits and immediate callbacks of all nodes in `IDLE_MS` without requests. */
const IDLE_WORK_MAX = 20;
const IDLE_MS = 100;
/** The limits of the steps of a hand-over, together. */
const HAND_OVER_MS = 15_000;

const deletion = (topic: string): HttpRequest => ({
  method: "DELETE",
  path: "/broker/topics/:topic",
  params: { topic },
});

/** The cluster, the clients and the faults of one seed. */
export class ListenerWorld {
  readonly trace: Trace;
  readonly features: Weights<ListenerFeature>;
  readonly clients: Clients;
  readonly #prng: Prng;
  readonly #values: Values;
  readonly #cluster: SimCluster;
  readonly #loop = new EventLoop(() => this.#cluster.nowMs);
  readonly #listeners = new Map<SimMember, Listeners>();
  readonly #config: Config;
  readonly #teams: Teams | undefined;
  /** A seed either changes the membership or wipes disks: both together can lose the only copy of the log. */
  readonly #changesMembers: boolean;
  #lagging: SimMember | undefined;

  constructor(seed: number, keepTrace: boolean, overrides?: Overrides<ListenerFeature>) {
    this.#prng = new Prng(seed).fork("listeners");
    // A seed needs some requests to draw.
    const features = drawFeatures(this.#prng, LISTENER_FEATURES, { ...overrides, records: true });
    this.features = features;
    const values = new Values(this.#prng, features.codecs > 0, features.batches > 0);
    this.#values = values;
    this.trace = new Trace(keepTrace);
    this.clients = new Clients(values, this.#loop, this.trace);
    this.trace.event("features", JSON.stringify(features));
    this.#teams = features.teams > 0 ? drawTeams(new Prng(seed).fork("teams")) : undefined;
    if (this.#teams) this.trace.event("teams", JSON.stringify(this.#teams.settings));
    this.#config = configFor(features, this.#teams);
    if (features.teams > 0) this.clients.token = "B";
    // A team's requests to change the membership are refused.
    this.#changesMembers = features.membership > 0 && features.teams === 0;
    const options = {
      limits: { ...drawCompression(this.#prng, features), ...drawSorting(this.#prng, features) },
      catchUpBytes: values.pick([1, 1, 2 ** 30]),
      latencyMsMax: values.pick([1, 2, 10]),
    };
    this.#cluster = new SimCluster(options, seed);
  }

  /** Runs the seed. Throws what it finds. @param scene Takes the place of the drawn requests and faults. */
  run(scene?: (cluster: SimCluster) => void): void {
    const cluster = this.#cluster;
    const restores = this.#loop.install(this.#prng.fork("runtime"), cluster.node(1).clock.wallMs);
    try {
      for (const member of cluster.nodes) this.#start(member);
      const tick = (): void => {
        for (const node of this.#listeners.values()) node.tick();
      };
      this.#loop.after(0, tick, TICK_MS);
      this.until(() => this.#leader()?.broker.featureLevel === FEATURE_LEVEL && this.#isInStep());
      waitFor(this, this.#furnish(this.#teams?.rights && OPERATOR));
      this.#open();
      if (scene) scene(cluster);
      else {
        const judgeWide = this.features.wide > 0 && this.#beginWide();
        const judge = this.features.tails > 0 && !this.#changesMembers && this.#beginTail();
        const judgePassed = this.features.passed > 0 && this.#beginPassed();
        const isLive = this.features.live > 0 && !this.#teams && !this.#changesMembers;
        const judgeLive = isLive && this.#beginLive();
        if (this.#teams) this.#stormBesideTeam(this.#teams);
        else this.#storm();
        if (judgeLive) judgeLive();
        if (judge) judge();
        if (judgeWide && !this.#changesMembers) judgeWide();
        if (judgePassed && !this.#changesMembers) judgePassed();
      }
      this.#calm();
    } finally {
      for (const node of this.#listeners.values()) node.kill();
      for (const restore of restores) restore();
    }
  }

  /** Runs the cluster and the listeners until `isDone` returns true. */
  until(isDone: () => boolean): void {
    this.#cluster.until(() => {
      this.trace.step += 1;
      this.trace.now = Math.floor(this.#cluster.nowMs);
      this.#loop.pass();
      return isDone();
    });
  }

  #pass(elapsedMs: number): void {
    const endMs = this.#cluster.nowMs + elapsedMs;
    this.until(() => this.#cluster.nowMs >= endMs);
  }

  /** Sets all clocks forward, as if all machines had been paused, and lets the nodes notice. */
  jump(elapsedMs: number, noticeMs = IDLE_MS): void {
    this.trace.event("jump", `${elapsedMs}`);
    this.clients.lastJump = { fromMs: this.trace.now, toMs: this.trace.now + elapsedMs };
    this.#cluster.network.advance(elapsedMs);
    this.#cluster.nowMs += elapsedMs;
    this.#pass(noticeMs);
  }

  #leader(): SimMember | undefined {
    const leading = this.#cluster.live().filter(({ replica }) => replica.isLeading);
    return leading.sort((one, other) => other.replica.raft.term - one.replica.raft.term)[0];
  }

  /** The leader's listeners, and otherwise those of any running node. */
  #target(leaderShare: number): Listeners {
    const leader = this.#prng.chance(leaderShare) ? this.#leader() : undefined;
    const any = this.#values.pick([...this.#listeners.values()]);
    return (leader && this.#listeners.get(leader)) ?? any;
  }

  #start(member: SimMember): void {
    const node = new Listeners(member.id, this.#config, this.#loop.fail);
    this.trace.startNumber += 1;
    this.#listeners.set(member, node);
    member.listeners = node;
    member.start();
  }

  #stopListeners(member: SimMember): void {
    const node = this.#listeners.get(member) as Listeners;
    node.kill();
    this.clients.cutOff(node);
    this.#listeners.delete(member);
  }

  /** Gives the cluster its topics with records, a schedule, and a queue with leases and dead letters, as far as they are missing. */
  async #furnish(maker?: string): Promise<void> {
    const call = (method: string, path: string, body: unknown, params = {}): Promise<unknown> => {
      // A schedule goes on writing, so it must be within the rights of the seed's clients.
      const token = path.includes("/schedules/") ? undefined : maker;
      return this.clients.call(this.#target(1), { method, path, body, params, token });
    };
    const queue = { topic: "a", group: "q" };
    await Promise.all(
      TOPICS.map((name) => call("POST", "/broker/topics", { name, partitions: 2 })),
    );
    const rules = { mode: "queue", dead_letter: "dead", from: "earliest" };
    const hasQueues = this.features.queues > 0;
    if (hasQueues) await call("PUT", "/broker/groups/:topic/:group", rules, queue);
    const produce = [..."aaaaaabb"].map((topic, i) => ({
      topic,
      key: `k${i % 3}`,
      value: { v: i },
    }));
    await call("POST", "/broker/txn", { produce });
    if (this.features.schedules > 0) {
      const schedule = { topic: this.#values.pick(TOPICS), name: "a" };
      await call(
        "PUT",
        "/broker/topics/:topic/schedules/:name",
        { every_ms: 1000, value: 1 },
        schedule,
      );
    }
    if (!hasQueues) return;
    const leased = await call("POST", "/broker/lease", { ...queue, limit: 2 });
    const { messages = [] } = (leased ?? {}) as { messages?: { lease: string }[] };
    const reject = messages.map(({ lease }) => ({ lease }));
    await call("POST", "/broker/settle", { ...queue, reject });
    await call("POST", "/broker/lease", { ...queue, limit: 1 });
    await call("POST", "/broker/lease", { ...queue, limit: 2 });
  }

  /** Returns a function that draws the seed's requests. Many have the field of its focus, so that they build on each other. */
  #drawer(): () => Drawn {
    const values = this.#values;
    const routes = this.#target(1).routes.filter(({ tag }) => tag !== "docs");
    const all = [
      ...routes.map((one) => ({
        feature: featureOfRoute(one),
        kinds: kindsOfRoute(one),
        draw: () => signed(values, drawHttp(values, one)),
      })),
      ...ALL_APIS.map((one) => ({
        feature: featureOfApi(one.name),
        kinds: kindsOfApi(one),
        draw: () => drawKafka(values, one),
      })),
    ].filter(({ feature }) => this.features[feature] > 0);
    const byFeature = Map.groupBy(all, ({ feature }) => feature);
    const weighted = (): typeof all =>
      byFeature.get(pickByWeight(this.#prng, this.features, [...byFeature.keys()])) ?? all;
    const focus = this.#changesMembers ? "nodeid" : values.focus;
    const focused = all.filter(({ kinds }) => kinds.has(focus));
    const favourites = Array.from({ length: 6 }, () => values.pick(all));
    const sources = [all, favourites, focused, this.#changesMembers ? all : focused].filter(
      ({ length }) => length > 0,
    );
    return () => values.pick(this.#prng.chance(0.3) ? weighted() : values.pick(sources)).draw();
  }

  /** Sends a few of the Kafka requests without whose replies the others of the seed's focus are all refused. */
  #open(focus = this.#values.focus): void {
    const api = ALL_APIS.find(({ name }) => name === OPENERS[focus]);
    if (api === undefined || this.features[featureOfApi(api.name)] === 0) return;
    for (let i = 0; i < 4; i++) {
      this.clients.send(this.#target(1), drawKafka(this.#values, api));
      this.#pass(40);
    }
  }

  /** Returns the judge of the tail. */
  #beginTail(): () => void {
    const token = this.features.teams > 0 ? "A" : this.clients.token;
    const body = { name: TAIL_TOPIC, partitions: 1 };
    const creation = { method: "POST", path: "/broker/topics", body, token };
    waitFor(this, this.clients.call(this.#target(1), creation));
    const written = writeTail(this.#prng.fork("tail"), () => connect(this.#target(1), token));
    const judge = waitFor(this, written);
    return () => {
      this.#recover();
      waitFor(this, judge());
    };
  }

  /** Returns the judge of the reader that retention may have passed. */
  #beginPassed(): () => void {
    const token = this.features.teams > 0 ? "A" : this.clients.token;
    const call = (request: HttpRequest) =>
      this.clients.call(this.#target(1), { ...request, token });
    const judge = waitFor(this, passReader(this.#prng.fork("passed"), call));
    return () => {
      this.#recover();
      waitFor(this, judge());
    };
  }

  /** Returns the judge of the live readers. */
  #beginLive(): () => void {
    const started = startLiveReaders(this.#prng.fork("live"), {
      loop: this.#loop,
      call: (request) => this.clients.call(this.#target(1), request),
      anyNode: () => this.#target(0.6),
    });
    const judge = waitFor(this, started);
    return () => {
      this.#recover();
      waitFor(this, judge());
    };
  }

  /** Returns the judge of the wide topic. */
  #beginWide(): () => void {
    const token = this.features.teams > 0 ? "A" : this.clients.token;
    const written = writeWideTopic(this.#prng.fork("wide"), {
      call: (request) => this.clients.call(this.#target(1), { ...request, token }),
      connect: () => connect(this.#target(1), token),
    });
    const judge = waitFor(this, written);
    return () => {
      this.#recover();
      waitFor(this, judge());
    };
  }

  /** Whether a running node has sorted a segment. */
  get hasSorted(): boolean {
    const sorted = this.#cluster.live().map(({ replica }) => replica.log.reclaimer.sorter.probe);
    return sorted.some(({ segments }) => segments > 0);
  }

  /** Team B takes names first, or finds them taken. */
  #stormBesideTeam(teams: Teams): void {
    const leader = (): Listeners => this.#target(1);
    const judgeRights = waitFor(this, watchRights(teams, this.clients, leader));
    if (this.#prng.chance(0.5)) {
      for (const focus of Object.keys(OPENERS)) this.#open(focus);
      this.#storm(REQUESTS / 2);
    }
    this.#recover();
    const judge = waitFor(this, settleTeam(teams, this.#values, this.clients, leader));
    this.#storm();
    this.#recover();
    waitFor(this, judge());
    waitFor(this, judgeRights());
  }

  /** Waits until all faults have ended, and one node has led for a while. */
  #recover(): void {
    const cluster = this.#cluster;
    this.#pass(1000);
    this.until(() => cluster.nodes.every(({ isUp, isDiskHeld }) => isUp && !isDiskHeld));
    this.until(() => this.#isInStep() && this.#leader()?.broker.writeGate() === undefined);
  }

  #storm(requests = REQUESTS): void {
    const [prng, values] = [this.#prng, this.#values];
    const draw = this.#drawer();
    const faultShare = values.pick([0, 0.03, 0.06]);
    const deletionShare = values.pick([0, 0.02, 0.08]);
    const jumpShare = values.pick([0, 0, 0.02, 0.06]);
    const earlier: Drawn[] = [];
    const send = (request: Drawn): void => {
      const patienceMs = prng.chance(0.05) ? values.pick([0, 3, 100]) : undefined;
      const lagging = prng.chance(0.3) && this.#lagging && this.#listeners.get(this.#lagging);
      this.clients.send(lagging || this.#target(0.85), request, patienceMs);
    };
    for (let sent = 0; sent < requests; sent++) {
      if (prng.chance(faultShare)) this.#fault();
      if (prng.chance(0.03)) void this.#furnish();
      // Leases and sessions end, and a group that waits for more members begins.
      if (prng.chance(jumpShare)) this.jump(values.pick([1000, 3500, 3500, 12_000]), 20);
      // A late copy of an earlier request, or a new one.
      const request = sent > 0 && prng.chance(0.08) ? values.pick(earlier) : draw();
      earlier.push(request);
      const together = prng.chance(0.05) ? [request, request] : [request];
      const topics = factsOf(request).get("topic");
      if (topics !== undefined && prng.chance(deletionShare))
        together.splice(prng.below(2), 0, deletion(`${values.pick(topics)}`));
      for (const one of together) send(one);
      this.#pass(values.pick([0, 0, 0, 1, 5, 30]));
    }
  }

  #fault(): void {
    const [cluster, values] = [this.#cluster, this.#values];
    const member = (this.#prng.chance(0.5) && this.#leader()) || values.pick(cluster.nodes);
    const mayWipe = !this.#changesMembers && this.#isInStep();
    const fault = values.pick(["isolate", "lag", "stall", "kill", mayWipe ? "wipe" : "power"]);
    if (!member.isUp || this.#listeners.size === 1) return;
    this.trace.event(fault, member.id);
    const later = (mend: () => void) => this.#loop.after(values.pick([20, 400, 900]), mend);
    if (fault === "lag") this.#lag(member);
    else if (fault === "isolate") {
      cluster.isolate(member);
      later(() => cluster.heal());
    } else if (fault === "stall") {
      member.isDiskHeld = true;
      later(() => {
        member.isDiskHeld = false;
      });
    } else {
      this.#stopListeners(member);
      if (fault === "kill") member.kill();
      else if (fault === "power") member.powerLoss();
      else member.wipe();
      later(() => this.#start(member));
    }
  }

  /** Lets a node miss whole segments, so that it may be re-synced while its listeners serve. */
  #lag(member: SimMember): void {
    this.#cluster.isolate(member);
    const params = { topic: "b" };
    const request = { method: "POST", path: "/broker/topics/:topic/produce", params };
    for (let i = 0; i < 24; i++)
      this.clients.send(this.#target(1), { ...request, body: "x".repeat(8000) });
    this.#pass(150);
    this.#loop.after(this.#values.pick([0, 30]), () => this.#cluster.heal());
    this.#lagging = member;
  }

  /** The nodes that belong to the cluster. */
  #members(): SimMember[] {
    const { voters = [], learners = [] } = this.#leader()?.replica.membership ?? {};
    return this.#cluster.nodes.filter(({ id }) => [...voters, ...learners].includes(id));
  }

  /** Whether there is a leader, and every member is ready and has applied all of its log. */
  #isInStep(): boolean {
    const leader = this.#leader()?.replica;
    if (leader === undefined || leader.membership.members.some((one) => one.isReturning))
      return false;
    return this.#members().every(
      (member) =>
        member.hasReplica &&
        member.replica.isReady &&
        !member.replica.raft.isFenced &&
        member.replica.appliedIndex === leader.raft.lastIndex,
    );
  }

  #calm(): void {
    const { clients, trace } = this;
    const cluster = this.#cluster;
    trace.event("calm");
    this.until(() => cluster.nodes.every(({ isUp, isDiskHeld }) => isUp && !isDiskHeld));
    cluster.heal();
    this.until(() => this.#isInStep());
    clients.wholeSinceMs = trace.now;
    // A read asks the new leader, and a relayed request then tries again, before a jump passes their deadlines.
    this.#pass(800);
    // Changes of topics and queues take a round trip each, one after another. A line that still moves is not stuck.
    this.until(() => trace.now >= clients.repliedMs + IDLE_MS);
    clients.isCalm = !this.#changesMembers;
    for (const jumpMs of JUMPS_MS) {
      // A request may wait behind others on its connection, and begin its own wait only after theirs.
      for (let before = Infinity; clients.open.size > 0 && clients.open.size < before; ) {
        before = clients.open.size;
        this.jump(jumpMs);
      }
    }
    // A hand-over counts only the time in which its node runs, so no jump ends it.
    const handedMs = trace.now + HAND_OVER_MS;
    const isHandOver = ({ name }) => name.includes("/ha/transfer");
    this.until(() => trace.now >= handedMs || ![...clients.open].some(isHandOver));
    const [unanswered] = clients.open;
    if (unanswered !== undefined) throw new Error(`${unanswered.name} gets no answer`);
    this.#judgeRest();
    // One node computes its state again from its files.
    const restarted = this.#values.pick(cluster.nodes);
    this.#stopListeners(restarted);
    restarted.kill();
    this.#start(restarted);
    this.until(() => this.#isInStep());
    const hashes = new Set(this.#members().map(({ broker }) => broker.stateHash().hash));
    trace.event("hash", [...hashes].join());
    if (hashes.size !== 1) throw new Error(`The nodes have different states: ${cluster.state()}`);
  }

  /** Without requests, no node may hold anything for one, or go on working. */
  #judgeRest(): void {
    // The wait of a client that has left may last until its own deadline.
    this.jump(130_000);
    // A removed leader never learns the outcome of its last writes. It gives up by its running clock, which ignores jumps.
    for (const node of this.#cluster.live())
      if (node.hasReplica && !this.#members().includes(node))
        this.#pass(node.replica.consensus.tuning.orphanMs);
    const before = this.#loop.work;
    this.#pass(IDLE_MS);
    const work = this.#loop.work - before;
    if (work > IDLE_WORK_MAX) throw new Error(`A loop spins: ${work} waits without a request`);
    for (const node of this.#listeners.values())
      for (const [what, count] of Object.entries(node.held()))
        if (count !== 0) throw new Error(`${node.id} has ${count} ${what} without a request`);
  }
}
