// A reload on the binary: what is open ends if it loses its right, and goes on otherwise. With and without HTTP threads, and
// through a follower.

import { expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { type NodeProcess, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

const USERS = ["removed", "moved", "kept"] as const;
const secretOf = (name: string): string => `secret-of-the-user-${name}`;
const user = (name: string, rights: string): string =>
  `[users.${name}]\nsecret = "${secretOf(name)}"\n${rights}\n`;
const TOKENS = 'bearer_tokens = "dev"\n';
const BEFORE = TOKENS + USERS.map((name) => user(name, 'consume = ["t", "u"]')).join("");
const AFTER = TOKENS + user("moved", 'consume = ["u"]') + user("kept", 'write = ["t"]');

const ask = (url: string, token: string, body?: object): Promise<Response> =>
  fetch(url, {
    headers: { authorization: `Bearer ${token}`, "ayder-forward": "1" },
    ...(body && { method: "POST", body: JSON.stringify(body) }),
  });

/** The first data of a reply, or else its error or the reason of its end. */
async function outcomeOf(reply: Promise<Response>): Promise<string> {
  let text = "";
  for await (const piece of (await reply).body ?? []) {
    text += Buffer.from(piece).toString();
    if (/NEWS|TkVXUw/.test(text)) return "data";
  }
  return /"(?:error|reason)":"(\w+)"/.exec(text)?.[1] ?? text;
}

/** Opens everything that can wait, as one user. Resolves once the streams are open. */
async function openAll(url: string, name: string): Promise<{ outcomes: Promise<string[]> }> {
  const secret = secretOf(name);
  const { token } = await (await ask(`${url}/auth/token`, secret, { topics: "t" })).json();
  const streams = [
    ask(`${url}/broker/tail/t`, secret),
    ask(`${url}/kv/t?watch=1`, secret),
    fetch(`${url}/broker/tail/t/0?access_token=${token}`),
  ];
  const polls = [
    ask(`${url}/broker/consume/t/g/0?wait_ms=30000`, secret),
    ask(`${url}/broker/consume/t/${name}?wait_ms=30000&member=m`, secret),
    ask(`${url}/broker/lease`, secret, { topic: "t", group: `q-${name}`, wait_ms: 30_000 }),
  ];
  const outcomes = Promise.all([...streams, ...polls].map(outcomeOf));
  await Promise.all(streams);
  return { outcomes };
}

function configFile(): string {
  const file = `${testDirectory()}/ayder.toml`;
  writeFileSync(file, BEFORE);
  return file;
}

function reload(file: string, text: string, nodes: readonly NodeProcess[]): void {
  writeFileSync(file, text);
  for (const { pid } of nodes) process.kill(pid, "SIGHUP");
}

/** @param urls The leader, and the follower if the clients use one. */
async function revoke(urls: readonly string[], change: () => void): Promise<void> {
  const [leader = "", url = leader] = urls;
  await createTopic(leader, "t", 1);
  for (const name of USERS)
    await call(leader, `/broker/groups/t/q-${name}`, { method: "PUT", body: '{"mode":"queue"}' });
  const [removed, moved, kept] = await Promise.all(USERS.map((name) => openAll(url, name)));
  await waitUntil("all polls wait", async () => {
    const counts = await Promise.all(urls.map((one) => metrics(one, ["ayder_http_long_polls"])));
    return counts.flat().reduce((sum, one) => sum + one) === 9;
  });

  change();

  expect(await removed?.outcomes).toEqual(Array(6).fill("unauthorized"));
  // A short-lived token beyond its maker's rights is not valid.
  expect(await moved?.outcomes).toEqual(Array(6).fill("forbidden").with(2, "unauthorized"));
  for (const path of ["/broker/topics/t/produce", "/kv/t/key"])
    await call(leader, path, { method: "POST", body: "NEWS" });
  expect(await kept?.outcomes).toEqual(Array(6).fill("data"));
  const queue = await (await call(leader, "/broker/groups/t/q-removed")).json();
  expect(queue).toMatchObject({ ready: 1, leased: 0, waiting_workers: 0 });
}

test.each(["0", "1"])(
  "with %s HTTP threads, only what loses its right ends",
  async (RF_HTTP_THREADS) => {
    const file = configFile();
    const [env, args] = [{ RF_HTTP_THREADS }, ["--config", file]];
    await using node = await startNode({ dataDir: `${file}.data`, env, args });
    await revoke([node.url], () => reload(file, AFTER, [node]));
  },
);

test("the same holds through a follower, and a refused reload shows until one succeeds", async () => {
  const file = configFile();
  const env = { RF_HA_SECRET: "secret-of-this-cluster" };
  await using cluster = await startCluster({ env, args: ["--config", file] });
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const nodes = cluster.nodes.map((node) => node.process);
  await revoke([leader.url, follower.url], () => reload(file, AFTER, nodes));

  const problems = async () => (await call(follower.url, "/admin/problems")).text();
  const refusals = (count: number) => async () =>
    (await problems()).split('"renewal_refused"').length === count + 1;
  reload(file, `${TOKENS}[users.hidden]\nsecret_file = "${file}.gone"\nread = ["t"]\n`, nodes);
  await waitUntil("each node's refusal shows", refusals(3));
  expect(await problems()).not.toContain("hidden");
  reload(file, AFTER, nodes);
  await waitUntil("the problems are gone", refusals(0));
});
