// How the client finds the leader, what it repeats, and when it gives up.

import { expect, spyOn, test } from "bun:test";
import { Ayder, AyderError, Cluster } from "../../../../src/client/mod.ts";

type Node = (init: RequestInit) => Response | Promise<Response>;

const ok: Node = () => Response.json({ ok: true });
const refusing =
  (status: number, error: string, more = {}): Node =>
  () =>
    Response.json({ ok: false, error, message: error, ...more }, { status });
const redirecting = (leader: string) => refusing(307, "redirect_to_leader", { leader_url: leader });
const failing =
  (code: string): Node =>
  () =>
    Promise.reject(Object.assign(new Error(code), { code }));
const silent: Node = ({ signal }) =>
  new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));

/** A client of the nodes `a` and `b`, and the hosts that got its requests. */
function clusterOf(nodes: Record<string, Node>, options = {}) {
  const asked: string[] = [];
  const fetch = async (url: string, init: RequestInit) => {
    const { host, pathname } = new URL(url);
    if (pathname !== "/health") asked.push(host);
    return (nodes[`${host}${pathname}`] ?? nodes[host] ?? failing("ECONNREFUSED"))(init);
  };
  const cluster = new Cluster({
    nodes: ["http://a", "http://b/"],
    fetch,
    silenceMs: 10,
    ...options,
  });
  const write = (more = {}) =>
    cluster.json({ path: "/w", body: "x", ...more }).catch((error: AyderError) => error);
  return { cluster, asked, write };
}

test.each([
  ["refuses connections", failing("ECONNREFUSED")],
  ["knows no leader", refusing(503, "not_leader")],
])("a write goes to the next node if one %s", async (_, a) => {
  expect(await clusterOf({ a, b: ok }).write()).toEqual({ ok: true });
});

test.each([
  ["drops the connection", failing("ECONNRESET")],
  ["times out", refusing(504, "timeout", { outcome: "unknown" })],
  ["goes silent", silent],
  ["is a failing proxy", () => new Response("Bad Gateway", { status: 502 })],
])("if a node %s, only a repeatable write is repeated", async (_, a) => {
  const once = clusterOf({ a, b: ok });

  expect(await once.write()).toMatchObject({ isOutcomeUnknown: true });
  expect(once.asked).toEqual(["a"]);
  expect(await clusterOf({ a, b: ok }).write({ isRepeatable: true })).toEqual({ ok: true });
});

test("a slow node that answers for its health is waited for", async () => {
  const slow: Node = (init) => Promise.race([Bun.sleep(100).then(() => ok(init)), silent(init)]);

  expect(await clusterOf({ a: slow, "a/health": ok }).write()).toEqual({ ok: true });
});

test("at its deadline a call says whether it may be stored", async () => {
  const hanging = clusterOf({ a: silent, "a/health": ok }, { timeoutMs: 30 });

  expect(await clusterOf({}, { timeoutMs: 30 }).write()).toMatchObject({
    code: "unreachable",
    isOutcomeUnknown: false,
  });
  expect(await hanging.write({ isRepeatable: true })).toMatchObject({
    code: "unreachable",
    isOutcomeUnknown: true,
  });
});

test("a refusal is thrown with the API's code and members, and is not repeated", async () => {
  const { asked, write } = clusterOf({ a: refusing(409, "cas_mismatch", { current: 7 }) });

  const error = await write({ isRepeatable: true });

  expect(error).toBeInstanceOf(AyderError);
  expect(error).toMatchObject({
    code: "cas_mismatch",
    status: 409,
    reply: { current: 7 },
    isOutcomeUnknown: false,
  });
  expect(asked).toEqual(["a"]);
});

test("a leader that only the nodes can reach gets the request through one of them", async () => {
  const follower: Node = (init) =>
    (new Headers(init.headers).has("ayder-forward") ? ok : redirecting("http://inside"))(init);

  expect(await clusterOf({ a: follower, b: follower }).write()).toEqual({ ok: true });
});

test("the token does not follow a redirect out of TLS", async () => {
  const { asked, write } = clusterOf(
    { a: redirecting("http://c"), c: ok },
    { nodes: ["https://a"], timeoutMs: 30 },
  );

  expect(await write()).toMatchObject({ code: "redirect_to_leader" });
  expect(asked).not.toContain("c");
});

test("a signal ends a call with its reason", async () => {
  const stop = new AbortController();
  const writing = clusterOf({ a: silent, "a/health": ok }).write({ signal: stop.signal });

  stop.abort("enough");

  expect(await writing).toBe("enough");
});

const expiring: Node = (init) =>
  new Headers(init.headers).get("authorization") === "Bearer fresh"
    ? ok(init)
    : refusing(401, "unauthorized", { expired: true })(init);

test("calls wait together for a fresh token, which costs them no attempt", async () => {
  const tokens = ["old", "old", "fresh"];
  const { write } = clusterOf({ a: expiring }, { token: () => tokens.shift() });

  const replies = await Promise.all([write(), write({ attemptsMax: 1 })]);

  expect(replies).toEqual([{ ok: true }, { ok: true }]);
});

test("the wait for a fresh token ends with the client's timeout, and a fixed token has none", async () => {
  const refusal = { code: "unauthorized", isOutcomeUnknown: false };
  const stale = clusterOf({ a: expiring }, { token: () => "old", timeoutMs: 100 });
  const fixed = clusterOf({ a: expiring }, { token: "old" });

  expect(await stale.write({ timeoutMs: 86_400_000 })).toMatchObject(refusal);
  expect(await fixed.write()).toMatchObject(refusal);
  expect(fixed.asked).toEqual(["a"]);
});

test("no cache may answer, and a framework's own error passes at once", async () => {
  const bailOut = Object.assign(new Error("dynamic"), { digest: "DYNAMIC_SERVER_USAGE" });
  const { cluster, asked } = clusterOf({
    a: (init) => (init.cache === "no-store" ? Promise.reject(bailOut) : ok(init)),
  });
  await expect(cluster.json({ path: "/r" })).rejects.toBe(bailOut);
  expect(asked).toEqual(["a"]);
});

test("each first send keeps its own limits during the set-up", async () => {
  let node = silent;
  const tasks = new Ayder({ fetch: async (_, init) => node(init) }).tasks("mail");
  const send = (options: object) =>
    tasks.send("t", {}, options).then(String, (error) => error.reply?.outcome ?? error);
  const [leading, waiting] = [new AbortController(), new AbortController()];
  const [first, hasty, aborted, patient] = [
    { signal: leading.signal },
    { timeoutMs: 5 },
    { signal: waiting.signal },
    {},
  ].map(send);

  waiting.abort("left");
  expect([await hasty, await aborted]).toEqual(["not_written", "left"]);
  node = () => Response.json({ mode: "queue", results: [{ partition: 0, offset: 7 }] });
  leading.abort("gone");
  expect([await first, await patient]).toEqual(["gone", expect.stringMatching(/7$/)]);
});

test("idempotency keys differ even if the random numbers repeat", async () => {
  using _same = spyOn(crypto, "getRandomValues").mockImplementation((array) => array);
  const urls = new Set<string>();
  const fetch = async (url: string) => urls.add(url) && Response.json({ results: [{}] });
  for (const copy of [new Ayder({ fetch }), new Ayder({ fetch })]) await copy.produce("t", 1);
  expect(urls.size).toBe(2);
});
