// Requests whose repeats a node must know: those with an idempotency key, and the events of a hook.

import { expect } from "bun:test";
import { SIGNERS } from "../../support/hooks.ts";
import { HOOK_SECRET, pick, type Session } from "../session.ts";
import type { Part } from "./part.ts";

/** Up to 0.4.0, the fingerprint of a request includes it. */
const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const OUTCOME = [
  ...["duplicate", "differs", "partition", "offset", "first_offset", "count"],
  ...["cas", "value", "produced", "kv", "results"],
];

async function sendAll(node: Session, name: string) {
  const path = `/broker/topics/${name}/produce`;
  const traced = node.since("0.2.0") ? { headers: { traceparent } } : {};
  const replies = [
    await node.ask(`${path}?idempotency_key=one`, "one"),
    await node.ask(`${path}?idempotency_key=traced&partition=0`, "traced", traced),
    await node.ask(`${path}-ndjson?idempotency_key=lines`, "a\nb"),
    await node.put(`/kv/${name}/put?idempotency_key=put`, "put"),
    await node.delete(`/kv/${name}.emptied/key?idempotency_key=delete`),
    await node.ask("/broker/txn", {
      idempotency_key: name,
      expect: [{ kv: `${name}/paid`, cas: 0 }],
      produce: [{ topic: name, partition: 0, key: "17", value: "paid", ...traced }],
      commit: [{ topic: name, group: "billing", partition: 0, offset: 1 }],
      kv: [{ op: "put", key: `${name}/paid`, value: "yes" }],
    }),
  ];
  if (node.since("0.3.0")) {
    const records = [{ value: "of a batch", ...traced }];
    replies.push(
      await node.ask(path, "by header", { headers: { "idempotency-key": "header", traceparent } }),
      await node.ask(`${path}-batch?idempotency_key=batch`, { records }),
      await node.ask(`/kv/${name}/counter?add=2&idempotency_key=add`, ""),
    );
  }
  if (node.since("0.4.0")) {
    const body = JSON.stringify({ name });
    const headers = await SIGNERS.github(body, { id: name, secret: HOOK_SECRET });
    replies.push(await node.ask("/hooks/github", body, { headers }));
  }
  if (node.since("0.9.0"))
    replies.push(await node.ask(`/broker/topics/${name}/ingest?idempotency_key=in`, "[1,2]"));
  return replies.map((reply) => ({ differs: false, ...pick(reply, ...OUTCOME) }));
}

const read = async (node: Session, name: string) => ({
  records: await node.records(name),
  put: pick(await node.ask(`/kv/${name}/put`), "value", "cas"),
  hooked: node.since("0.4.0") ? await node.records("hooked") : [],
});

export const repeats: Part = {
  since: "0.1.0",
  async write(node, name) {
    await node.ask("/broker/topics", { name, partitions: 1 });
    await node.put(`/kv/${name}.emptied/key`, "deleted");
    await sendAll(node, name);
  },
  read,
  async use(node, name) {
    const before = await read(node, name);
    const replies = await sendAll(node, name);
    expect(await read(node, name), "A repeat stores nothing").toEqual(before);
    return replies;
  },
};
