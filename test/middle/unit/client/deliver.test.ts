// `deliver`: signatures, ids, replies and the guard. The resolver and the dialling are stand-ins, so every connection goes to
// a mock on loopback, whatever address the guard passes.

import { afterAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { Webhook } from "standardwebhooks";
import { Hold } from "../../../../src/client/job.ts";
import { type DeliverOptions, deliver } from "../../../../src/client/mod.ts";
import { addressGuard } from "../../../../src/client/webhooks/addresses.ts";
import type { LeasedJob } from "../../../../src/server/http/schemas/reply-types.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";

const secretOf = (text: string): string => `whsec_${btoa(text.repeat(8))}`;
const [SECRET, OTHER] = [secretOf("one"), secretOf("other")];
const BODY = Buffer.from([0xff, 0, 13, 10, 0xc3]);

const holdOf = (wire: Partial<LeasedJob> = {}, topic = "t", group = "g"): Hold => {
  const record = { partition: 0, offset: 7, timestamp_ms: 5, value_b64: BODY.toBase64() };
  return new Hold(topic, group, { ...record, lease: "a", attempt: 1, ...wire }, 0);
};

/** Stand-ins that resolve every name to `addresses`, and connect every address to a port of loopback. */
function standIns(port: number, addresses: readonly string[] = ["127.0.0.2"]) {
  const [resolved, dialled] = [[] as string[], [] as string[]];
  const options = {
    url: "http://customer.test/hook?k=1",
    secret: SECRET,
    allow: ["127.0.0.2"],
    resolve: async (name: string) => {
      resolved.push(name);
      return addresses;
    },
    dial: (address: string, to: number) => {
      dialled.push(`${address} ${to}`);
      return connect(port, "127.0.0.1");
    },
  } satisfies DeliverOptions;
  return { resolved, dialled, options };
}

const requests: { url: string; headers: Record<string, string>; body: Buffer }[] = [];
async function record(request: Request): Promise<Response> {
  const body = Buffer.from(await request.bytes());
  requests.push({ url: request.url, headers: request.headers.toJSON(), body });
  return new Response(null, { status: 204 });
}
const mock = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: record });
const PORT = mock.port ?? 0;
afterAll(() => mock.stop(true));

/** Delivers to a server that answers with raw bytes. */
async function answered(answer: (socket: Socket) => void, more: Partial<DeliverOptions> = {}) {
  const server = createServer((socket) =>
    socket.on("error", () => {}).once("data", () => answer(socket)),
  );
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { options, dialled } = standIns((server.address() as AddressInfo).port);
  const hold = holdOf();
  const result = await deliver(hold.job, { ...options, ...more }).catch((error) => error);
  server.close();
  return { result, verdict: hold.verdict, dialled };
}
const replying = (head: string) => answered((socket) => socket.end(`HTTP/1.1 ${head}\r\n\r\n`));

