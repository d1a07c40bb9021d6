import { setTimeout as sleep } from "node:timers/promises";

const nodes = ["http://localhost:1109"]; // all nodes of a cluster
let leader = nodes[0];
const attempts = 150;

/** @type {(method: string, path: string, body?: BodyInit) => Promise<any>} */
async function call(method, path, body) {
  let failure;
  for (let i = 0; i < attempts; i++) {
    const signal = AbortSignal.timeout(70_000);
    const headers = { authorization: "Bearer dev" };
    const { status, reply, error } = await fetch(leader + path, {
      method,
      headers,
      body,
      signal,
      redirect: "manual",
    })
      .then(async (response) => ({
        status: response.status,
        reply: await response.json(),
        error: null,
      }))
      .catch((error) => ({ status: 0, reply: null, error })); // the request may have been carried out or not
    if (status === 200) return reply;
    failure = error ?? new Error(`${status}: ${reply.message}`);
    if (status === 307 || status === 308) {
      leader = reply.leader_url;
      continue;
    }
    if (!error && status < 500 && status !== 429) break;
    leader = nodes[i % nodes.length];
    await sleep(200);
  }
  throw failure;
}

/** @type {(topic: string, value: unknown, key?: string) => Promise<any>} */
export function produce(topic, value, key = "") {
  const query = new URLSearchParams({ key, idempotency_key: crypto.randomUUID() });
  const body =
    value instanceof Uint8Array
      ? new Uint8Array(value)
      : typeof value === "string"
        ? value
        : JSON.stringify(value);
  return call("POST", `/broker/topics/${topic}/produce?${query}`, body);
}

/** @type {(topic: string, group: string, handle: (message: any) => unknown) => Promise<void>} */
export async function consume(topic, group, handle) {
  for (;;) {
    const { messages, commit } = await call(
      "GET",
      `/broker/consume/${topic}/${group}?wait_ms=30000`,
    );
    for (const message of messages) await handle(message);
    const offsets = JSON.stringify({ topic, group, offsets: commit });
    if (messages.length > 0) await call("POST", "/broker/commit", offsets);
  }
}
