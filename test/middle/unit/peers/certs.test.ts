// `ayder certs` creates certificates that nodes and openssl accept, and changes existing files only to add hosts.

import { afterEach, beforeEach, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EXIT_CODES } from "../../../../src/base/lib/fatal.ts";
import { certs } from "../../../../src/tools/cli/certs.ts";
import { parseArguments } from "../../../../src/tools/cli/parse.ts";
import { reasonOf } from "../../../../src/tools/program/mod.ts";
import { hasTools } from "../../../support/available.ts";
import { introducePair, peerNode } from "../../../support/peers/peer-nodes.ts";
import { recordedOutput } from "../../../support/process/output.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "ayder-certs-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

async function run(...argv: string[]): Promise<{ status: number; lines: string[] }> {
  const output = recordedOutput();
  const given = parseArguments("certs", ["--out", directory, ...argv]);
  if (!given.ok) return { status: EXIT_CODES.invalid_arguments, lines: [given.error] };
  try {
    return { status: await certs(given.value, output), lines: output.printed };
  } catch (error) {
    return { status: EXIT_CODES[reasonOf(error)], lines: [String(error)] };
  }
}

const openssl = (...argv: string[]): string =>
  Bun.spawnSync(["openssl", ...argv], { cwd: directory, stderr: "pipe" }).stdout.toString();

const pathsOf = (id: string) => ({
  caPath: join(directory, "ca.pem"),
  certPath: join(directory, `${id}.pem`),
  keyPath: join(directory, `${id}.key`),
});

test("a CA and one certificate per node are created, only their owner can read the keys, and nodes can connect with them", async () => {
  const { status, lines } = await run("--nodes", "node1,node2");

  expect(status).toBe(0);
  const names = ["ca.key", "ca.pem", "node1.key", "node1.pem", "node2.key", "node2.pem"];
  expect(readdirSync(directory).sort()).toEqual(names);
  expect(lines.sort()).toEqual(names.map((name) => join(directory, name)));
  for (const name of names)
    expect(statSync(join(directory, name)).mode & 0o777).toBe(
      name.endsWith(".key") ? 0o600 : 0o644,
    );
  await using one = peerNode("node1", { tls: pathsOf("node1") });
  await using other = peerNode("node2", { tls: pathsOf("node2") });
  await introducePair(one, other);
});

test.if(hasTools("openssl"))(
  "openssl shows the expected names, purposes, curve and expiry date",
  async () => {
    await run("--nodes", "node1", "--days", "10", "--hosts", "a.example,10.0.0.1");

    for (const purpose of ["sslserver", "sslclient"])
      expect(openssl("verify", "-purpose", purpose, "-CAfile", "ca.pem", "node1.pem")).toContain(
        "OK",
      );
    const text = openssl("x509", "-in", "node1.pem", "-noout", "-text");
    expect(text).toContain("Subject: CN = node1");
    expect(text).toContain("DNS:node1, DNS:a.example, IP Address:10.0.0.1");
    expect(text).toContain("prime256v1");
    expect(openssl("x509", "-in", "node1.pem", "-noout", "-checkend", "863000")).toContain(
      "will not",
    );
    expect(openssl("x509", "-in", "node1.pem", "-noout", "-checkend", "865000")).toContain(
      "will expire",
    );
  },
);

test.if(hasTools("openssl"))(
  "a certificate for another node is signed by the existing CA",
  async () => {
    await run("--nodes", "node1");
    const before = readFileSync(join(directory, "ca.pem"), "utf8");

    const { status, lines } = await run("--nodes", "node2");

    expect(status).toBe(0);
    expect(lines).toEqual([join(directory, "node2.pem"), join(directory, "node2.key")]);
    expect(readFileSync(join(directory, "ca.pem"), "utf8")).toBe(before);
    expect(openssl("verify", "-CAfile", "ca.pem", "node2.pem")).toContain("OK");
  },
);

const read = (name: string): string => readFileSync(join(directory, name), "utf8");
const namesOf = (node: string) => new X509Certificate(read(`${node}.pem`)).subjectAltName;
const LOOPBACK = "DNS:localhost, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1";

