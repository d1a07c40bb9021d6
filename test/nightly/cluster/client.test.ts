// The client library on three nodes whose leader is killed and frozen, while its consumers and workers are killed too.
// `ROUNDS=10 RECORDS=100000` kills and freezes the leader ten times each.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { startCluster } from "../../support/process/cluster.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 2);
const RECORDS = Number(process.env["RECORDS"] ?? 10_000);
const JOBS = RECORDS / 50;
const KEYS = 20;
const PROGRAM = join(import.meta.dir, "../../support/load/client-program.ts");

/** The time in which a member had a page of some partitions. */
interface Hand {
  readonly partitions: readonly number[];
  readonly fromMs: number;
  toMs: number;
}

function startProgram(role: string, urls: readonly string[], hands: Hand[]) {
  const child = Bun.spawn([process.execPath, PROGRAM, role, ...urls], {
    stdin: "pipe",
    stdout: "pipe",
  });
  const output = new Response(child.stdout).text();
  return async (how: "kill" | "stop") => {
    if (how === "kill") child.kill("SIGKILL");
    else await child.stdin.end();
    const endMs = how === "kill" ? Date.now() : Number.POSITIVE_INFINITY;
    const status = await child.exited;
    let hand: Hand | undefined;
    for (const line of (await output).split("\n").filter(Boolean)) {
      const { took, isDone, atMs } = JSON.parse(line);
      if (took !== undefined) {
        hand = { partitions: took, fromMs: atMs, toMs: endMs };
        hands.push(hand);
      } else if (isDone && hand !== undefined) hand.toMs = atMs;
    }
    expect(how === "kill" ? child.signalCode : status).toBe(how === "kill" ? "SIGKILL" : 0);
  };
}

test(
  "every record is stored once and counted once, and no page is in two hands",
  async () => {
    await using cluster = await startCluster();
    const urls = cluster.nodes.map(({ url }) => url);
    const ayder = new Ayder({ nodes: urls, timeoutMs: 60_000 });
    const ask = <T>(path: string, body?: object, method?: string) =>
      ayder.cluster.json<T>({
        path,
        body: body && JSON.stringify(body),
        method,
        isRepeatable: true,
      });
    await ask("/broker/topics", { name: "orders", partitions: 6 });
    await ask("/broker/topics", { name: "jobs", partitions: 2 });
    await ask(
      "/broker/groups/jobs/mailer",
      { mode: "queue", lease_ms: 3000, max_attempts: 1000, backoff_ms: [0] },
      "PUT",
    );
    const hands: Hand[] = [];
    const roles = ["consume", "consume", "consume", "work", "work"];
    const programs = roles.map((role) => startProgram(role, urls, hands));

    // Each fault has its share of the records, which are produced while it happens.
    const sums = Array.from({ length: KEYS }, () => 0);
    const share = RECORDS / (2 * ROUNDS);
    const produce = async (first: number, caller: number) => {
      for (let n = first + caller; n < first + share; n += 50) {
        await ayder.produce("orders", { n }, { key: `u${n % KEYS}` });
        sums[n % KEYS] = (sums[n % KEYS] ?? 0) + n;
        if (caller === 0) await ayder.produce("jobs", `${n / 50}`);
        await Bun.sleep(10);
      }
    };
    const lateMs: number[] = [];
    for (let fault = 0; fault < 2 * ROUNDS; fault++) {
      const leader = await cluster.leader();
      const producing = Promise.all(
        Array.from({ length: 50 }, (_, caller) => produce(fault * share, caller)),
      );
      await Bun.sleep(200 + Math.random() * 300);
      if (fault % 2 === 0) await leader.kill("SIGKILL");
      else leader.pause();
      const startMs = performance.now();
      const hasty = new Ayder({ nodes: [leader.url], timeoutMs: 300 }).produce("other", "x");
      // `rejects` would run the event loop inside this call, and Bun can then stop reading the output of a node.
      expect(await hasty.catch((error: unknown) => error)).toMatchObject({ code: "unreachable" });
      lateMs.push(performance.now() - startMs - 300);
      const victim = Math.floor(Math.random() * roles.length);
      await programs[victim]?.("kill");
      programs[victim] = startProgram(roles[victim] ?? "", urls, hands);
      // The calls must end while the old leader is still away.
      await producing;
      if (fault % 2 === 0) leader.start();
      else leader.resume();
      await cluster.ready(cluster.nodes);
    }

    const rows = async (sql: string) =>
      (await ask<{ rows: unknown[][] }>("/broker/sql?consistency=linearizable", { sql })).rows;
    expect(await rows("select count(*), count(distinct value) from orders")).toEqual([
      [RECORDS, RECORDS],
    ]);
    await cluster.until("all is processed", async () => {
      const { lag } = await ask<{ lag: number }>("/broker/groups/orders/billing").catch(() => ({
        lag: 1,
      }));
      const { ready, leased, delayed } = await ask<Record<string, number>>(
        "/broker/groups/jobs/mailer",
      );
      return lag === 0 && ready === 0 && leased === 0 && delayed === 0 ? true : undefined;
    });
    await Promise.all(programs.map((end) => end("stop")));
    const counter = async (key: string) =>
      Number(atob((await ask<{ value: string }>(`/kv/${key}`)).value));
    expect(await Promise.all(sums.map((_, key) => counter(`usage/u${key}`)))).toEqual(sums);
    for (let job = 0; job < JOBS; job++) expect(await counter(`mailed/${job}`)).toBe(1);
    const inTwoHands = hands.flatMap((one, i) =>
      hands
        .slice(i + 1)
        .filter(
          (other) =>
            other.fromMs < one.toMs &&
            one.fromMs < other.toMs &&
            other.partitions.some((at) => one.partitions.includes(at)),
        )
        .map((other) => [one, other]),
    );
    expect(inTwoHands).toEqual([]);
    console.log(
      `${hands.length} pages; a call ended at most ${Math.round(Math.max(...lateMs))} ms after its deadline`,
    );
  },
  120_000 + ROUNDS * 60_000,
);

test("a bad record has one letter, though the leader dies before it confirms that letter", async () => {
  await using cluster = await startCluster();
  const leader = await cluster.leader();
  let letters = 0;
  const ayder = new Ayder({
    nodes: cluster.nodes.map(({ url }) => url),
    timeoutMs: 120_000,
    fetch: async (url, init) => {
      const reply = await fetch(url, init);
      if (!reply.ok || !`${init.body}`.includes("origin_offset") || ++letters > 1) return reply;
      await leader.kill("SIGKILL");
      throw new Error("The reply is lost");
    },
  });
  for (const value of ["1", "bad", "2", "bad", "4"])
    await ayder.produce("in", value, { partition: 0 });

  const consumer = ayder.consume(
    "in",
    "g",
    (messages, txn) => messages.map((message) => txn.add("sums/in", message.json<number>())),
    { deadLetter: "dead", maxAttempts: 1, onError: () => undefined },
  );
  await cluster.until("all is processed", async () =>
    (await ayder.keys.get("sums/in"))?.text() === "7" ? true : undefined,
  );
  await consumer.stop();

  expect(letters).toBeGreaterThan(1);
  expect((await ayder.sql("select count(*) as n from dead")).rows).toEqual([{ n: 2 }]);
}, 300_000);
