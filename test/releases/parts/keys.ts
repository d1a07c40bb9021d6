// Keys in several namespaces: replaced, binary, expiring, deleted, and counters.

import { HOUR_MS, pick } from "../session.ts";
import type { Part } from "./part.ts";

const KEYS = ["a/replaced", "a/binary", "a/expiring", "a/deleted", "b/replaced", "empty/deleted"];

export const keys: Part = {
  since: "0.1.0",
  async write(node, name) {
    for (const key of KEYS) await node.put(`/kv/${name}.${key}`, `first of ${key}`);
    await node.put(`/kv/${name}.a/replaced`, "second");
    await node.put(`/kv/${name}.a/binary`, new Uint8Array([0, 255, 10, 200]));
    await node.put(`/kv/${name}.a/expiring?ttl_ms=${HOUR_MS}`, "soon");
    await node.delete(`/kv/${name}.a/deleted`);
    await node.delete(`/kv/${name}.empty/deleted`);
    if (node.since("0.3.0")) await node.ask(`/kv/${name}.b/counter?add=5`, "");
  },
  async read(node, name) {
    const found = [];
    for (const key of [...KEYS, "b/counter"]) {
      const reply = await node.send(`/kv/${name}.${key}`);
      const meta = await (await node.send(`/kv/${name}.${key}/meta`)).json();
      found.push({
        key,
        status: reply.status,
        ...pick(await reply.json(), "value", "cas"),
        // What is left of it changes with every request.
        hoursLeft: Math.round((meta.ttl_ms ?? 0) / HOUR_MS),
      });
    }
    return found;
  },
  /** A key that returns must not get a `cas` that it has had. */
  async use(node, name) {
    const { cas } = await node.ask(`/kv/${name}.a/replaced`);
    return [
      (await node.put(`/kv/${name}.a/replaced?cas=${cas}`, "third")).cas,
      (await node.put(`/kv/${name}.empty/deleted?cas=0`, "back")).cas,
    ];
  },
};