describe("the request", () => {
  test("has the stored bytes, and verifies under each secret of a rotation and no other", async () => {
    const { options, resolved, dialled } = standIns(PORT);
    const hold = holdOf();
    const { id, status } = await deliver(hold.job, { ...options, secret: [SECRET, OTHER] });
    const { url, headers, body } = requests.at(-1)!;
    const verify = (secret: string) =>
      new Webhook(secret).verify(body, headers, { jsonParse: false });

    expect([status, hold.verdict, url, body]).toEqual([204, undefined, options.url, BODY]);
    expect(headers).toMatchObject({ "webhook-id": id, "content-type": "application/json" });
    expect([resolved, dialled]).toEqual([["customer.test"], ["127.0.0.2 80"]]);
    verify(SECRET);
    verify(OTHER);
    expect(() => verify(secretOf("third"))).toThrow("No matching signature");
  });

  test("has an id that depends on the record and its queue, and not on the attempt", async () => {
    const idOf = async ({ job }: Hold) => (await deliver(job, standIns(PORT).options)).id;
    const records = [{}, { partition: 1 }, { offset: 8 }, { timestamp_ms: 6 }, { value_b64: "" }];
    const holds = [...records.map((it) => holdOf(it)), holdOf({}, "u"), holdOf({}, "t", "h")];

    expect(new Set(await Promise.all(holds.map(idOf))).size).toBe(holds.length);
    const headers = { redriven_to: "t/0/g", redriven_offset: "9", redriven_from: "0/7/5" };
    expect(await idOf(holdOf({ offset: 9, headers }))).toBe(await idOf(holdOf()));
    expect(await idOf(holdOf({ offset: 8, headers }))).toBe(await idOf(holdOf({ offset: 8 })));
    expect(await idOf(holdOf({ attempt: 3, lease: "b" }))).toBe(await idOf(holdOf()));
  });

  test("takes the record's content type, the URL's login and further headers, but no line break", async () => {
    const { options } = standIns(PORT);
    const sent = async (type: string, more: Partial<DeliverOptions> = {}) => {
      await deliver(holdOf({ headers: { "Content-Type": type } }).job, { ...options, ...more });
      return requests.at(-1)?.headers;
    };
    const more = {
      url: "http://a:b%40@customer.test",
      id: "e1",
      headers: { Shop: "1", Host: "x" },
    };

    expect(await sent("text/csv", more)).toMatchObject({
      "content-type": "text/csv",
      authorization: `Basic ${btoa("a:b@")}`,
      "webhook-id": "e1",
      shop: "1",
      host: "customer.test",
    });
    expect(await sent("a\r\nb: c")).toMatchObject({ "content-type": "application/json" });
    await expect(sent("", { headers: { a: "1\r\nb: 2" } })).rejects.toThrow('the header "a"');
    await expect(sent("", { secret: [SECRET, "whsec_"] })).rejects.toThrow("followed by base64");
    await expect(sent("", { url: "file:///x" })).rejects.toThrow("must begin with http");
  });

  test("is sent whole to an endpoint that answers 2xx before it reads", async () => {
    const bytes = 16 << 20;
    const received = Promise.withResolvers<number>();
    const server = createServer((socket) => {
      let count = 0;
      socket.write("HTTP/1.1 202 Accepted\r\n\r\n");
      socket.on("data", (piece) => {
        count += piece.length;
      });
      socket.on("error", received.reject).on("close", () => received.resolve(count));
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { job } = holdOf({ value_b64: new Uint8Array(bytes).toBase64() });

    await deliver(job, standIns((server.address() as AddressInfo).port).options);
    server.close();
    expect(await received.promise).toBeGreaterThan(bytes);
  });

  test("goes to the next address if one refuses the connection", async () => {
    const closed = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
    const ports = [closed.port, PORT];
    closed.stop(true);
    const { options } = standIns(PORT, ["127.0.0.3", "127.0.0.2"]);
    const dial = () => connect(ports.shift() ?? PORT, "127.0.0.1");

    expect(await deliver(holdOf().job, { ...options, allow: true, dial })).toMatchObject({
      status: 204,
    });
    expect(ports).toEqual([]);
  });

  test("over TLS is sent only if a trusted certificate has the name of the URL", async () => {
    const authority = await makeAuthority(["node1"]);
    const paths = authority.pathsOf("node1");
    const [ca, cert, key] = [paths.caPath, paths.certPath, paths.keyPath].map((it) =>
      readFileSync(it, "utf8"),
    ) as [string, string, string];
    authority.clean();
    await using server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      tls: { cert, key },
      fetch: record,
    });
    const { options, dialled } = standIns(server.port ?? 0);
    const send = (url: string, trusted?: string) =>
      deliver(holdOf().job, { ...options, url, ca: trusted });
    const before = requests.length;

    expect((await send("https://node1/", ca)).status).toBe(204);
    await expect(send("https://customer.test/", ca)).rejects.toThrow("ALTNAME");
    await expect(send("https://127.0.0.2/", ca)).rejects.toThrow("ALTNAME");
    await expect(send("https://node1/")).rejects.toThrow(/certificate/);
    expect([requests.length - before, dialled[0]]).toEqual([1, "127.0.0.2 443"]);
  });
});

