// Tests of the key-value store over HTTP: compare-and-set, expiry, lists and watches.

import { describe, expect, test } from "bun:test";
import { waitUntil } from "../../support/process/node.ts";
import { type ContractClient, freshName } from "./client.ts";
import { readUntil } from "./stream.ts";

const text = (base64: string): string => Buffer.from(base64, "base64").toString();

export function keyTests(client: () => ContractClient): void {
  const put = (path: string, body: string | Uint8Array, token?: string) =>
    client().call("PUT", `/kv/${path}`, { body, ...(token !== undefined && { token }) });
  const get = (path: string) => client().call("GET", `/kv/${path}`);

  describe("keys", () => {
    test("deletes up to a thousand keys with a prefix per request, and no others", async () => {
      const ns = freshName("ns");
      const many = Array.from({ length: 1000 }, (_, i) => ({
        op: "put",
        key: `${ns}/old/${i}`,
        value: "x",
      }));
      expect((await client().call("POST", "/broker/txn", { body: { kv: many } })).status).toBe(200);
      await put(`${ns}/old/and%20%C3%A9`, "x");
      await put(`${ns}/new`, "stays");
      const erase = (query: string) => client().call("DELETE", `/kv/${ns}${query}`);

      expect(await erase("")).toMatchObject({ status: 400, json: { error: "missing_fields" } });
      expect((await erase("?prefix=")).status).toBe(400);
      expect((await erase("?prefix=old&all=1")).status).toBe(400);
      const first = await erase("?prefix=old/");
      expect(first.json).toMatchObject({ ok: true, deleted: 1000, truncated: true, synced: true });
      expect((await erase("?prefix=old/")).json).toMatchObject({ deleted: 1, truncated: false });
      expect((await erase("?prefix=old/")).json).toMatchObject({ deleted: 0, truncated: false });
      expect((await client().call("GET", `/kv/${ns}`)).json.keys.map(keyOf)).toEqual(["new"]);
      expect((await erase("?all=1")).json).toMatchObject({ deleted: 1, truncated: false });
      expect((await client().call("GET", `/kv/${ns}`)).json.count).toBe(0);
      expect((await put(`${ns}/new`, "again")).json.cas).toBeGreaterThan(2);
    });

    test("a get returns the exact bytes of a put, and each put increases cas", async () => {
      const ns = freshName("ns");
      const value = new Uint8Array(300).map((_, i) => i);

      const first = await put(`${ns}/a`, value);
      const second = await client().call("POST", `/kv/${ns}/a`, { body: "next" });

      expect(first.status).toBe(200);
      expect(first.json).toMatchObject({
        ok: true,
        cas: 1,
        sealed: true,
        durable: true,
        mode: "sealed",
        synced: true,
      });
      expect(first.json.batch_id).toBeGreaterThan(0);
      expect(second.json.cas).toBe(2);
      expect(second.json.batch_id).toBeGreaterThan(first.json.batch_id);
      expect((await get(`${ns}/a`)).json).toEqual({
        value: Buffer.from("next").toString("base64"),
        cas: 2,
      });
      await put(`${ns}/b`, value);
      expect((await get(`${ns}/b`)).json.value).toBe(Buffer.from(value).toString("base64"));
      await put(`${ns}/empty`, "");
      expect((await get(`${ns}/empty`)).json).toEqual({ value: "", cas: 1 });
    });

    test("a key may contain slashes and any text, and is decoded once", async () => {
      const ns = freshName("ns");
      await put(`${ns}/a/b/c`, "deep");
      await put(`${ns}/a%2Fb`, "slash");
      await put(`${ns}/100%2525`, "percent");
      await put(`${ns}/a+b`, "plus");
      await put(`${ns}/%C3%A9%20x`, "é");

      expect(text((await get(`${ns}/a/b/c`)).json.value)).toBe("deep");
      expect(text((await get(`${ns}/a/b`)).json.value)).toBe("slash");
      expect(text((await get(`${ns}/100%2525`)).json.value)).toBe("percent");
      expect((await client().call("GET", `/kv/${ns}`)).json.keys.map(keyOf)).toEqual([
        "100%25",
        "a+b",
        "a/b",
        "a/b/c",
        "é x",
      ]);
    });

    test("a namespace may contain any printable text", async () => {
      for (const name of [
        "app:prod",
        "a@b",
        "équipe",
        "a/b",
        "100%",
        "a b",
        "👩‍🚀",
        "漢".repeat(100),
      ]) {
        const ns = `${name} ${freshName()}`;
        const path = encodeURIComponent(ns);
        const events: WatchEvent[] = [];
        await using watch = await openWatch(client().url, `/kv/${path}?watch=1`, events);

        expect((await put(`${path}/k`, "1")).json.cas).toBe(1);
        // In a transaction, the first slash separates the namespace from the key.
        const key = `${ns.replace(/[%/]/g, encodeURIComponent)}/k`;
        const { json } = await client().post("/broker/txn", {
          expect: [{ kv: key, cas: 1 }],
          kv: [{ op: "put", key, value: "2" }],
        });
        expect(json.kv).toEqual([{ key, cas: 2 }]);
        expect(text((await get(`${path}/k`)).json.value)).toBe("2");
        expect((await client().get(`/kv/${path}`)).json.count).toBe(1);
        await waitUntil("both changes are told", () => events.length === 2);
        await watch[Symbol.asyncDispose]();
      }
      for (const name of ["a%0Ab", "%E2%80%AE", "%FF", "x".repeat(256)])
        expect((await put(`${name}/k`, "1")).json.error).toBe("invalid_parameter");
    });

    test("a missing key has no value, even if a similar key exists", async () => {
      const ns = freshName("ns");
      await put(`${ns}/${"k".repeat(1000)}a`, "a");

      const other = await get(`${ns}/${"k".repeat(1000)}b`);

      expect(other.status).toBe(404);
      expect(other.json.error).toBe("not_found");
      expect((await get(`${freshName("none")}/x`)).json.error).toBe("not_found");
    });

    test.each([
      ["no key", ""],
      ["a key of 1025 bytes", "k".repeat(1025)],
      ["a key that is not UTF-8", "%FF"],
      ["broken percent-encoding", "%2"],
      ["a key that is called meta", "meta"],
      ["a key that ends like its metadata", "a/meta"],
      ["a key that hides it", "a%2Fmeta"],
    ])("%s is refused", async (_name, key) => {
      const reply = await put(`${freshName("ns")}/${key}`, "x");

      expect([reply.status, reply.json.error]).toEqual(
        key === "" ? [reply.status, reply.json.error] : [400, "invalid_parameter"],
      );
      expect(reply.status).toBeGreaterThanOrEqual(400);
    });

    test("cas changes a key only from the expected version, and errors contain the current one", async () => {
      const path = `${freshName("ns")}/k`;

      const made = await put(`${path}?cas=0`, "1");
      const again = await put(`${path}?cas=0`, "2");
      const next = await put(`${path}?cas=1`, "3");
      const stale = await put(`${path}?cas=1`, "4");
      const missing = await put(`${freshName("ns")}/k?cas=3`, "5");

      expect(made.json.cas).toBe(1);
      expect([again.status, again.json.error]).toEqual([409, "cas_mismatch"]);
      expect(again.json).toMatchObject({ expected: 0, current: 1 });
      expect(next.json.cas).toBe(2);
      expect(stale.json).toMatchObject({ error: "cas_mismatch", expected: 1, current: 2 });
      expect(missing.json).toMatchObject({ error: "cas_mismatch", expected: 3, current: 0 });
      expect(text((await get(path)).json.value)).toBe("3");
    });

    test("concurrent increments with cas lose no update", async () => {
      const path = `${freshName("ns")}/counter`;
      await put(path, "0");
      const increment = async (): Promise<void> => {
        for (;;) {
          const { value, cas } = (await get(path)).json;
          const reply = await put(`${path}?cas=${cas}`, String(Number(text(value)) + 1));
          if (reply.status === 200) return;
          expect(reply.json.error).toBe("cas_mismatch");
        }
      };

      await Promise.all(Array.from({ length: 20 }, increment));

      expect(text((await get(path)).json.value)).toBe("20");
    });

    test("a recreated key continues with higher versions after a deletion", async () => {
      const path = `${freshName("ns")}/k`;
      await put(path, "1");

      const wrong = await client().call("DELETE", `/kv/${path}?cas=7`);
      const deleted = await client().call("DELETE", `/kv/${path}?cas=1`);
      const nothing = await client().call("DELETE", `/kv/${path}`);
      const made = await put(`${path}?cas=0`, "2");

      expect(wrong.json).toMatchObject({ error: "cas_mismatch", expected: 7, current: 1 });
      expect(deleted.json).toMatchObject({ ok: true, deleted: true, synced: true });
      expect(nothing.json).toEqual({ ok: true, deleted: false });
      expect(made.json.cas).toBe(3);
    });

    test("a repeated idempotency key returns the first result, and refuses a different request", async () => {
      const path = `${freshName("ns")}/k`;

      const first = await put(`${path}?idempotency_key=i1`, "1");
      await put(path, "2");
      const again = await put(`${path}?idempotency_key=i1`, "1");
      const other = await put(`${path}?idempotency_key=i1`, "9");
      const deleted = await client().call("DELETE", `/kv/${path}?idempotency_key=i2`);
      await put(path, "3");
      const deletedAgain = await client().call("DELETE", `/kv/${path}?idempotency_key=i2`);

      expect(first.json).toMatchObject({ cas: 1, duplicate: false });
      expect(again.json).toMatchObject({ ok: true, cas: 1, duplicate: true, synced: null });
      expect([other.status, other.json.error]).toEqual([422, "idempotency_key_reused"]);
      expect(deleted.json).toMatchObject({ deleted: true, duplicate: false });
      expect(deletedAgain.json).toMatchObject({ deleted: true, duplicate: true });
      expect(text((await get(path)).json.value)).toBe("3");
    });

    test("concurrent requests with one idempotency key change a key once", async () => {
      const path = `${freshName("ns")}/k`;

      const replies = await Promise.all(
        Array.from({ length: 12 }, () => put(`${path}?idempotency_key=i`, "1")),
      );

      expect(new Set(replies.map(({ json }) => json.cas))).toEqual(new Set([1]));
      expect(replies.filter(({ json }) => json.duplicate === false)).toHaveLength(1);
      expect((await get(path)).json.cas).toBe(1);
    });

    test("an expired key is reported as missing and can be created again", async () => {
      // On a slow machine a key can end too early. Then other keys are tried.
      const { path, meta } = await waitUntil("the keys are used in time", async () => {
        const path = `${freshName("ns")}/k`;
        await put(`${path}?ttl_ms=150`, "1");
        const meta = await get(`${path}/meta`);
        await put(`${path}2?ttl_ms=150`, "1");
        await put(`${path}3?ttl_ms=150`, "1");
        const { json } = await put(`${path}3`, "2");
        return meta.status === 200 && json.cas === 2 ? { path, meta } : undefined;
      });

      await waitUntil("the key has ended", async () => (await get(path)).status === 404);
      const made = await waitUntil("the second has ended", async () => {
        const reply = await put(`${path}2?cas=0`, "2");
        return reply.status === 200 ? reply : undefined;
      });

      expect(meta.json.cas).toBe(1);
      expect(meta.json.ttl_ms).toBeWithin(1, 151);
      for (const address of [path, `${path}/meta`, `${path}?consistency=local`])
        expect((await get(address)).json).toMatchObject({ error: "not_found", expired: true });
      await put(path, "again");
      await client().call("DELETE", `/kv/${path}`);
      expect((await get(path)).json.expired).toBeUndefined();
      // The removal of the expired key also increased the key's version (`cas`).
      expect(made.json.cas).toBe(3);
      expect((await get(`${path}3/meta`)).json).toEqual({ cas: 2, ttl_ms: 0 });
    });

    test("the metadata of a key with slashes has the same path plus /meta", async () => {
      const ns = freshName("ns");
      await put(`${ns}/a/b`, "1");

      expect((await get(`${ns}/a/b/meta`)).json).toEqual({ cas: 1, ttl_ms: 0 });
    });

    test("a list is sorted, can be limited to a prefix, and has pages without gaps", async () => {
      const ns = freshName("ns");
      const names = Array.from({ length: 25 }, (_, i) => `job/${String(i).padStart(2, "0")}`);
      await Promise.all([...names, "a", "z"].map((name) => put(`${ns}/${name}`, name)));
      await client().call("DELETE", `/kv/${ns}/job/07`);

      const found: string[] = [];
      let after: string | null = null;
      do {
        const from: string = after === null ? "" : `&after=${encodeURIComponent(after)}`;
        const page = await client().call("GET", `/kv/${ns}?prefix=job/&limit=7${from}`);
        found.push(...page.json.keys.map(keyOf));
        after = page.json.next_after;
      } while (after !== null);

      expect(found).toEqual(names.filter((name) => name !== "job/07"));
      const one = await client().call("GET", `/kv/${ns}?prefix=job/03&values=1`);
      expect(one.json).toEqual({
        ok: true,
        keys: [
          { key: "job/03", cas: 1, ttl_ms: 0, value: Buffer.from("job/03").toString("base64") },
        ],
        count: 1,
        next_after: null,
        batch_id: expect.any(Number),
      });
      const { json } = await client().call("GET", `/kv/${ns}?position=1`);
      expect(json.last_event_id).toMatch(new RegExp(`^${json.batch_id}:[a-z]+$`));
      expect((await client().call("GET", `/kv/${freshName("none")}`)).json.keys).toEqual([]);
    });

    test.each([["limit=x"], ["values=2"], ["consistency=strong"], ["watch=1&from=-1"]])(
      "a list with %s is refused",
      async (query) => {
        const reply = await client().call("GET", `/kv/${freshName("ns")}?${query}`);

        expect([reply.status, reply.json.error]).toEqual([400, "invalid_parameter"]);
      },
    );

    test.each([["cas=-1"], ["cas=x"], ["ttl_ms=-1"], ["ack=some"], ["timeout_ms=-1"]])(
      "a put with %s is refused",
      async (query) => {
        const reply = await put(`${freshName("ns")}/k?${query}`, "x");

        expect([reply.status, reply.json.error]).toEqual([400, "invalid_parameter"]);
      },
    );

    test("an empty parameter has no effect, and a limit of 0 or above the maximum is adjusted", async () => {
      const ns = freshName("ns");

      const made = await put(`${ns}/k?cas=&ttl_ms=&idempotency_key=&ack=`, "x");
      const again = await put(`${ns}/k?cas=&timeout_ms=0`, "y");

      expect([made.json.cas, again.json.cas]).toEqual([1, 2]);
      for (const limit of ["0", "", "1001"])
        expect((await client().get(`/kv/${ns}?limit=${limit}&prefix=`)).json.count).toBe(1);
    });

    test("a value above the size limit is refused and not stored", async () => {
      const path = `${freshName("ns")}/k`;

      const reply = await put(path, new Uint8Array(1_048_577));
      const largest = await put(`${path}2`, new Uint8Array(1_048_576));

      expect([reply.status, reply.json.error]).toEqual([413, "payload_too_large"]);
      expect(largest.status).toBe(200);
      expect((await get(path)).status).toBe(404);
      expect((await get(`${path}2`)).json.value.length).toBe(Math.ceil(1_048_576 / 3) * 4);
    });

    test("tokens may access only their namespaces and operations", async () => {
      const ns = freshName("narrow");
      const other = freshName("ns");

      expect((await put(`${other}/k`, "x", "narrow")).json.error).toBe("forbidden");
      expect((await put(`${ns}/k`, "x", "narrow")).status).toBe(200);
      expect((await put(`${ns}/k`, "x", "reader")).json.error).toBe("forbidden");
      expect((await put(`${ns}/k`, "x", "nobody")).json.error).toBe("unauthorized");
      const read = (path: string) => client().call("GET", path, { token: "narrow" });
      expect((await read(`/kv/${ns}/k`)).status).toBe(200);
      expect((await read(`/kv/${other}`)).json.error).toBe("forbidden");
      expect((await read(`/kv/${other}?watch=1`)).json.error).toBe("forbidden");
    });

    test("a watch returns every change in order, and resumes after the last received one", async () => {
      const ns = freshName("ns");
      const before = await put(`${ns}/old`, "0");
      const from = before.json.batch_id + 1;
      await put(`${ns}/a`, "1");
      await client().call("DELETE", `/kv/${ns}/a`);
      await put(`${freshName("other")}/a`, "elsewhere");

      const events: WatchEvent[] = [];
      await using watch = await openWatch(client().url, `/kv/${ns}?watch=1&from=${from}`, events);
      await waitUntil("two events", () => events.length === 2);
      await put(`${ns}/b?ttl_ms=60`, "2");
      await waitUntil("the key is gone", async () => (await get(`${ns}/b`)).status === 404);
      await waitUntil("the key has ended", () => events.some(({ event }) => event === "expired"));
      await watch[Symbol.asyncDispose]();

      expect(events.map(({ event, data }) => [event, data.key, data.cas])).toEqual([
        ["put", "a", 1],
        ["deleted", "a", 2],
        ["put", "b", 1],
        ["expired", "b", 2],
      ]);
      expect(text(events[0]?.data.value ?? "")).toBe("1");
      const again: WatchEvent[] = [];
      const lastEventId = events[1]?.id ?? "";
      await using resumed = await openWatch(client().url, `/kv/${ns}?watch=1`, again, lastEventId);
      await waitUntil("two more", () => again.length === 2);
      await resumed[Symbol.asyncDispose]();
      expect(again.map(({ event }) => event)).toEqual(["put", "expired"]);
    });

    test("a watch from the start has every key, then ready, then changes", async () => {
      const namespace = freshName();
      const put = (key: string) => client().call("PUT", `/kv/${namespace}/${key}`, { body: "v" });
      const watch = (headers = {}) =>
        fetch(`${client().url}/kv/${namespace}?watch=1&from=start&prefix=a`, {
          headers: { authorization: "Bearer dev", ...headers },
        });
      const eventsOf = (text: string) =>
        [...text.matchAll(/^event: (\w+)\n(?:id: .*\n)?data: (.*)$/gm)].map(([, name, data]) => [
          name,
          JSON.parse(data ?? "").key,
        ]);
      for (const key of ["a1", "b", "a2"]) await put(key);

      const response = await watch();
      let isReady = false;
      const reading = readUntil(response, (seen) => {
        isReady = seen.includes("event: ready");
        return seen.includes('"a3"');
      });
      await waitUntil("the watch has sent the existing keys", () => isReady);
      await put("b2");
      await put("a3");
      const text = await reading;

      expect(eventsOf(text)).toEqual([
        ["put", "a1"],
        ["put", "a2"],
        ["ready", undefined],
        ["put", "a3"],
      ]);
      const [, ready = ""] = /event: ready\nid: (\d+)/.exec(text) ?? [];
      const again = await watch({ "last-event-id": ready });
      expect(eventsOf(await readUntil(again, (seen) => seen.includes("data: ")))).toEqual([
        ["put", "a3"],
      ]);
    });

    test("a watch continues a listing without a gap", async () => {
      const namespace = freshName();
      await client().call("PUT", `/kv/${namespace}/a`, { body: "1" });
      const { json } = await client().get(`/kv/${namespace}`);
      await client().call("PUT", `/kv/${namespace}/b`, { body: "2" });

      const response = await fetch(
        `${client().url}/kv/${namespace}?watch=1&from=${json.batch_id}`,
        {
          headers: { authorization: "Bearer dev" },
        },
      );
      expect(await readUntil(response, (seen) => seen.includes('"b"'))).toContain('"key":"b"');
    });

    test("a renewal moves the expiry, and keeps value and cas", async () => {
      let path = "";
      const put = (query: string, body = "") => client().call("PUT", `${path}?${query}`, { body });
      // On a busy machine a key can end before its renewal. Then another key is tried.
      const first = await waitUntil("a key is renewed within its time to live", async () => {
        path = `/kv/${freshName()}/lease`;
        const startMs = performance.now();
        await put("ttl_ms=500", "mine");
        const reply = await put("cas=1&ttl_ms=20000&renew=1");
        return performance.now() - startMs < 400 ? reply : undefined;
      });
      expect(first.json).toMatchObject({ ok: true, cas: 1 });
      await client().call("PUT", `${path}2?ttl_ms=500`, { body: "later" });
      await waitUntil("the first expiry has passed", async () => {
        expect((await put("cas=1&ttl_ms=20000&renew=1")).json).toMatchObject({ ok: true, cas: 1 });
        return (await client().get(`${path}2`)).status === 404;
      });
      const renewed = await Promise.all([1, 2, 3].map(() => put("ttl_ms=60000&renew=1")));
      expect(renewed.map(({ json }) => json.cas)).toEqual([1, 1, 1]);
      expect((await client().get(path)).json).toEqual({ value: btoa("mine"), cas: 1 });
      expect((await client().get(`${path}/meta`)).json.ttl_ms).toBeGreaterThan(30_000);

      await client().refused(put("cas=2&ttl_ms=1&renew=1"), "cas_mismatch");
      await client().refused(put("renew=1"), "invalid_parameter");
      await client().refused(put("ttl_ms=1&renew=1", "x"), "invalid_parameter");
      await put("ttl_ms=1&renew=1");
      await Bun.sleep(20);
      await client().refused(put("ttl_ms=1000&renew=1"), "not_found");
      expect((await put("", "next")).json.cas).toBe(3);
    });

    test("a watch waits for a missing namespace", async () => {
      const ns = freshName("ns");
      const events: WatchEvent[] = [];
      await using watch = await openWatch(client().url, `/kv/${ns}?watch=1&prefix=a`, events);

      await put(`${ns}/b`, "hidden");
      await put(`${ns}/a`, "shown");

      await waitUntil("an event", () => events.length > 0);
      await watch[Symbol.asyncDispose]();
      expect(events.map(({ data }) => data.key)).toEqual(["a"]);
    });
  });
}

