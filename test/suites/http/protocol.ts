// Tests of the HTTP protocol: methods, framing, sizes, pipelining and HTTP/2.

import { describe, expect, test } from "bun:test";
import { connect } from "node:http2";
import type { ContractClient } from "./client.ts";
import { countReplies, sendRaw } from "./raw.ts";

const AUTH = "Host: localhost\r\nAuthorization: Bearer dev\r\n";

export function protocolTests(client: () => ContractClient): void {
  describe("protocol", () => {
    test("OPTIONS returns 204 and the methods without a token", async () => {
      const topics = await client().call("OPTIONS", "/broker/topics", { token: null });
      const produce = await client().call("OPTIONS", "/broker/topics/x/produce", { token: null });

      expect(topics.status).toBe(204);
      expect(topics.headers.get("allow")).toBe("GET, HEAD, OPTIONS, POST");
      expect(produce.headers.get("allow")).toBe("OPTIONS, POST");
    });

    test("a wrong method is method_not_allowed with the allowed ones", async () => {
      for (const [method, path] of [
        ["PUT", "/broker/topics"],
        ["DELETE", "/health"],
        ["GET", "/broker/commit"],
        ["PATCH", "/broker/topics/x/produce"],
      ] as const) {
        const reply = await client().call(method, path);

        expect(reply.status).toBe(405);
        expect(reply.json.error).toBe("method_not_allowed");
        expect(reply.headers.get("allow")).toContain("OPTIONS");
      }
    });

    test.each(["produce", "consume"])(
      "Java's client, which waits for 100 Continue in its own spelling, may send its body: %s",
      async (kind) => {
        const topic = await client().topic();
        const path = kind === "produce" ? `/broker/topics/${topic}/produce` : "/broker/commit";
        const body =
          kind === "produce" ? "x" : JSON.stringify({ topic, group: "g", partition: 0, offset: 0 });
        const head = `POST ${path} HTTP/1.1\r\n${AUTH}User-Agent: Java-http-client/17.0.15\r\n`;
        const expecting = `${head}Expect: 100-Continue\r\nContent-Length: ${body.length}\r\n\r\n`;
        const isAsked = (seen: string): boolean => seen.includes("\r\n\r\n");

        const { text } = await sendRaw(client().url, [expecting, isAsked, body], (seen) =>
          seen.includes('"ok":true'),
        );

        expect(text).toStartWith("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n");
      },
    );

    test("an unknown path is route_not_found", async () => {
      for (const path of ["/nothing", "/broker", "/broker/topics/a/b/c", "/%00", "/k"]) {
        await client().refused(client().get(path), "route_not_found");
      }
    });

    test.each([
      ["POST", "/broker/topics//produce", "missing_topic"],
      ["POST", "/broker/topics//produce-ndjson", "missing_topic"],
      ["GET", "/broker/topics//", "missing_topic"],
      ["DELETE", "/broker/topics//", "missing_topic"],
      ["GET", "/broker/consume//g/0", "missing_topic"],
      ["GET", "/broker/tail//0", "missing_topic"],
      ["GET", "/broker/consume/c//0", "invalid_parameter"],
      ["GET", "/broker/tail/c//", "invalid_parameter"],
      ["GET", "/kv//", "invalid_parameter"],
      ["GET", "/kv//a", "invalid_parameter"],
      ["GET", "/kv//a/meta", "invalid_parameter"],
      ["PUT", "/kv//a", "invalid_parameter"],
      ["DELETE", "/kv//a", "invalid_parameter"],
    ])("%s %s with an empty path segment is %s", async (method, path, code) => {
      await client().refused(client().call(method, path), code);
    });

    test("a path with an empty segment has the methods and the authentication of its route", async () => {
      const path = "/broker/topics//produce";
      const wrong = await client().call("PATCH", path);

      expect([wrong.status, wrong.headers.get("allow")]).toEqual([405, "OPTIONS, POST"]);
      expect((await client().call("HEAD", "/broker/consume//g/0")).status).toBe(400);
      await client().refused(client().post(path, "x", { token: null }), "unauthorized");
      await client().refused(client().post(path, "x", { token: "reader" }), "forbidden");
    });

    test("HEAD returns the status of GET without a body", async () => {
      const reply = await client().call("HEAD", "/health", { token: null });

      expect(reply.status).toBe(200);
      expect(reply.text).toBe("");
    });

    test("an error has a correct content length", async () => {
      const { text } = await sendRaw(client().url, [
        `POST /broker/topics HTTP/1.1\r\n${AUTH}Content-Length: 1\r\nConnection: close\r\n\r\n{`,
      ]);
      const [head = "", body = ""] = text.split("\r\n\r\n");

      expect(head).toStartWith("HTTP/1.1 400");
      expect(Number(/content-length: (\d+)/i.exec(head)?.[1])).toBe(body.length);
    });

    test("a chunked body in one packet is accepted", async () => {
      const topic = await client().topic();
      const { text } = await sendRaw(
        client().url,
        [
          `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n`,
        ],
        (seen) => seen.includes("}"),
      );

      expect(text).toContain('"offset":0');
    });

    test("a chunked body in many packets is stored completely", async () => {
      const topic = await client().topic();
      await sendRaw(
        client().url,
        [
          `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}Transfer-Encoding: chunked\r\n\r\n5\r\nhel`,
          "lo\r\n1\r\n",
          "!\r\n",
          "0\r\n\r\n",
        ],
        (seen) => seen.includes("}"),
      );

      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(read.json.messages).toMatchObject([{ value: "hello!" }]);
    });

    test("pipelined writes are answered or the connection is closed, and records are complete", async () => {
      const topic = await client().topic();
      const request = (value: string) =>
        `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}Content-Length: 1\r\n\r\n${value}`;
      const started = performance.now();

      const { text, wasClosed } = await sendRaw(
        client().url,
        [request("a") + request("b")],
        (seen) => countReplies(seen) === 2,
        20_000,
      );
      const waitedMs = performance.now() - started;
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      // Otherwise the test itself has closed the connection.
      expect(waitedMs).toBeLessThan(19_500);
      expect(wasClosed || countReplies(text) === 2).toBe(true);
      for (const { value } of read.json.messages) expect(["a", "b"]).toContain(value);
    });

    test("an incomplete body is not stored", async () => {
      const topic = await client().topic();

      await sendRaw(
        client().url,
        [
          `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}Content-Length: 100\r\n\r\nhalf`,
        ],
        undefined,
        50,
      );
      await Bun.sleep(50);
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(read.json.count).toBe(0);
    });

    test("a body up to twice the limit is refused with the documented error", async () => {
      const topic = await client().topic();
      const large = new Uint8Array(17_000_000).fill(10);

      const path = `/broker/topics/${topic}/produce-ndjson`;
      const refusal = await client().refused(client().post(path, large), "payload_too_large");

      expect(refusal).toMatchObject({ max_bytes: 16_777_216, got_bytes: 17_000_000 });
      await client().refused(client().post("/broker/commit", large), "payload_too_large");
    });

    test.each(["/broker/commit", "/broker/txn", "/broker/topics/t/produce-ndjson"])(
      "a body far beyond the limit is refused with the documented error too: %s",
      async (path) => {
        const head = `POST ${path} HTTP/1.1\r\n${AUTH}Content-Length: 99999999999\r\n\r\n`;
        const { text } = await sendRaw(client().url, [head], (seen) => seen.includes("}"), 20_000);

        expect(text).toStartWith("HTTP/1.1 413");
        expect(text).toContain('"error":"payload_too_large"');
        expect(text).toContain('"got_bytes":99999999999');
      },
    );

    test("a header of 10 MB is refused and the node continues", async () => {
      const large = Buffer.alloc(10_000_000, "a");
      const { text, wasClosed } = await sendRaw(
        client().url,
        ["GET /health HTTP/1.1\r\nHost: a\r\nX-Large: ", large, "\r\n\r\n"],
        (seen) => seen.includes("\r\n\r\n"),
        4000,
      );

      expect(text.startsWith("HTTP/1.1 431") || wasClosed).toBe(true);
      expect((await client().get("/health")).status).toBe(200);
    });

    test.each([
      ["two lengths", "Content-Length: 1\r\nContent-Length: 2\r\n\r\na"],
      ["a length and chunks", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"],
      ["a length that is no number", "Content-Length: x\r\n\r\na"],
      ["a negative length", "Content-Length: -1\r\n\r\na"],
    ])("%s: refused, connection closed", async (_, rest) => {
      const topic = await client().topic();
      const head = `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}`;
      const { text } = await sendRaw(client().url, [head + rest], (seen) =>
        seen.includes("\r\n\r\n"),
      );

      expect(text === "" || text.startsWith("HTTP/1.1 400")).toBe(true);
      expect((await client().get(`/broker/consume/${topic}/g/0`)).json.count).toBe(0);
    });

    test("cleartext HTTP/2 works on the same port with many concurrent requests", async () => {
      const topic = await client().topic(1);
      const session = connect(client().url);
      const produce = (value: string) =>
        new Promise<string>((resolve, reject) => {
          const stream = session.request({
            ":method": "POST",
            ":path": `/broker/topics/${topic}/produce?partition=0`,
            authorization: "Bearer dev",
          });
          let text = "";
          stream.setEncoding("utf8");
          stream.on("data", (piece: string) => {
            text += piece;
          });
          stream.on("end", () => resolve(text));
          stream.on("error", reject);
          stream.end(value);
        });

      const replies = await Promise.all(
        Array.from({ length: 50 }, (_, i) => produce(`value ${i}`)),
      );
      session.close();
      const offsets = replies.map((text) => (JSON.parse(text) as { offset: number }).offset);

      expect(offsets.sort((one, other) => one - other)).toEqual(
        Array.from({ length: 50 }, (_, i) => i),
      );
    });
  });
}
