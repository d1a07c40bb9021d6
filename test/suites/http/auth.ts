// Tests of bearer tokens: which requests they allow, and their rate limits.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

export function authTests(client: () => ContractClient): void {
  const status = async (method: string, path: string, token: string, body?: string) =>
    (await client().call(method, path, { token, ...(body !== undefined && { body }) })).status;

  describe("authentication", () => {
    test.each([null, "", "wrong", "de", "devv", "dev dev"])(
      "the token %p is unauthorized",
      async (token) => {
        const reply = await client().get("/broker/topics", { token });

        expect(reply.status).toBe(401);
        expect(reply.json.error).toBe("unauthorized");
        expect(reply.headers.get("www-authenticate")).toBe("Bearer");
      },
    );

    test("every route except the open ones needs a token", async () => {
      const { json } = await client().get("/openapi.json");
      for (const [path, operations] of Object.entries<Record<string, object>>(json.paths)) {
        for (const [method, operation] of Object.entries(operations)) {
          if ("security" in operation) continue;
          const concrete = path.replaceAll("{partition}", "0").replace(/\{\w+\}/g, "x");
          const reply = await client().call(method.toUpperCase(), concrete, { token: null });
          expect({ path, method, status: reply.status }).toEqual({ path, method, status: 401 });
        }
      }
    });

    test.each([
      ["GET", "/nothing"],
      ["POST", "/broker/topics/a/b/c"],
      ["OPTIONS", "/nothing"],
      ["PUT", "/broker/topics"],
      ["PATCH", "/broker/topics/x/produce"],
      ["GET", "/broker/commit"],
      ["DELETE", "/kv/n"],
    ])("%s %s reveals nothing without a token", async (method, path) => {
      for (const token of [null, "wrong"])
        await client().refused(client().call(method, path, { token }), "unauthorized");
    });

    test("an open path lists its methods without a token", async () => {
      const reply = await client().call("DELETE", "/health", { token: null });

      expect([reply.status, reply.headers.get("allow")]).toEqual([405, "GET, HEAD, OPTIONS"]);
    });

    test("another authentication scheme is refused", async () => {
      const reply = await client().get("/broker/topics", {
        token: null,
        headers: { authorization: "Token dev" },
      });

      expect(reply.status).toBe(401);
    });

    test("the scheme may have any case", async () => {
      const headers = { authorization: "bearer dev" };

      expect((await client().get("/broker/topics", { token: null, headers })).status).toBe(200);
    });

    test("a read token may only read", async () => {
      const topic = await client().topic();

      expect(await status("GET", `/broker/consume/${topic}/g/0`, "reader")).toBe(200);
      const produce = client().post(`/broker/topics/${topic}/produce`, "x", { token: "reader" });
      await client().refused(produce, "forbidden");
      expect(await status("POST", "/broker/topics", "reader", '{"name":"x"}')).toBe(403);
      expect(await status("POST", "/admin/compact", "reader")).toBe(403);
    });

    test("a write token may only read, produce and commit", async () => {
      const topic = await client().topic();

      expect(
        await status("POST", `/broker/topics/${topic}/produce?partition=0`, "writer", "x"),
      ).toBe(200);
      expect(await status("GET", `/broker/consume/${topic}/g/0`, "writer")).toBe(200);
      const commit = `{"topic":"${topic}","group":"g","partition":0,"offset":0}`;
      expect(await status("POST", "/broker/commit", "writer", commit)).toBe(200);
      expect(await status("DELETE", `/broker/topics/${topic}`, "writer")).toBe(403);
      const remove = `{"topic":"${topic}","partition":0,"before_offset":0}`;
      expect(await status("POST", "/broker/delete-before", "writer", remove)).toBe(403);
    });

    test("a token with a prefix may access only matching topics", async () => {
      const inside = await client().topic(1, freshName("narrow.orders"));
      const outside = await client().topic(1, freshName("wide"));
      const commit = (topic: string) => `{"topic":"${topic}","group":"g","partition":0,"offset":0}`;

      expect(await status("POST", `/broker/topics/${inside}/produce`, "narrow", "x")).toBe(200);
      expect(await status("POST", `/broker/topics/${outside}/produce`, "narrow", "x")).toBe(403);
      expect(await status("POST", `/broker/topics/${outside}/produce-ndjson`, "narrow", "x")).toBe(
        403,
      );
      expect(await status("GET", `/broker/consume/${outside}/g/0`, "narrow")).toBe(403);
      expect(await status("GET", `/broker/tail/${outside}/0`, "narrow")).toBe(403);
      expect(await status("GET", `/broker/topics/${outside}`, "narrow")).toBe(403);
      expect(await status("POST", "/broker/commit", "narrow", commit(inside))).toBe(200);
      expect(await status("POST", "/broker/commit", "narrow", commit(outside))).toBe(403);
      const list = await client().get("/broker/topics", { token: "narrow" });
      for (const { topic } of list.json.topics) expect(topic).toStartWith("narrow.");
    });

    test("an admin token with a prefix may change its topics, but not the node", async () => {
      const create = (name: string) => `{"name":"${name}","partitions":1}`;

      expect(await status("POST", "/broker/topics", "local", create(freshName("narrow")))).toBe(
        200,
      );
      expect(await status("POST", "/broker/topics", "local", create(freshName("wide")))).toBe(403);
      expect(await status("POST", "/broker/retention", "local", '{"topic":"*","ttl_ms":1}')).toBe(
        403,
      );
      expect(await status("POST", "/admin/compact", "local")).toBe(403);
      expect(await status("POST", "/admin/sealed/gc", "local", '{"max_bytes":1}')).toBe(403);
    });

    test("a topic name without a star is not a prefix", async () => {
      await client().post("/broker/topics", { name: "exact", partitions: 1 });
      const longer = await client().topic(1, freshName("exact"));

      expect(await status("GET", "/broker/topics/exact", "exact")).toBe(200);
      expect(await status("GET", `/broker/topics/${longer}`, "exact")).toBe(403);
    });

    test("requests above the rate limit are rate_limited, with the seconds to wait", async () => {
      const burst = (path: string) =>
        Promise.all(Array.from({ length: 20 }, () => client().get(path, { token: "slow" })));
      const startMs = performance.now();
      const calls = await burst("/broker/topics");
      // The token has two requests at once, and one more for each second that the burst takes.
      const allowed = 2 + Math.ceil((performance.now() - startMs) / 1000);
      const limited = calls.filter((reply) => reply.status === 429);
      const elsewhere = await burst("/nothing");

      expect(calls.filter((reply) => reply.status === 200).length).toBeGreaterThanOrEqual(2);
      expect(limited.length).toBeGreaterThanOrEqual(calls.length - allowed);
      expect(limited[0]?.json.error).toBe("rate_limited");
      expect(limited[0]?.headers.get("retry-after")).toBe("1");
      expect(elsewhere.map(({ status }) => status)).toContain(429);
    });

    test("requests above the daily limit are rate_limited until midnight", async () => {
      const ask = () => client().get("/broker/topics", { token: "daily" });
      const day = (): number => Math.floor(Date.now() / 86_400_000);
      const firstDay = day();
      const first = await ask();
      let later = await ask();
      // After midnight, the second request was the first one of its day.
      if (day() !== firstDay) later = await ask();

      expect([first.status, later.status]).toEqual([200, 429]);
      expect(Number(later.headers.get("retry-after"))).toBeLessThanOrEqual(86_400);
    });
  });
}
