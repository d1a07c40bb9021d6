// Several consumers share the partitions of a topic as members of a group.

import { describe, expect, test } from "bun:test";
import type { ContractClient } from "./client.ts";

let topics = 0;

export function memberTests(client: () => ContractClient): void {
  /** A topic with one record in each of four partitions, and the requests of the members of its group `g`. */
  async function group() {
    const topic = `members-${process.pid}-${topics++}`;
    await client().post("/broker/topics", { name: topic, partitions: 4 });
    const produce = (partition: number) =>
      client().post(`/broker/topics/${topic}/produce?partition=${partition}`, "x");
    for (const partition of [0, 1, 2, 3]) await produce(partition);
    const read = async (member: string, query = "") =>
      (await client().get(`/broker/consume/${topic}/g?member=${member}${query}`)).json;
    const commitOf = (member: string, page: { generation: number; commit: object }) => ({
      topic,
      group: "g",
      member,
      generation: page.generation,
      offsets: page.commit,
    });
    const members = `/broker/groups/${topic}/g/members`;
    return { topic, produce, read, commitOf, members };
  }

  describe("members of a group", () => {
    test("get a partition only when its owner has asked for the next page", async () => {
      const { read, commitOf, members, produce } = await group();
      const first = await read("a");
      expect(first).toMatchObject({ count: 4, partitions: [0, 1, 2, 3] });
      expect(await read("b")).toMatchObject({ count: 0, partitions: [] });
      expect((await client().post("/broker/commit", commitOf("a", first))).json.ok).toBeTrue();
      await produce(3);

      expect(await read("a")).toMatchObject({ count: 0, partitions: [0, 1] });

      expect(await read("b")).toMatchObject({
        messages: [{ partition: 3, offset: 1 }],
        partitions: [2, 3],
      });
      expect((await client().get(members)).json.members).toMatchObject([
        { member: "a", partitions: [0, 1], session_ms: 30_000 },
        { member: "b", partitions: [2, 3] },
      ]);
    });

    test("cannot commit once they are replaced, also not in a transaction", async () => {
      const { topic, read, commitOf, members } = await group();
      const old = await read("a", "&session_ms=100");
      const next = await read("b", "&wait_ms=20000");
      expect(next).toMatchObject({ count: 4, partitions: [0, 1, 2, 3] });
      const kv = [{ op: "put", key: `${topic}/done`, value: "x" }];
      const { member, generation, ...part } = commitOf("a", old);

      for (const [path, body] of [
        ["/broker/commit", commitOf("a", old)],
        ["/broker/commit", commitOf("b", old)],
        ["/broker/txn", { kv, commit: [commitOf("a", old)] }],
        ["/broker/txn", { kv, commit: [part], member, generation }],
      ] as const)
        await client().refused(client().post(path, body), "partition_reassigned");
      await client().refused(
        client().call("PUT", `${members}/a?generation=${generation}`),
        "partition_reassigned",
      );

      await client().refused(client().get(`/kv/${topic}/done`), "not_found");
      expect(
        (await client().call("PUT", `${members}/b?generation=${next.generation}`)).json.ok,
      ).toBeTrue();
      expect(
        (await client().post("/broker/txn", { kv, commit: [commitOf("b", next)] })).json.ok,
      ).toBeTrue();
    });

    test("give up partitions while they wait, and get them when another leaves", async () => {
      const { read, commitOf, members, produce } = await group();
      await client().post("/broker/commit", commitOf("a", await read("a")));
      const waiting = read("a", "&wait_ms=20000");
      let page = await read("b");
      while (page.partitions.length === 0) page = await read("b", "&wait_ms=20");
      await produce(page.partitions[0]);

      expect((await client().call("DELETE", `${members}/b`)).json.left).toBeTrue();

      expect(await waiting).toMatchObject({ count: 1, partitions: [0, 1, 2, 3] });
      expect((await client().call("DELETE", `${members}/b`)).json.left).toBeFalse();
    });

    test("keep others from changing the offsets, but not from reading", async () => {
      const { topic, read, members } = await group();
      await read("a");
      const commit = { topic, group: "g", partition: 0, offset: 0 };
      const reset = () => client().post(`/broker/groups/${topic}/g/reset`, { to: "latest" });

      await client().refused(client().post("/broker/commit", commit), "wrong_group_mode");
      await client().refused(
        client().post("/broker/txn", { commit: [commit] }),
        "wrong_group_mode",
      );
      await client().refused(reset(), "wrong_group_mode");
      expect((await client().get(`/broker/consume/${topic}/g`)).json.count).toBe(4);

      await client().call("DELETE", `${members}/a`);
      expect((await reset()).json.ok).toBeTrue();
    });

    test("are refused what they cannot do", async () => {
      const { topic, read } = await group();
      await client().call("PUT", `/broker/groups/${topic}/q`, { body: '{"mode":"queue"}' });

      expect((await read("a", "&offset=0")).parameter).toBe("member");
      expect((await read("a", "&paused=all")).parameter).toBe("paused");
      await client().refused(
        client().get(`/broker/consume/${topic}/q?member=a`),
        "wrong_group_mode",
      );
      const half = { topic, group: "g", offsets: { 0: 0 }, member: "a" };
      await client().refused(client().post("/broker/commit", half), "missing_fields");
      await client().refused(client().post("/broker/txn", { commit: [half] }), "missing_fields");
      expect(
        (await client().get("/broker/consume/no-such-topic/g?member=a")).json.partitions,
      ).toEqual([]);
    });
  });
}