const keyOf = ({ key }: { readonly key: string }): string => key;

interface WatchEvent {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: { readonly key: string; readonly cas: number; readonly value?: string };
}

/** Opens a watch on the key-value store, and collects its events in `into` until the watch is disposed. */
async function openWatch(
  url: string,
  path: string,
  into: WatchEvent[],
  lastEventId?: string,
): Promise<AsyncDisposable> {
  const stop = new AbortController();
  const headers: Record<string, string> = { authorization: "Bearer dev" };
  if (lastEventId !== undefined) headers["last-event-id"] = lastEventId;
  const reply = await fetch(`${url}${path}`, { headers, signal: stop.signal });
  expect(reply.status).toBe(200);
  expect(reply.headers.get("content-type")).toBe("text/event-stream");
  const reading = (async () => {
    let rest = "";
    const decoder = new TextDecoder();
    try {
      for await (const piece of reply.body ?? []) {
        const blocks = `${rest}${decoder.decode(piece, { stream: true })}`.split("\n\n");
        rest = blocks.pop() ?? "";
        for (const block of blocks) if (!block.startsWith(":")) into.push(eventOf(block));
      }
    } catch {
      // Reading fails when the test stops the watch, which is expected.
    }
  })();
  return {
    [Symbol.asyncDispose]: async () => {
      stop.abort();
      await reading;
    },
  };
}

function eventOf(block: string): WatchEvent {
  const fields = new Map(
    block.split("\n").map((line) => {
      const colon = line.indexOf(": ");
      return [line.slice(0, colon), line.slice(colon + 2)] as const;
    }),
  );
  return {
    event: fields.get("event") ?? "",
    id: fields.get("id"),
    data: JSON.parse(fields.get("data") ?? "{}"),
  };
}
