// Real log shippers and loggers, configured as docs/concepts/senders.md prints it, send to one follower of three default nodes
// while the leadership is transferred, and then while the leader is killed.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { blocksOf, runSamples, samplesOf } from "../../support/process/samples.ts";
import { PAGE, SENDERS, type Sender } from "../../support/shippers/programs.ts";

/** The load: so many events after each pause. */
const [BURST, PAUSE_MS] = [5, 25];
/** Events before and after each fault. They last longer than a sender holds a batch back, so requests meet the fault. */
const MARGIN = 250;
/** Few requests are under way at any moment, so one transfer could miss them all. */
const TRANSFERS = 4;
const ARRIVAL_MS_MAX = 60_000;

/** The versions in the page's table, by the anchor of the program's section. */
const VERSIONS = new Map(
  PAGE.matchAll(/^\| \[.*\]\(#(.*?)\).*? \| (\d+\.\d+)/gm).map(([, name, it]) => [name, it]),
);

/** The names of the events in a sender's topic, as a node has them. */
async function stored(node: ClusterNode, { topic, namesOf }: Sender): Promise<unknown[]> {
  const reply = await node.ask(`/broker/tail/${topic}?until=end&encoding=b64`);
  const text = await reply.text();
  if (reply.status === 404 || reply.status === 503) return [];
  expect(reply.status, text).toBe(200);
  const lines = text.split("\n").filter((line) => line !== "");
  return await namesOf(lines.map((line) => Buffer.from(JSON.parse(line).value_b64, "base64")));
}

test("the page gives a version for exactly the programs that run here", () => {
  expect([...VERSIONS.keys()]).toEqual(SENDERS.map(({ name }) => name));
});

test.if(hasTools("bash", "curl"))(
  "the page's commands for a node work",
  async () => {
    const samples = samplesOf(blocksOf(PAGE)).filter(({ script }) => /^(ayder|curl) /.test(script));
    const outputs = await runSamples(samples);
    expect(outputs.map(({ status }) => status)).toEqual([0, 0]);
    expect(outputs.map(({ printed }) => printed).join()).not.toContain('"ok":false');
  },
  60_000,
);

for (const sender of SENDERS)
  test.if(sender.isInstalled)(
    `${sender.name} loses no event in a transfer, and ${sender.retries ? "none in" : "goes on after"} a kill`,
    async () => {
      expect(/\d+\.\d+/.exec(await sender.version())?.[0]).toBe(VERSIONS.get(sender.name));
      const kafka: string[] = [];
      await using cluster = await startCluster({
        hasFullSegments: true,
        envOf(number, url) {
          if (!sender.needsKafka) return {};
          const { hostname } = new URL(url);
          kafka[number] = `${hostname}:${freePorts(hostname, 1)[0]}`;
          return { RF_KAFKA_ADDR: kafka[number] };
        },
      });
      const follower = await cluster.follower();
      const folder = testDirectory();
      const output = () => readFileSync(join(folder, "output"), "utf8");
      await using program = await sender.start({
        folder,
        url: follower.url,
        kafka: kafka[follower.number] ?? "",
      });
      const sent: string[] = [];

      async function burst(): Promise<void> {
        const names = Array.from({ length: BURST }, (_, i) => `event-${sent.length + i}`);
        sent.push(...names);
        await program.send(names);
        await Bun.sleep(PAUSE_MS);
      }

      /** Sends events before, during and after a fault. Returns those that followed it. */
      async function sendAround(fault: () => Promise<void>): Promise<string[]> {
        for (let i = 0; i < MARGIN; i += BURST) await burst();
        const ended = fault().then(() => true);
        while (!(await Promise.race([ended, burst()])));
        for (let i = 0; i < MARGIN; i += BURST) await burst();
        return sent.slice(-MARGIN);
      }

      /** Waits for these events, and checks that each record is one of the events that were sent. */
      async function expectStored(phase: string, wanted: readonly string[]): Promise<Set<unknown>> {
        const deadline = performance.now() + ARRIVAL_MS_MAX;
        for (;;) {
          const names = await stored(follower, sender);
          const distinct = new Set(names);
          expect([...distinct.difference(new Set(sent))]).toEqual([]);
          const missing = wanted.filter((name) => !distinct.has(name));
          if (missing.length === 0 || performance.now() > deadline) {
            const counts = `${distinct.size} of ${sent.length}, ${names.length - distinct.size} repeated`;
            console.log(`${sender.name} after ${phase}: ${counts}`);
            expect(missing, output().slice(-4000)).toEqual([]);
            return distinct;
          }
          await Bun.sleep(500);
        }
      }

      await burst();
      await expectStored("its start", sent);

      await sendAround(async () => {
        for (let i = 0; i < TRANSFERS; i++) {
          await cluster.transfer((await cluster.followers()).find((node) => node !== follower));
          await Bun.sleep(300);
        }
      });
      await expectStored("the transfers", sent);

      const leader = await cluster.leader();
      expect(leader).not.toBe(follower);
      const later = await sendAround(async () => {
        await leader.kill();
        await cluster.leader();
        await cluster.ready();
      });
      const found = await expectStored("the kill", sender.retries ? sent : later);
      // The page promises that a sender without retries tells of its loss.
      if (found.size < sent.length) expect(output()).toContain("Logs were lost");
    },
    600_000,
  );
