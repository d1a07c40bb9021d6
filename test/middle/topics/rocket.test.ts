// Tests in-memory ("rocket") topics on running nodes: no offset is assigned twice after kills and leadership changes, and reads go to the
// leader.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { Prng } from "../../support/prng.ts";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { producePath, send, write } from "../../support/process/cluster-client.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, produce, produceBatch } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "rockets";
const { ROCKET_ROUNDS = "6" } = process.env;
const ROUNDS = Number(ROCKET_ROUNDS);
const PARTITIONS = 3;

const shape = { name: TOPIC, partitions: PARTITIONS, mode: "rocket" };

test(`${ROUNDS} kills during writes assign no offset twice, and committed offsets do not change`, async () => {
  const dataDir = testDirectory();
  const random = new Prng(1);
  const ends = new Array<number>(PARTITIONS).fill(0);
  const committed = new Array<number>(PARTITIONS).fill(-1);
  let answered = 0;
  for (let round = 0; round < ROUNDS; round++) {
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    const { url } = node;
    const made = await call(url, "/broker/topics", {
      method: "POST",
      body: JSON.stringify(shape),
    });
    expect(made.status).toBe(200);
    const listed = (await (await call(url, `/broker/topics/${TOPIC}`)).json()) as {
      readonly partition_details: readonly {
        readonly start_offset: number;
        readonly next_offset: number;
      }[];
    };
    for (const [partition, range] of listed.partition_details.entries()) {
      expect(range.next_offset).toBe(range.start_offset);
      expect(range.next_offset).toBeGreaterThanOrEqual(ends[partition] ?? 0);
      const path = `/broker/consume/${TOPIC}/g/${partition}`;
      const page = (await (await call(url, path)).json()) as {
        readonly committed_offset: number | null;
      };
      expect(page.committed_offset ?? -1).toBeGreaterThanOrEqual(committed[partition] ?? -1);
    }
    let isOver = false;
    /** Writes batches to one partition, one after the other. The returned offsets must increase. */
    const writer = async (partition: number): Promise<void> => {
      while (!isOver) {
        const target = { topic: TOPIC, partition };
        const values = Array.from({ length: 1 + random.below(5000) }, (_, i) => `v${i}`);
        const reply = await (random.below(2) === 0
          ? produceBatch(url, target, values)
          : produce(url, target, "one"));
        expect(reply).toMatchObject({ status: 200, partition, batchId: 0 });
        expect(reply.offset).toBeGreaterThanOrEqual(ends[partition] ?? 0);
        ends[partition] = reply.offset + reply.count;
        answered += reply.count;
        const offset = reply.offset + reply.count - 1;
        const commit = { topic: TOPIC, group: "g", partition, offset };
        const body = JSON.stringify(commit);
        if (random.below(10) > 0) continue;
        const said = await call(url, "/broker/commit", { method: "POST", body });
        if (said.status === 200) committed[partition] = offset;
      }
    };
    const writers = Array.from({ length: PARTITIONS }, (_, partition) =>
      writer(partition).catch((error: unknown) => {
        if (!isOver) throw error;
      }),
    );
    const wanted = answered + 1000;
    await Bun.sleep(100 + random.below(500));
    await waitUntil("the round has written records", () => answered > wanted);
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const page = (await (
        await call(url, `/broker/consume/${TOPIC}/r/${partition}?offset=0&limit=1000`)
      ).json()) as { readonly messages: readonly { readonly offset: number }[] };
      const offsets = page.messages.map(({ offset }) => offset);
      expect(offsets).toEqual(offsets.map((_, i) => (offsets[0] ?? 0) + i));
    }
    isOver = true;
    await node.kill("SIGKILL");
    await Promise.all(writers);
  }
  expect(answered).toBeGreaterThan(ROUNDS * 1000);
});

test("in a cluster, reads and writes go to the leader, and offsets never go back after leadership changes", async () => {
  await using cluster = await startCluster();
  const first = await cluster.leader();
  expect((await send(first, "POST", "/broker/topics", { ...shape, partitions: 1 })).status).toBe(
    200,
  );
  let end = 0;
  for (let lead = 0; lead < 4; lead++) {
    const leader = await cluster.leader();
    const offsets: number[] = [];
    await cluster.until("records are taken", async () => {
      const reply = await write(leader, TOPIC, `lead ${lead}`);
      if (reply.status === 200) offsets.push(reply.fields.offset ?? -1);
      return offsets.length === 20 ? true : undefined;
    });
    expect(offsets[0]).toBeGreaterThanOrEqual(end);
    expect(offsets).toEqual(offsets.map((_, i) => (offsets[0] ?? 0) + i));
    end = (offsets.at(-1) ?? 0) + 1;

    const consume = `/broker/consume/${TOPIC}/g/0?offset=0&limit=100`;
    const page = await send(leader, "GET", consume);
    expect(page.fields.messages?.map(({ offset }) => offset)).toEqual(offsets);
    // These writes are not replicated, so they do not prove that the followers know the leader.
    await cluster.same();
    for (const follower of await cluster.followers()) {
      for (const [method, path] of [
        ["GET", consume],
        ["GET", `/broker/tail/${TOPIC}/0?offset=0`],
        ["POST", producePath(TOPIC)],
      ] as const) {
        const reply = await send(follower, method, path, method === "POST" ? "x" : undefined);
        expect(reply.status).toBe(307);
        expect(reply.headers.get("location")).toBe(`${leader.url}${path}`);
      }
    }
    await next(leader, lead % 2 === 1);
  }

  /** Transfers leadership to another node, or kills the leader. */
  async function next(leader: ClusterNode, isKilled: boolean): Promise<void> {
    const [to] = await cluster.followers();
    const tail = leader.ask(`/broker/tail/${TOPIC}/0`);
    const ended = tail.then((reply) => reply.text()).catch(() => "");
    await tail;
    if (isKilled) {
      await leader.kill("SIGKILL");
      await cluster.until("another leads", async () => {
        const now = await cluster.leaderNow();
        return now !== undefined && now !== leader ? true : undefined;
      });
      leader.start();
      await cluster.ready();
      return;
    }
    await cluster.transfer(to);
    expect(await ended).toContain('"reason":"not_leader"');
  }
});
