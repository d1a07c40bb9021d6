// A consumer commits each page together with what its handler did, or not at all.

import { expect, test } from "bun:test";
import { Ayder, type PageHandler } from "../../../../src/client/mod.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

async function started() {
  const node = await startHttpNode();
  const ayder = new Ayder({ nodes: [node.url] });
  for (const name of ["in", "out"])
    await ayder.cluster.text({
      path: "/broker/topics",
      body: JSON.stringify({ name, partitions: 1 }),
    });
  const value = Uint8Array.of(0xef, 0xbb, 0xbf, 0xff, 0);
  await ayder.transact((txn) => txn.produce("in", value, { key: "k", headers: { a: "b" } }));
  const copy: PageHandler = (messages, txn) => {
    for (const { bytes, key, headers } of messages) txn.produce("out", bytes, { key, headers });
  };
  const copied = async (waitMs = 0) =>
    (
      await ayder.cluster.json<{ messages: object[] }>({
        path: `/broker/consume/out/g?encoding=b64&wait_ms=${waitMs}`,
      })
    ).messages;
  const once = [expect.objectContaining({ value_b64: value.toBase64(), headers: { a: "b" } })];
  return { ayder, url: node.url, copy, copied, once, [Symbol.asyncDispose]: node.stop };
}

test("a page whose handler throws stores nothing, and comes again", async () => {
  await using world = await started();
  const errors: unknown[] = [];
  const handler: PageHandler = (...page) => {
    world.copy(...page);
    if (errors.length === 0) throw new Error("first");
  };

  const consumer = world.ayder.consume("in", "g", handler, {
    onError: (error) => errors.push(error),
  });
  await world.copied(20_000);
  await consumer.stop();

  expect(await world.copied()).toEqual(world.once);
  expect(errors).toEqual([new Error("first")]);
  expect(await world.ayder.cluster.json({ path: "/broker/groups/in/g/members" })).toMatchObject({
    members: [],
  });
});

test("a handler is told when its page is lost, and its work is dropped", async () => {
  await using world = await started();
  const { cluster } = world.ayder;
  let pages = 0;
  const handler: PageHandler = async (messages, txn, signal) => {
    world.copy(messages, txn, signal);
    if (++pages > 1) return;
    const path = "/broker/groups/in/g/members";
    const { members } = await cluster.json<{ members: { member: string }[] }>({ path });
    await cluster.text({ method: "DELETE", path: `${path}/${members[0]?.member}` });
    while (!signal.aborted) await Bun.sleep(10);
  };

  const consumer = world.ayder.consume("in", "g", handler, { sessionMs: 2000 });
  await world.copied(20_000);
  await consumer.stop();

  expect(pages).toBe(2);
  expect(await world.copied()).toEqual(world.once);
});

test.each([
  [{}, 400],
  [{ timeoutMs: 60_000 }, 100],
  [{ limit: 200 }, 200],
])("with %j a page has %d records, and two writes for each fit", async (options, size) => {
  await using world = await started();
  const body = "x\n".repeat(799);
  await world.ayder.cluster.text({ path: "/broker/topics/in/produce-ndjson", body });
  const [sizes, all] = [[], Promise.withResolvers()];
  const handler = (messages, txn) => {
    for (const _ of messages) txn.produce("out", "a").produce("out", "b");
    sizes.push(messages.length);
    if (messages.at(-1).offset === 799) all.resolve();
  };

  const consumer = world.ayder.consume("in", "g", handler, options);
  await all.promise;
  await consumer.stop();

  expect(sizes).toEqual(Array(800 / size).fill(size));
});

test("a consumer that can never read says so", async () => {
  await using node = await startHttpNode({ RF_BEARER_TOKENS: "dev,reader-0123456789abcdef@read" });
  const ayder = new Ayder({ nodes: [node.url], token: "reader-0123456789abcdef" });

  const error = await ayder.consume("in", "g", () => undefined).done.catch((thrown) => thrown);

  expect(error).toMatchObject({ code: "forbidden" });
});

test("a consume that arrives after its consumer has stopped does not join the group again", async () => {
  await using world = await started();
  const late = Promise.withResolvers<string>();
  const delayed = new Ayder({
    nodes: [world.url],
    fetch: (url, init) => {
      if (!url.includes("/consume/")) return fetch(url, init);
      late.resolve(url.slice(world.url.length));
      return new Promise((_, reject) => init.signal?.addEventListener("abort", reject));
    },
  });
  const consumer = delayed.consume("in", "g", world.copy);
  const path = await late.promise;
  await consumer.stop();

  const outcome = await world.ayder.cluster.json({ path }).catch((error: unknown) => error);
  expect(outcome).toMatchObject({ code: "partition_reassigned" });
  expect(await world.ayder.cluster.json({ path: "/broker/groups/in/g/members" })).toMatchObject({
    members: [],
  });
});
