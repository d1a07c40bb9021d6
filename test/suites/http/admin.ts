// Tests of retention, health, metrics, documentation and administration.

import { describe, expect, test } from "bun:test";
import { ERRORS } from "../../../src/server/http/mod.ts";
import { type ContractClient, freshName } from "./client.ts";

export function adminTests(client: () => ContractClient): void {
  describe("monitoring", () => {
    test("a topic shows its rates, and leased jobs count as reads", async () => {
      const topic = await client().topic();
      await client().call("PUT", `/broker/groups/${topic}/q`, { body: '{"mode":"queue"}' });
      for (let rates = { writes: 0, reads: 0 }; rates.writes === 0 || rates.reads === 0; ) {
        await client().produce(topic, "a");
        await client().post("/broker/lease", { topic, group: "q" });
        const { json } = await client().get(`/broker/topics/${topic}`);
        rates = { writes: json.writes_per_second, reads: json.reads_per_second };
      }

      const { json } = await client().get("/admin/overview");

      expect(json.writes_per_second).toBeGreaterThan(0);
      expect(json.nodes).toContainEqual(expect.objectContaining({ role: "leader" }));
    }, 60_000);

    test("the history has a value or a gap for each time, and problems are listed", async () => {
      const { json } = await client().get("/admin/history");

      expect(json.time_ms.length).toBeGreaterThan(0);
      expect(json.write_p99_ms).toHaveLength(json.time_ms.length);
      expect((await client().get("/admin/problems")).json.problems).toBeArray();
    });
  });

  describe("retention", () => {
    test("delete-before hides records immediately, but no later ones", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");

      const { json } = await client().post("/broker/delete-before", {
        topic,
        partition: 0,
        before_offset: 99,
      });
      const removed = await client().get(`/broker/consume/${topic}/g/0`);
      await client().produce(topic, "later");
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(json).toMatchObject({ ok: true, deleted_count: 3 });
      expect(json.freed_bytes).toBeGreaterThan(2);
      expect(removed.json).toMatchObject({ count: 0, next_offset: 3 });
      expect(read.json.messages).toMatchObject([{ offset: 3, value: "later" }]);
    });

    test("retention rules can apply to a topic, a partition or all topics", async () => {
      const topic = await client().topic();

      const both = await client().post("/broker/retention", {
        topic,
        partition: 0,
        ttl_ms: 60_000,
        max_bytes: 104_857_600,
      });
      const all = await client().post("/broker/retention", { topic: "*", ttl_ms: 0 });

      expect(both.json).toMatchObject({ ok: true, ttl_applied: true, size_applied: true });
      expect(both.json.sealed_bytes_after).toBeGreaterThanOrEqual(0);
      expect(all.json.ok).toBe(true);
    });

    test("a rule without a topic applies to all, and a rule for a missing topic creates it", async () => {
      const topic = freshName();

      const all = await client().post("/broker/retention", { ttl_ms: 0 });
      const rule = { topic, partition: 0, ttl_ms: 60_000 };
      const made = await client().post("/broker/retention", rule);
      const again = await client().post("/broker/retention", { ...rule, partition: -1 });

      expect(all.json).toMatchObject({ ok: true, ttl_applied: true });
      expect(all.json.created).toBeUndefined();
      expect(made.json).toMatchObject({ ok: true, created: true });
      expect(again.json.created).toBeUndefined();
      expect((await client().get(`/broker/topics/${topic}`)).json.retention.ttl_ms).toBe(60_000);
    });

    test("delete-before of a missing topic removes nothing", async () => {
      const body = { topic: freshName(), partition: 0, before_offset: 100_000 };

      const { json } = await client().post("/broker/delete-before", body);

      expect(json).toEqual({ ok: true, deleted_count: 0, freed_bytes: 0 });
    });

    test("errors name the missing or wrong field", async () => {
      const topic = await client().topic(1);
      const retention = "/broker/retention";

      await client().refused(client().post(retention, { topic }), "missing_fields");
      await client().refused(client().post(retention, { topic, ttl_ms: -1 }), "invalid_parameter");
      await client().refused(
        client().post(retention, { topic: "a*", ttl_ms: 1 }),
        "invalid_parameter",
      );
      const beyond = { topic, partition: 1, ttl_ms: 1 };
      await client().refused(client().post(retention, beyond), "partition_not_found");
      const remove = "/broker/delete-before";
      await client().refused(client().post(remove, { topic, partition: 0 }), "missing_fields");
      const far = { topic, partition: 1, before_offset: 1 };
      await client().refused(client().post(remove, far), "partition_not_found");
    });
  });

  describe("node", () => {
    test("health and readiness need no token", async () => {
      expect((await client().get("/health", { token: null })).text).toBe('{"ok":true}');
      expect((await client().get("/ready", { token: null })).text).toBe('{"ready":true}');
    });

    test("a batch is synced when the status has reached its id", async () => {
      const topic = await client().topic();
      const { json } = await client().post(`/broker/topics/${topic}/produce?partition=0`, "a");

      const status = await client().get("/admin/sealed/status");

      expect(status.json.ok).toBe(true);
      expect(status.json.last_synced_batch_id).toBeGreaterThanOrEqual(json.batch_id);
    });

    test("compaction starts in the background", async () => {
      const reply = await client().call("POST", "/admin/compact");

      expect(reply.text).toBe('{"result":"compaction_started","async":true}');
    });

    test("a retention run reports the remaining bytes", async () => {
      const { json } = await client().post("/admin/sealed/gc", { max_age_ms: 31_536_000_000 });

      expect(json.ok).toBe(true);
      expect(json.sealed_bytes_after).toBeGreaterThanOrEqual(0);
      await client().refused(client().post("/admin/sealed/gc", {}), "missing_fields");
      await client().refused(
        client().post("/admin/sealed/gc", { max_bytes: -1 }),
        "invalid_parameter",
      );
    });

    test("metrics have the text format of Prometheus", async () => {
      const { status, headers, text } = await client().get("/metrics", { token: null });

      expect(status).toBe(200);
      expect(headers.get("content-type")).toStartWith("text/plain; version=0.0.4");
      expect(text).toContain("ayder_http_requests_total");
    });
  });

  describe("documents", () => {
    test("Swagger UI loads all files from the node", async () => {
      const { text } = await client().get("/swagger", { token: null });
      const sources = [...text.matchAll(/(?:src|href)="([^"]+)"/g)].map(
        ([, source]) => source ?? "",
      );

      expect(sources.length).toBeGreaterThan(1);
      for (const source of sources) {
        expect(source).toStartWith("./");
        expect((await client().get(source.slice(1), { token: null })).status).toBe(200);
      }
    });

    test("the documentation link of every error leads to an existing heading", async () => {
      for (const [code, { docs }] of Object.entries(ERRORS)) {
        const [page, heading] = docs.split("#");
        const { status, text } = await client().get(`/docs/${page}`, { token: null });

        expect({ code, status }).toEqual({ code, status: 200 });
        if (heading !== undefined) expect(text).toContain(`id="${heading}"`);
      }
    });

    test("the root names the program, and shows the console to a browser", async () => {
      const root = (accept: string) =>
        fetch(client().url, { headers: { accept }, redirect: "manual" });

      expect(await (await root("*/*")).json()).toMatchObject({ name: "ayder", docs: "/docs" });
      const page = await root("text/html,*/*");
      expect(await page.text()).toContain("<title>Ayder console</title>");
      expect(page.headers.get("content-security-policy")).toContain("default-src 'none'");
      const [style, missing] = await Promise.all(
        ["page.css", "nothing.css"].map((file) => fetch(`${client().url}/console/${file}`)),
      );
      expect([style?.headers.get("content-type"), missing?.status]).toEqual([
        "text/css; charset=utf-8",
        404,
      ]);
    });

    test("a missing page is not_found", async () => {
      await client().refused(client().get("/docs/reference/nothing"), "not_found");
      await client().refused(client().get("/docs/reference/__proto__"), "not_found");
    });

    test("the OpenAPI document describes every route with its errors", async () => {
      const { json } = await client().get("/openapi.json", { token: null });

      expect(json.openapi).toStartWith("3.0");
      expect(Object.keys(json.paths)).toContain("/broker/topics/{topic}/produce-ndjson");
      expect(json.components.schemas.Error.properties.error.enum).toContain("topic_not_found");
    });

    test("the OpenAPI document contains every content type of a reply and the supported headers", async () => {
      const { paths } = (await client().get("/openapi.json", { token: null })).json;
      const forms = (method: string, path: string): string[] =>
        Object.keys(paths[path][method].responses["200"].content);
      const headers = (method: string, path: string): string[] =>
        paths[path][method].parameters
          .filter((parameter: { readonly in: string }) => parameter.in === "header")
          .map(({ name }: { readonly name: string }) => name);
      const tail = "/broker/tail/{topic}/{partition}";
      const [events, lines] = ["text/event-stream", "application/x-ndjson"];
      const stored = [
        "traceparent",
        "tracestate",
        "record-source",
        "ce-id",
        "ce-source",
        "ce-specversion",
        "ce-type",
      ];

      expect(forms("get", tail)).toEqual([events, lines, "application/octet-stream"]);
      expect(forms("get", "/kv/{namespace}")).toEqual(["application/json", events]);
      expect(forms("post", "/broker/query")).toEqual(["application/json", lines]);
      expect(forms("post", "/broker/join")).toEqual(["application/json", lines]);
      expect(headers("get", tail)).toEqual(["Last-Event-ID"]);
      expect(headers("get", "/kv/{namespace}")).toEqual(["Last-Event-ID"]);
      for (const route of ["produce", "produce-ndjson"])
        expect(headers("post", `/broker/topics/{topic}/${route}`)).toEqual([
          "Content-Encoding",
          ...stored,
        ]);
      expect(headers("post", "/broker/txn")).toContain("Idempotency-Key");
    });

    test("the OpenAPI document limits the integers of bodies", async () => {
      const { paths, components } = (await client().get("/openapi.json", { token: null })).json;
      const bodies = JSON.stringify(
        Object.values<Record<string, { readonly requestBody?: object }>>(paths).flatMap((path) =>
          Object.values(path).map(({ requestBody }) => requestBody),
        ),
      );
      const { schema, example } =
        paths["/broker/topics"].post.requestBody.content["application/json"];

      expect([schema, example]).toEqual([
        { $ref: "#/components/schemas/CreateTopicRequest" },
        { name: "orders", partitions: 8 },
      ]);
      expect(components.schemas.CreateTopicRequest.properties.partitions).toMatchObject({
        type: "integer",
        minimum: 1,
        maximum: 256,
      });
      expect(bodies + JSON.stringify(components.schemas)).not.toContain("#/$defs");
      expect(bodies).not.toMatch(/"type":"number"(?!,"minimum":)/);
    });
  });
}
