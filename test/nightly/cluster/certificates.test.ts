// Renews certificates that expire after some seconds with the commands of docs/operating/tls.md while clients write,
// and after they have expired. For a longer test: `RENEWALS=8`.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync } from "node:fs";
import { CertificateSteps } from "../../support/certificates/documented-steps.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Prng } from "../../support/prng.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { headersOf } from "../../support/process/node-client.ts";

const { CERTIFICATE_S = "60", RENEWALS = "2" } = process.env;
const VALID_S = Number(CERTIFICATE_S);
setDefaultTimeout(120_000 + Number(RENEWALS) * (VALID_S + 20) * 1000);
/** Longest time that a leader election may take on a busy machine. */
const ELECTION_MS_MAX = 8000;
const ATTEMPT_MS_MAX = 2000;
/** Time between two writes of a client. */
const PAUSE_MS = 50;

// The tests run at the same time, because each mostly waits for its certificates to expire.
const directory = temporaryDirectory();
afterAll(directory.clean);

// The test's own requests accept any certificate. The measured clients verify certificates.
const { NODE_TLS_REJECT_UNAUTHORIZED: before = "" } = process.env;
beforeAll(() => {
  process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = "0";
});
afterAll(() => {
  process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = before;
});

/** A client that writes records one by one, and accepts only TLS certificates that are currently valid. */
class StrictWriter {
  writes = 0;
  longestMs = 0;
  readonly refusals = new Map<string, number>();
  ca: string;
  readonly #cluster: Cluster;
  readonly #keepalive: boolean;
  readonly #done: Promise<void>;
  #isOver = false;

  constructor(cluster: Cluster, ca: string, keepalive: boolean) {
    this.#cluster = cluster;
    this.ca = ca;
    this.#keepalive = keepalive;
    this.#done = this.#run();
  }

  async #run(): Promise<void> {
    let target = this.#cluster.node(0).url;
    let lastMs = performance.now();
    for (let turn = 0; !this.#isOver; turn++) {
      const said = await this.#write(target).catch((error: unknown) =>
        String((error as { readonly code?: unknown }).code ?? error),
      );
      if (said === undefined) {
        this.writes += 1;
        this.longestMs = Math.max(this.longestMs, performance.now() - lastMs);
        lastMs = performance.now();
        await Bun.sleep(PAUSE_MS);
      } else if (said.startsWith("https:")) target = said;
      else {
        this.refusals.set(said, (this.refusals.get(said) ?? 0) + 1);
        target = this.#cluster.node(turn % 3).url;
        await Bun.sleep(10);
      }
    }
  }

  /** Sends one write. Returns undefined if the record is stored, otherwise the URL of the leader or the error. */
  async #write(url: string): Promise<string | undefined> {
    const reply = await fetch(`${url}/broker/topics/strict/produce?partition=0`, {
      method: "POST",
      body: "a record",
      headers: headersOf(url),
      redirect: "manual",
      keepalive: this.#keepalive,
      signal: AbortSignal.timeout(ATTEMPT_MS_MAX),
      tls: { ca: this.ca, rejectUnauthorized: true, checkServerIdentity: () => undefined },
    });
    const { leader_url, error } = (await reply.json()) as Record<string, string | undefined>;
    return reply.status === 200 ? undefined : (leader_url ?? error);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }
}

const renewalsOf = (node: ClusterNode): number =>
  node.newLines.filter(({ event }) => event === "certificate_renewed").length;

/** Runs the renewal commands and waits until every node reports that it has loaded the new certificates. */
async function renew(cluster: Cluster, steps: CertificateSteps, commands: string): Promise<void> {
  const before = cluster.nodes.map(renewalsOf);
  await steps.run(commands);
  await cluster.until("every node has its new files", () =>
    cluster.nodes.every((node, i) => renewalsOf(node) > (before[i] ?? 0)),
  );
}

const start = (steps: CertificateSteps): Promise<Cluster> =>
  startCluster({
    isHttps: true,
    isTls: false,
    envOf: (node) => steps.envOf(`node${node + 1}`),
  });

test.concurrent("renewing certificates and their authority under load delays no write longer than an election, and loses none", async () => {
  const path = mkdtempSync(`${directory.path}/`);
  const steps = await CertificateSteps.begin(path, VALID_S);
  await using cluster = await start(steps);
  const random = new Prng(7);
  await using load = new ClusterLoad(cluster, {
    topic: "certificates",
    partitions: 2,
    clients: 3,
    random,
  });
  await load.createTopic();
  const writers = [true, false].map(
    (keepalive) => new StrictWriter(cluster, steps.read("certs/ca.pem"), keepalive),
  );
  const believe = (ca: string): void => {
    for (const writer of writers) writer.ca = ca;
  };

  for (let renewal = 0; renewal < Number(RENEWALS); renewal++) {
    const endMs = Date.now() + VALID_S * 1000;
    load.start();
    if (renewal % 2 === 0)
      for (const commands of steps.commandsOf("Renew certificates"))
        await renew(cluster, steps, commands);
    else {
      const [both = "", certificates = "", next = ""] = steps.commandsOf("Change the CA");
      await renew(cluster, steps, both);
      believe(steps.read("both.pem"));
      await renew(cluster, steps, certificates);
      await renew(cluster, steps, next);
      believe(steps.read("certs/ca.pem"));
    }
    // Restart a follower: it must rejoin with only the renewed certificate files.
    const followers = await cluster.followers();
    const killed = followers[renewal % followers.length];
    await killed?.kill();
    killed?.start();
    await cluster.ready();
    await load.more(10);
    await load.stop();
    const halfMs = endMs - (VALID_S * 1000) / 2;
    await Bun.sleep(new Date(halfMs));
  }

  for (const writer of writers) await writer.stop();
  const figures = writers.map(({ writes, longestMs, refusals }) => ({
    writes,
    longestMs: Math.round(longestMs),
    refusals: Object.fromEntries(refusals),
  }));
  console.log(JSON.stringify(figures));
  expect(await load.check(true)).toEqual([]);
  const lines = cluster.nodes.flatMap((node) => node.lines);
  expect(lines.filter(({ event }) => event === "peer_went_back")).toEqual([]);
  for (const { writes, longestMs } of figures) {
    expect(writes).toBeGreaterThan(10);
    expect(longestMs).toBeLessThan(ELECTION_MS_MAX);
  }
});

test.concurrent.each(["Renew certificates", "Renew expired certificates"])(
  "nodes with expired certificates connect again after the commands of '%s', without a restart",
  async (heading) => {
    const path = mkdtempSync(`${directory.path}/`);
    const steps = await CertificateSteps.begin(path, VALID_S);
    const endMs = Date.now() + VALID_S * 1000;
    await using cluster = await start(steps);
    await Bun.sleep(new Date(endMs));
    for (const node of await cluster.followers()) {
      await node.kill();
      node.start();
    }
    await cluster.until("nobody leads", async () => {
      const replies = cluster.nodes.map((node) => node.ask("/ready").catch(() => undefined));
      return (await Promise.all(replies)).every((reply) => reply?.status === 503);
    });
    const processes = cluster.nodes.map((node) => node.process.pid);

    for (const commands of steps.commandsOf(heading)) await steps.run(commands);
    await cluster.ready();
    await cluster.leader();
    expect(cluster.nodes.map((node) => node.process.pid)).toEqual(processes);
  },
);
