// SIGTERM with connections that have sent no request: the node does not wait for them, but finishes the requests of others.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { limits } from "../../../src/base/config/mod.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { spawnNode, within } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const authority = await makeAuthority(["node1"]);
afterAll(() => authority.clean());
const { certPath, keyPath } = authority.pathsOf("node1");
const UNCHECKED = { rejectUnauthorized: false };
const HEAD = "HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer dev\r\n";

async function textOf(stream: AsyncIterable<Buffer>): Promise<string> {
  let text = "";
  for await (const piece of stream) text += piece.toString();
  return text;
}

test.each([
  ["0", false],
  ["0", true],
  ["2", false],
  ["2", true],
])("silent connections do not delay a stop: %s HTTP threads, TLS %p", async (threads, isTls) => {
  const tls = isTls ? { RF_TLS_CERT: certPath, RF_TLS_KEY: keyPath } : {};
  const env = { RF_HTTP_THREADS: threads, RF_HTTP_THREADS_FROM: "0", ...tls };
  await using node = spawnNode({ dataDir: testDirectory(), env });
  const { url = "" } = await node.line("started");
  await node.line("ready");
  const place = { host: "127.0.0.1", port: Number(new URL(url).port) };
  const open = async (sent: string, isSecure = isTls): Promise<Socket> => {
    const socket = isSecure ? connectTls({ ...place, ...UNCHECKED }) : connect(place);
    await once(socket, isSecure ? "secureConnect" : "connect");
    socket.on("error", () => undefined).write(sent);
    return socket;
  };
  const value = "v".repeat(100_000);
  await fetch(`${url}/broker/topics/t/produce-ndjson?partition=0`, {
    method: "POST",
    headers: { authorization: "Bearer dev" },
    body: `${value}\n`.repeat(150),
    tls: UNCHECKED,
  });
  const silent = [await open("", false), await open(""), await open("GET /health HT")];
  // Two clients that read nothing of their replies until the others are done.
  const page = "/broker/consume/t/g/0?offset=0&max_bytes=16000000";
  const reader = await open(`GET ${page}&limit=150 ${HEAD}\r\n`);
  const session = connectHttp2(url, UNCHECKED).on("error", () => undefined);
  const stream = session.request({ ":path": `${page}&limit=2`, authorization: "Bearer dev" });
  await Promise.all([once(reader, "readable"), once(stream, "response")]);
  // The kernel hands a connection without data to the server only after a second or more.
  await Bun.sleep(2500);
  // A stop waits for this body, which is not yet slow. The node's `100 Continue` shows that it has the request.
  const writer = await open(
    `POST /broker/topics/t/produce ${HEAD}Expect: 100-continue\r\nContent-Length: 2\r\n\r\na`,
  );
  await once(writer, "readable");

  const exit = node.kill("SIGTERM");
  await Bun.sleep(300);
  writer.write("b");

  expect(await textOf(writer)).toContain('"ok":true');
  await Bun.sleep(500);
  expect(await textOf(reader)).toContain('"next_offset":150');
  await Bun.sleep(500);
  expect(await textOf(stream)).toContain('"next_offset":2');
  expect((await within(limits.STOP_GRACE_MS / 2, "the node ends", exit)).code).toBe(0);
  for (const socket of [...silent, session]) socket.destroy();
});