test("a certificate serves localhost, unless a node has that id", async () => {
  await run("--nodes", "a");
  await run("--nodes", "b,localhost");

  expect(namesOf("a")).toBe(`DNS:a, ${LOOPBACK}`);
  expect(namesOf("b")).not.toContain("localhost");
});

test("a second run adds hosts to the certificates, and keeps their names and all keys", async () => {
  await run("--nodes", "a,b", "--hosts", "old.example");
  const kept = ["ca.pem", "ca.key", "a.key", "b.key", "b.pem"];
  const before = kept.map(read);

  const { status, lines } = await run("--nodes", "a,c", "--hosts", "10.0.0.4");

  expect(status).toBe(0);
  expect(lines).toEqual(["a.pem", "c.pem", "c.key"].map((name) => join(directory, name)));
  expect(namesOf("a")).toBe(`DNS:a, DNS:old.example, ${LOOPBACK}, IP Address:10.0.0.4`);
  expect(kept.map(read)).toEqual(before);
  await using one = peerNode("a", { tls: pathsOf("a") });
  await using other = peerNode("b", { tls: pathsOf("b") });
  await introducePair(one, other);
});

test("adding a host does not shorten a certificate", async () => {
  const endMs = () => Date.parse(new X509Certificate(read("a.pem")).validTo);
  await run("--nodes", "a", "--days", "3000");
  const before = endMs();

  expect((await run("--nodes", "a", "--hosts", "new.example")).status).toBe(0);
  expect(endMs()).toBeGreaterThanOrEqual(before);
});

test.each(["", "old.example", "0:0::1"])(
  "a second run without a new host is refused: --hosts '%s'",
  async (hosts) => {
    await run("--nodes", "a", "--hosts", "old.example");
    const before = read("a.pem");

    const { status, lines } = await run("--nodes", "a", "--hosts", hosts);

    expect([status, read("a.pem")]).toEqual([10, before]);
    expect(lines.join()).toContain("name it in --hosts");
  },
);

test("a certificate of another CA is not replaced", async () => {
  await run("--nodes", "a");
  const before = read("a.pem");
  for (const name of ["ca.pem", "ca.key"]) rmSync(join(directory, name));
  await run("--nodes", "b");

  const { status, lines } = await run("--nodes", "a", "--hosts", "new.example");

  expect([status, read("a.pem")]).toEqual([10, before]);
  expect(lines.join()).toContain("another authority");
});

test("an existing file is reported and not changed, and no other file is created", async () => {
  writeFileSync(join(directory, "node2.key"), "mine");

  const { status, lines } = await run("--nodes", "node1,node2");

  expect(status).toBe(10);
  expect(lines.join()).toContain("node2.key");
  expect(readdirSync(directory)).toEqual(["node2.key"]);
  expect(readFileSync(join(directory, "node2.key"), "utf8")).toBe("mine");
});

test.each([
  ["no nodes", ["--nodes", ""], "Usage"],
  ["a node twice", ["--nodes", "a,a"], "twice"],
  ["an invalid node id", ["--nodes", "a b"], "1 to 120"],
  ["a node with the name of the CA's files", ["--nodes", "ca"], "authority"],
  ["no days", ["--nodes", "a", "--days", "0"], "3650"],
  ["half a day", ["--nodes", "a", "--days", "0.5"], "3650"],
  ["a host that is another node", ["--nodes", "a,b", "--hosts", "b"], "id of a node"],
  ["an invalid host", ["--nodes", "a", "--hosts", "b c"], "neither"],
  ["an unknown flag", ["--nodes", "a", "--color"], "--color"],
])("%s is refused", async (_what, argv, why) => {
  const { status, lines } = await run(...argv);

  expect(status).toBe(64);
  expect(lines.join()).toContain(why);
  expect(readdirSync(directory)).toEqual([]);
});

test.each([
  ["a CA without its key", ["ca.pem"], "missing"],
  ["an invalid CA", ["ca.pem", "ca.key"], "Cannot use the authority"],
])("%s is reported as unusable data", async (_what, files, why) => {
  for (const name of files) writeFileSync(join(directory, name), "");

  const { status, lines } = await run("--nodes", "a");

  expect(status).toBe(10);
  expect(lines.join()).toContain(why);
  expect(readdirSync(directory).sort()).toEqual([...files].sort());
});
