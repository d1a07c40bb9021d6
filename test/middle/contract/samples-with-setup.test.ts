// Runs the examples of the documentation that need more than one plain node: a cluster, a browser or Prometheus.
// Each example is read from its page, and only its addresses are changed.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { program, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";
import { blocksOf } from "../../support/process/samples.ts";

setDefaultTimeout(300_000);
const HTTP = "docs/reference/http.md";

/** Returns the code block of a documentation page that starts with `beginning`, and the block after it. */
async function sampleOf(page: string, beginning: string): Promise<[code: string, next: string]> {
  const blocks = blocksOf(await Bun.file(page).text()).map(({ body }) => body.trim());
  const i = blocks.findIndex((body) => body.startsWith(beginning));
  if (i < 0) throw new Error(`No example of ${page} begins with ${beginning}`);
  return [blocks[i] as string, blocks[i + 1] ?? ""];
}

/** Runs commands that must succeed, and returns what they print. */
async function run(script: string, directory = testDirectory()): Promise<string> {
  const ayder = `ayder() { ${program.map((word) => `'${word}'`).join(" ")} "$@"; }`;
  const shell = Bun.spawn(["bash", "-ec", `${ayder}; H='Authorization: Bearer dev'; ${script}`], {
    cwd: directory,
    stderr: "pipe",
  });
  const [printed, complaints] = await Promise.all([shell.stdout.text(), shell.stderr.text()]);
  expect(await shell.exited, printed + complaints).toBe(0);
  return printed;
}

test.if(hasTools("curl"))(
  "the requests for clusters follow a redirect, transfer the leadership and replace a node",
  async () => {
    await using cluster = await startCluster({ spares: 1 });
    const fourth = cluster.node(3);
    fourth.start();
    /** Repeats a request while it is refused: a new node must catch up before it can be promoted. */
    const send = (command: string, to: () => Promise<ClusterNode>) =>
      cluster.until(`${command} succeeds`, async () => {
        const script = command
          .replace(/localhost:\d+/, new URL((await to()).url).host)
          .replace("10.0.0.4:7000", fourth.raftAddress)
          .replace("http://10.0.0.4:1109", fourth.url);
        const reply = JSON.parse(await run(script)) as { ok: boolean; index?: number };
        return reply.ok ? reply : undefined;
      });

    const [redirected] = await sampleOf(HTTP, "curl --location-trusted");
    expect(await send(redirected, () => cluster.follower())).toMatchObject({ synced: true });
    for (const path of ["transfer", "membership/add"]) {
      const [commands, shown] = await sampleOf(HTTP, `curl -X POST localhost:1109/ha/${path}`);
      const replies = shown.split("\n").map((line) => JSON.parse(line));
      for (const [i, command] of commands.split("\n").entries()) {
        const reply = await send(command, () => cluster.leader());
        expect(reply).toEqual({ ...replies[i], index: reply.index });
      }
    }
    const members = await cluster.members(await cluster.leader());
    expect(members.map(({ node_id }) => node_id).sort()).toEqual(["node2", "node3", "node4"]);
  },
);

test.if(hasTools("chromium", "curl"))("a page of another origin follows a topic", async () => {
  await using site = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => new Response("A page"),
  });
  const env = { RF_CORS_ORIGINS: site.url.origin };
  await using node = await startNode({ dataDir: testDirectory(), env });
  const produce = (body: string) =>
    call(node.url, "/broker/topics/orders/produce", { method: "POST", body });
  await produce("creates the topic");
  const [create] = await sampleOf(HTTP, "curl -X POST localhost:1109/auth/token");
  const { token } = JSON.parse(await run(create.replace("localhost:1109", new URL(node.url).host)));

  await using browser = await launchBrowser();
  const page = await browser.newPage();
  await page.goto(site.url.href);
  const [follow] = await sampleOf(HTTP, "new EventSource");
  await page.evaluate(`new Promise((opened, failed) => {
    const token = "${token}";
    const source = ${follow.replace("https://node1.example:1109", node.url)};
    window.received = new Promise((resolve) => (source.onmessage = ({ data }) => resolve(data)));
    source.onopen = () => opened();
    source.onerror = () => failed(new Error("The tail was refused"));
  })`);
  await produce("news");
  expect(JSON.parse(await page.evaluate("received"))).toMatchObject({ value: "news" });
});

test.if(hasTools("promtool"))(
  "Prometheus accepts the jobs, and a node serves their paths",
  async () => {
    const directory = testDirectory();
    const [jobs] = await sampleOf("docs/reference/metrics.md", "scrape_configs");
    await Bun.write(join(directory, "ayder-token"), "dev");
    await Bun.write(join(directory, "prometheus.yml"), jobs.replace("/etc/prometheus", directory));
    await run("promtool check config prometheus.yml", directory);
    await using node = await startNode({ dataDir: join(directory, "data") });
    const parsed = Bun.YAML.parse(jobs) as { scrape_configs: { metrics_path?: string }[] };
    for (const { metrics_path = "/metrics" } of parsed.scrape_configs)
      expect(await (await fetch(node.url + metrics_path)).text()).toStartWith("# HELP");
  },
);
