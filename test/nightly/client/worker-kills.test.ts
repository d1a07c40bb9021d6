// The `ayder-worker` of the installed tarball and wheel runs sound tasks beside bad ones on three nodes, while a
// child, the parent and the leader are killed, and deployments replace the worker: two bad ones, and a good one.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { waitUntil } from "../../support/process/node.ts";
import { startWatched } from "../../support/workers/probes.ts";
import { LANGUAGES, Scene } from "../../support/workers/scene.ts";

const PER_ROUND = 400;
const LEASE_MS = 3000;
const OPTIONS = `--processes 4 --lease ${LEASE_MS / 1000} --stop-timeout 1 --grace 1`;
/** The default attempts. Each of the three kills may cost a sound task one. */
const ENV = { ATTEMPTS: "5", NODE_OPTIONS: "--max-old-space-size=96" };

for (const { title, isThere, install, heapReason } of LANGUAGES)
  test.if(isThere)(
    `${title} stores each of 2,400 tasks once, and only the bad ones die`,
    async () => {
      const client = await install.packaged(testDirectory());
      await using cluster = await startCluster();
      await using scene = new Scene(
        client,
        cluster.nodes.map(({ url }) => url),
        ENV,
      );
      const tags: string[] = [];
      /** Sends more sound tasks, which take so long each. */
      async function send(ms: number): Promise<void> {
        const more = Array.from({ length: PER_ROUND }, (_, i) => `sound-${tags.length + i}`);
        tags.push(...more);
        await Promise.all(
          more.map((tag) => scene.tasks.send("block", { tag, ms }, { priority: "low" })),
        );
      }
      /** Sends more, and waits until some have run. */
      async function load(): Promise<void> {
        const runs = scene.notes("begun").length;
        await send(5);
        await scene.until("tasks run", () => scene.notes("begun").length > runs + 20);
      }
      /** Waits for a run of the blocking task. On a slow machine, it may have ended before a kill. */
      const blocks = (runs: number) =>
        scene.until(
          "it blocks",
          async () =>
            scene.attempts("blocking").length >= runs || (await scene.count("blocking")) > 0,
        );

      // No sound worker runs beside the bad ones, so the whole backlog is at their mercy.
      const nowhere = `http://127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
      const astray = startWatched(scene, OPTIONS, { NODES: nowhere });
      await send(100);
      const crashing = scene.start(OPTIONS, { CRASH_MS: "1500" });
      expect(await crashing.exited()).toBe(1);
      expect(crashing.printed.stderr).toContain("The port is taken");
      expect([await astray.health(), await astray.stop(), astray.printed.stdout]).toEqual([
        503,
        0,
        "",
      ]);
      expect((await scene.tasks.counts()).dead).toBe(0);

      await scene.tasks.send("block", { tag: "blocking", ms: 3 * LEASE_MS });
      await scene.tasks.send("exhaust", { tag: "heap" });
      await scene.tasks.send("overrun", { tag: "spinning", program: true });

      const first = scene.start(OPTIONS);
      process.kill((await scene.noted("begun", "blocking")).pid, "SIGKILL");
      await load();
      await blocks(2);

      await load();
      await first.stop("SIGKILL");
      await scene.gone();
      const second = scene.start(OPTIONS);
      await blocks(3);

      await load();
      const leader = await cluster.leader();
      await leader.kill();
      leader.start();
      await load();

      const third = scene.start(OPTIONS);
      await third.ready();
      await load();
      expect(await second.stop()).toBe(0);
      const blockedBefore = scene.attempts("blocking").length;

      for (const tag of ["blocking", "dead-heap", "dead-spinning"]) await scene.stored(tag);
      await waitUntil(
        "all tasks have ended",
        async () => {
          const { waiting, running, scheduled } = await scene.tasks.counts();
          return waiting + running + scheduled === 0;
        },
        300_000,
      );
      expect(await third.stop()).toBe(0);
      await scene.gone();

      const counts: Record<string, number> = {};
      const all = [...tags, "blocking", "heap", "spinning"];
      for (let at = 0; at < all.length; at += 100) {
        const some = all.slice(at, at + 100);
        const entries = await scene.ayder.keys.getMany(some.map((tag) => `${scene.set}/${tag}`));
        for (const [i, tag] of some.entries()) counts[tag] = entries[i]?.json<number>() ?? 0;
      }
      expect(Object.entries(counts).filter(([, count]) => count !== 1)).toEqual([
        ["heap", 0],
        ["spinning", 0],
      ]);
      expect((await scene.tasks.counts()).dead).toBe(2);
      expect(
        Object.fromEntries(scene.notes("dead").map(({ tag, reason }) => [tag, reason])),
      ).toEqual({
        heap: expect.stringContaining(heapReason),
        spinning: expect.stringMatching(/The handler has not ended/),
      });
      // Its first run, and one for each of three kills and a deadline.
      expect(scene.attempts("blocking").length).toBeLessThanOrEqual(Math.min(5, blockedBefore + 1));
      console.log(
        `${title}: ${scene.notes("begun").length} runs; the blocking task's attempts: ${scene.attempts("blocking")}`,
      );
    },
    600_000,
  );
