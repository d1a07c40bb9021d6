// Ordinary clients that know only a load balancer write and read while leaders are killed. With `RF_HA_WRITES=forward` they
// see neither redirects nor missing tokens.

import { expect, setDefaultTimeout, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { hasTools } from "../../support/available.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";
import { readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "forwarded";
const KILLS = Number(process.env["FORWARD_KILLS"] ?? 3);

/** A round-robin load balancer for the cluster. Like common load balancers, it skips nodes that refuse the connection. */
function balance(cluster: Cluster): Bun.Server<unknown> {
  let turn = 0;
  return Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    idleTimeout: 0,
    fetch: async (request) => {
      const body = request.method === "GET" ? undefined : await request.bytes();
      const { pathname, search } = new URL(request.url);
      for (let i = 0; i < cluster.nodes.length; i++) {
        const { url } = cluster.node(turn++ % cluster.nodes.length);
        const headers = new Headers(request.headers);
        headers.delete("host");
        try {
          return await fetch(`${url}${pathname}${search}`, {
            method: request.method,
            headers,
            redirect: "manual",
            ...(body !== undefined && { body }),
          });
        } catch (error) {
          if ((error as { readonly code?: string }).code !== "ECONNREFUSED") break;
        }
      }
      return new Response("Bad gateway", { status: 502 });
    },
  });
}

/** Writes numbered records until `isOver`. Each record is retried with its own idempotency key until it is stored. */
async function write(url: string, isOver: () => boolean) {
  const statuses = new Set<number>();
  let stored = 0;
  while (!isOver()) {
    const reply = await fetch(
      `${url}broker/topics/${TOPIC}/produce?partition=0&idempotency_key=js-${stored}`,
      { method: "POST", body: `js-${stored}`, headers: { authorization: "Bearer dev" } },
    );
    statuses.add(reply.status);
    if (reply.ok) stored += 1;
    else await Bun.sleep(50);
    await reply.text();
  }
  return { stored, statuses };
}

const PYTHON = `
import sys, time, urllib.error, urllib.request
url, topic = sys.argv[1:]
stored, statuses = 0, set()
print("started", flush=True)
while not sys.stdin.closed:
    query = f"partition=1&idempotency_key=py-{stored}"
    request = urllib.request.Request(f"{url}broker/topics/{topic}/produce?{query}",
        data=f"py-{stored}".encode(), headers={"Authorization": "Bearer dev"})
    try:
        with urllib.request.urlopen(request, timeout=30) as reply:
            statuses.add(reply.status)
            stored += 1
    except urllib.error.HTTPError as error:
        statuses.add(error.code)
        time.sleep(0.05)
    print(stored, *statuses, flush=True)
`;

test(`clients behind a load balancer write through ${KILLS} kills of leaders, and each record is stored once`, async () => {
  await using cluster = await startCluster({
    env: { RF_HA_WRITES: "forward" },
  });
  using balancer = balance(cluster);
  const url = balancer.url.href;
  const made = await cluster.until("a leader answers the request for the topic", async () => {
    const reply = await fetch(`${url}broker/topics`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body: JSON.stringify({ name: TOPIC, partitions: 2 }),
    });
    return [503, 504].includes(reply.status) ? undefined : reply;
  });
  expect(made.status).toBe(200);

  let isOver = false;
  const writing = write(url, () => isOver);
  const python = hasTools("python3")
    ? Bun.spawn(["python3", "-c", PYTHON, url, TOPIC], { stdin: "pipe", stdout: "pipe" })
    : undefined;
  const printed = python?.stdout.text();
  // A writer sends its second record only after the first was acknowledged.
  for (const partition of python === undefined ? [0] : [0, 1])
    await cluster.until(`partition ${partition} has two records`, async () => {
      const records = await readAll((await cluster.leader()).url, TOPIC, partition);
      return records.length >= 2 || undefined;
    });
  for (let kill = 0; kill < KILLS; kill++) {
    await Bun.sleep(700);
    const leader = await cluster.leader();
    await leader.kill();
    await cluster.leader(cluster.nodes.filter((node) => node !== leader));
    await Bun.sleep(300);
    leader.start();
    await cluster.ready();
  }
  isOver = true;
  const { stored, statuses } = await writing;
  python?.kill();
  const lines = (await printed)?.trim().split("\n") ?? [];
  const [pythonStored = 0, ...pythonStatuses] = (lines.at(-1) ?? "").split(" ").map(Number);

  const all = [...statuses, ...pythonStatuses];
  for (const status of all) expect([200, 502, 503, 504]).toContain(status);
  // Each node serves reads from its applied state, so the first node may lack the last record for a moment.
  await cluster.same();
  const valuesOf = async (partition: number): Promise<readonly string[]> =>
    (await readAll(cluster.node(0).url, TOPIC, partition)).map(({ value }) => value);
  const values = await valuesOf(0);
  expect(values).toEqual(Array.from({ length: values.length }, (_, i) => `js-${i}`));
  expect(values.length).toBeGreaterThanOrEqual(stored);
  expect(stored).toBeGreaterThan(0);
  if (python !== undefined) {
    const others = await valuesOf(1);
    expect(others).toEqual(Array.from({ length: others.length }, (_, i) => `py-${i}`));
    expect(others.length).toBeGreaterThanOrEqual(pythonStored);
    expect(pythonStored).toBeGreaterThan(0);
  }
  console.log(
    `${stored} records by fetch, ${pythonStored} by urllib; statuses ${[...new Set(all)]}`,
  );
});

test("followers forward over HTTPS whoever has signed the leader's certificate, also after its renewal", async () => {
  const authority = await makeAuthority(["first", "second"]);
  const served = authority.pathsOf("served");
  const serve = (id: string): void => {
    for (const file of ["certPath", "keyPath"] as const)
      copyFileSync(authority.pathsOf(id)[file], served[file]);
  };
  using stack = new DisposableStack();
  stack.defer(authority.clean);
  // The certificates name no address, so the test's own requests cannot verify them.
  const { NODE_TLS_REJECT_UNAUTHORIZED: before = "" } = process.env;
  process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = "0";
  stack.defer(() => {
    process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = before;
  });
  serve("first");
  await using cluster = await startCluster({
    isHttps: true,
    isTls: false,
    env: {
      RF_HA_WRITES: "forward",
      RF_HA_SECRET: "what the nodes of a test know",
      RF_TLS_CERT: served.certPath,
      RF_TLS_KEY: served.keyPath,
      NODE_TLS_REJECT_UNAUTHORIZED: "1",
    },
  });
  // Each writes once, so the second needs a new connection.
  for (const [i, follower] of (await cluster.followers()).entries()) {
    if (i > 0) {
      serve("second");
      for (const node of cluster.nodes) await node.line("certificate_renewed");
    }
    const status = await cluster.until(`${follower.id} forwards`, async () => {
      const path = `/broker/topics/${TOPIC}/produce`;
      const reply = await follower.ask(path, { method: "POST", body: "x" }).catch(() => undefined);
      return reply?.status === 503 ? undefined : reply?.status;
    });
    expect(status).toBe(200);
  }
});
