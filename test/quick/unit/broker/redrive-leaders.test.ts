// A redrive whose node loses the lead and regains it, while another leader sends the same letters back.

import { expect, spyOn, test } from "bun:test";
import type { LetterFilter } from "../../../../src/engine/broker/queues/letter-filter.ts";
import { decodePeer } from "../../../../src/engine/replica/peers/peer-codec.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { QUEUE } from "../../../support/sim/jobs.ts";
import type { SimMember } from "../../../support/sim/member.ts";

/** Leases every job and settles it. Returns the offsets. */
function finish(cluster: SimCluster, kind: "ack" | "reject"): number[] {
  const { queues } = cluster.leader().broker;
  const request = { ...QUEUE, limit: 10, leaseMs: undefined, isWaiting: false };
  const { messages } = cluster.good(queues.lease(request).leased);
  const settlements = messages.map(({ lease }) => ({ kind, lease, reason: "why" }));
  cluster.good(queues.settle({ ...QUEUE, settlements }));
  return messages.map(({ offset }) => offset);
}

const redrive = ({ broker }: SimMember, only: LetterFilter) =>
  broker.queues.resend({ topic: "dead", max: 10, only, mayWrite: () => true });

function handTo(cluster: SimCluster, to: SimMember): void {
  cluster.good(cluster.leader().broker.handOver.request(to.id));
  cluster.until(() => to.replica.isLeading);
}

/** Starts a redrive of two dead letters, whose read of the topic `slow` lasts until `endRead`. */
function slowRedrive(slow: string, only: LetterFilter) {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("jobs");
  cluster.topic("dead");
  const old = cluster.leader();
  const { broker } = old;
  cluster.good(broker.queues.set({ ...QUEUE, settings: { deadLetter: "dead" }, from: "earliest" }));
  for (const text of ["first", "second"]) cluster.produce(topic, text);
  finish(cluster, "reject");
  cluster.settle();
  const { promise, resolve: endRead } = Promise.withResolvers<void>();
  const read = broker.records.read.bind(broker.records);
  let isReading = false;
  spyOn(broker.records, "read").mockImplementation((request) => {
    if (isReading || request.topicId !== broker.topic(slow)?.id) return read(request);
    isReading = true;
    return promise.then(() => read(request));
  });
  const sent = redrive(old, only);
  cluster.until(() => isReading);
  return { cluster, old, sent, endRead };
}

test.each(["dead", "jobs"])(
  "a redrive that reads %s while another leader sends its letters does not send them again",
  (slow) => {
    const { cluster, old, sent, endRead } = slowRedrive(slow, {});
    const [between] = cluster.followers();
    handTo(cluster, between);
    expect(cluster.good(redrive(between, {})).redriven).toBe(2);
    expect(finish(cluster, "ack")).toEqual([0, 1]);
    handTo(cluster, old);

    endRead();
    const code = cluster.refusal(sent);

    expect(finish(cluster, "ack")).toEqual([]);
    expect(code).toBe("not_leader");
  },
);

test("a redrive that waits to create the marks of letters leaves those of another leader alone", () => {
  const second = { partition: 0, offset: 1 };
  const { cluster, old, sent, endRead } = slowRedrive("dead", second);
  cluster.isolate(old);
  // This request waits for a quorum, and the creation of the marks waits behind it.
  void old.broker.deletions.deleteTopic({ id: 0, name: "nothing" });
  endRead();
  cluster.pass(1);
  old.isUp = false;
  cluster.until(() => cluster.leader() !== old);
  const between = cluster.leader();
  expect(cluster.good(redrive(between, second)).redriven).toBe(1);
  between.transport.tap = (delivery) => {
    const told = delivery.kind === "message" ? decodePeer(delivery.bytes) : undefined;
    return told?.kind === "raft" && told.message.kind === "readIndex" ? undefined : delivery;
  };
  old.isUp = true;
  cluster.heal();
  cluster.until(() => old.replica.appliedIndex === between.replica.appliedIndex);

  handTo(cluster, old);

  expect(cluster.refusal(sent)).toBe("redirect_to_leader");
  cluster.settle();
  expect(finish(cluster, "ack")).toEqual([1]);
});

test.each(["dead", "jobs"])(
  "a redrive whose topic is deleted while it reads %s ends, and the next one runs",
  (slow) => {
    const { cluster, old, sent, endRead } = slowRedrive(slow, {});
    cluster.good(old.broker.deletions.deleteTopic(old.broker.topic("dead")!));

    endRead();

    expect(cluster.refusal(sent)).toBe("topic_not_found");
    cluster.topic("dead");
    expect(cluster.good(redrive(old, {})).redriven).toBe(0);
  },
);