describe("the reply", () => {
  test.each([
    ["410 Gone", "reject", undefined],
    ["404 Not Found", "retry", undefined],
    ["307 Moved\r\nLocation: /other", "retry", undefined],
    ["429 Slow\r\nRetry-After: 120", "retry", 120_000],
    ["503\r\nretry-after:0", "retry", 1000],
    ["503 Busy\r\nRetry-After: 99999999999999999999", "retry", 86_400_000],
    ["503 Busy\r\nRetry-After: Sun, 06 Nov 1994 08:49:37 GMT", "retry", 1000],
    ["503 Busy\r\nRetry-After: Sun Nov  6 08:49:37 2994", "retry", 86_400_000],
    ["503 Busy\r\nRetry-After: -1", "retry", undefined],
    ["503 Busy\r\nRetry-After: soon 5", "retry", undefined],
  ] as const)("%j settles the job as %s after %p ms", async (head, kind, delayMs) => {
    const { result, verdict, dialled } = await replying(head);
    const status = Number(head.slice(0, 3));

    expect(result).toMatchObject({ code: "webhook_failed", status });
    expect(verdict).toEqual({ kind, delayMs, reason: `Status ${status} from customer.test` });
    expect(dialled).toHaveLength(1);
  });

  test("can name the date of the next attempt", async () => {
    const atMs = 1000 * Math.floor(Date.now() / 1000) + 3_600_000;
    const longestMs = atMs - Date.now();
    const { verdict } = await replying(`503 Busy\r\nRetry-After: ${new Date(atMs).toUTCString()}`);

    expect(verdict?.delayMs).toBeWithin(atMs - Date.now(), longestMs + 1);
  });

  test("counts after interim replies, and without waiting for its body", async () => {
    const { result } = await answered((socket) =>
      socket.write(
        "HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 9999999999\r\n\r\nx",
      ),
    );

    expect(result.status).toBe(200);
  });

  test.each([
    ["closed without a reply", (socket: Socket) => socket.end("HTTP/1.1 200 OK\r\n"), {}],
    ["is not HTTP", (socket: Socket) => socket.write("220 mail\r\n\r\n"), {}],
    [
      "more than 65536 bytes",
      (socket: Socket) => socket.write("HTTP/1.1 100 Go\r\n\r\n".repeat(9999)),
      {},
    ],
    ["Timed out after 50 ms", () => undefined, { timeoutMs: 50 }],
    [
      "Timed out after 9 ms",
      () => undefined,
      { timeoutMs: 9, resolve: () => new Promise<never>(() => {}) },
    ],
  ])("that fails with %p retries the job", async (words, answer, more) => {
    const { result, verdict } = await answered(answer, more);

    expect(result).toMatchObject({ code: "webhook_failed", status: 0 });
    expect(verdict).toMatchObject({ kind: "retry", reason: expect.stringContaining(words) });
  });
});

describe("the guard", () => {
  test("passes public addresses, and no others in any form", () => {
    const refused =
      `0.0.0.0 0.1.2.3 10.0.0.1 100.64.0.0 100.127.255.255 127.9.9.9 169.254.0.1 172.16.0.0 172.31.255.255
      192.168.0.1 198.19.0.1 224.0.0.1 255.255.255.255 :: ::1 0:0:0:0:0:0:0:1 ::127.0.0.1 ::ffff:127.0.0.1 ::FFFF:a00:1
      ::ffff:0:a00:1 64:ff9b::10.0.0.1 64:ff9b:1::1 2002:7f00:1:: 2001:0:1:: fc00::1 fd12::1 fe80::1 fe80::1%lo fec0::1 ff02::1
      0177.0.0.1 2130706433 127.1 1.2.3.256 localhost`.split(/\s+/);
    const passed =
      `11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 223.255.255.255 ::ffff:11.0.0.0
      64:ff9b::b00:0 2001:200:: 2a00::1`.split(/\s+/);

    expect([...refused, ...passed].filter(addressGuard(false))).toEqual(passed);
  });

  test("passes the ranges that the caller allows", () => {
    const addresses = ["10.1.2.3", "::ffff:10.1.0.0", "::1", "10.2.0.0", "::2"];

    expect(addresses.filter(addressGuard(["10.1.0.0/16", "::1"]))).toEqual(addresses.slice(0, 3));
    for (const range of ["10.0.0.0/33", "10.0.0.0/", "intranet"])
      expect(() => addressGuard([range])).toThrow("no range");
  });

  test.each([
    ...[
      "127.0.0.1",
      "2130706433",
      "0x7f.1",
      "0177.0.0.1",
      "127.0.0.1.",
      "0",
      "[::1]",
      "[::ffff:127.0.0.1]",
    ].map((host) => [host, 0] as const),
    ["customer.test", 1],
  ])("dials nothing for %s, whose addresses are not all allowed", async (host, lookups) => {
    const { options, resolved, dialled } = standIns(PORT, ["127.0.0.2", "127.0.0.1"]);
    const hold = holdOf();
    const sending = deliver(hold.job, { ...options, url: `http://${host}:${PORT}/` });

    await expect(sending).rejects.toMatchObject({ code: "address_refused" });
    expect([resolved.length, dialled, hold.verdict?.kind]).toEqual([lookups, [], "retry"]);
  });

  test("is on by default", async () => {
    const sending = deliver(holdOf().job, { ...standIns(PORT).options, allow: undefined });

    await expect(sending).rejects.toMatchObject({ code: "address_refused" });
  });
});
