// `ayder certs`: creates a certificate authority (CA) and a certificate for each node of a cluster. It never
// changes a key, and replaces a certificate only to add hosts to it.

import { createPrivateKey } from "node:crypto";
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import type { PublicKey, X509Certificate } from "@peculiar/x509";
import { attempt } from "../../adapters/io/mod.ts";
import { NODE_ID, NODE_ID_RANGE, readPem } from "../../base/config/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { usageOf } from "./help.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";

const CURVE = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const DAY_MS = 86_400_000;
/** Days for which a new certificate authority (CA) is valid. A node's certificate must not outlive its CA. */
const AUTHORITY_DAYS = 3650;
/** Milliseconds by which new certificates are backdated, because the clocks of the nodes may differ. */
const BACKDATED_MS = 3_600_000;
/** X.520 limits a certificate's common name to 64 characters. A longer node id appears only in the certificate's DNS names. */
const COMMON_NAME_CHARS_MAX = 64;
/** Every certificate serves these hosts, so that commands on the node's own machine can verify it. */
const LOOPBACK = ["localhost", "127.0.0.1", "::1"];

/** The parsed options of `ayder certs`. */
interface Wanted {
  readonly directory: string;
  readonly nodes: readonly string[];
  readonly days: number;
  /** Additional host names and IP addresses that every node certificate is valid for. */
  readonly hosts: readonly string[];
}

const wrong = (message: string): FatalError => new FatalError("invalid_arguments", message);
const unusable = (message: string): FatalError => new FatalError("data_unusable", message);

interface Authority {
  readonly certificate: X509Certificate;
  readonly key: CryptoKey;
}

type X509 = typeof import("@peculiar/x509");

/** Runs `ayder certs`: creates the certificate and key files. Returns the exit status; throws when not all files were written. */
export async function certs(
  { values, named }: Given<"certs">,
  { print, isTerminal }: Output,
): Promise<number> {
  const files = await make(wantedOf(values), named.has("days"));
  if (values.json) print(JSON.stringify({ ok: true, files }));
  else for (const file of files) print(file);
  if (isTerminal && !values.json) {
    const [directory, [node = ""]] = [values.out, listOf(values.nodes)];
    const at = (name: string): string => join(directory, name);
    print(
      `\nSettings for ${node}: RF_HA_TLS=1 RF_HA_TLS_CA=${at("ca.pem")} RF_HA_TLS_CERT=${at(`${node}.pem`)} RF_HA_TLS_KEY=${at(`${node}.key`)}`,
    );
  }
  return EXIT_CODES.ok;
}

function wantedOf({
  out,
  nodes: nodeList,
  days,
  hosts: hostList,
}: Given<"certs">["values"]): Wanted {
  const nodes = listOf(nodeList);
  const hosts = listOf(hostList);
  for (const node of nodes) {
    if (!NODE_ID.test(node)) throw wrong(`Node ${node} is not ${NODE_ID_RANGE}`);
    if (node === "ca")
      throw wrong(
        "A node cannot be called ca: its files would have the names of the authority's files",
      );
  }
  if (new Set(nodes).size !== nodes.length) throw wrong("--nodes has a node twice");
  if (nodes.length === 0) throw wrong(usageOf("certs"));
  for (const host of hosts) {
    if (isIP(host) === 0 && !NODE_ID.test(host))
      throw wrong(`Host ${host} is neither a name nor an address`);
    // A certificate with the name of another node would let its owner authenticate as that node.
    if (nodes.includes(host) || existsSync(join(out, `${host}.pem`)))
      throw wrong(`Host ${host} is the id of a node: leave it out`);
  }
  return { directory: out, nodes, days, hosts };
}

const listOf = (text: string): string[] =>
  text
    .split(",")
    .map((piece) => piece.trim())
    .filter((piece) => piece !== "");

/** Creates all certificates before it writes the first file. Returns the paths of the written files. */
async function make(
  { directory, nodes, days, hosts }: Wanted,
  isDaysNamed: boolean,
): Promise<string[]> {
  const caPath = join(directory, "ca.pem");
  const caKeyPath = join(directory, "ca.key");
  const pathOf = (node: string, kind: "pem" | "key"): string => join(directory, `${node}.${kind}`);
  const present = nodes
    .flatMap((node) => [pathOf(node, "pem"), pathOf(node, "key")])
    .filter((path) => existsSync(path));
  const known = nodes.filter((node) => present.includes(pathOf(node, "pem")));
  const refusal = unusable(
    `These files already exist: ${present.join(", ")}. To add a node, name only the new one in --nodes. To add a host that a certificate lacks, name it in --hosts`,
  );
  const hasAuthority = existsSync(caPath);
  const isOrphan = (node: string): boolean =>
    !known.includes(node) && present.includes(pathOf(node, "key"));
  if (nodes.some(isOrphan) || (known.length > 0 && !hasAuthority)) throw refusal;
  if (hasAuthority !== existsSync(caKeyPath))
    throw unusable(`One of ${caPath} and ${caKeyPath} is missing`);

  // Import the X.509 library lazily, because no other command needs it. `@peculiar/x509` requires `reflect-metadata` to be loaded first.
  await import("reflect-metadata");
  const x509 = await import("@peculiar/x509");
  x509.cryptoProvider.set(crypto);
  const files: [path: string, pem: string][] = [];
  const authority = hasAuthority
    ? await readAuthority(x509, caPath, caKeyPath)
    : await makeAuthority(x509);
  if (!hasAuthority) {
    files.push([caPath, pemOf(authority.certificate)]);
    files.push([caKeyPath, await keyPemOf(x509, authority.key)]);
  }
  // The name of a node would let every other node authenticate as that one.
  const loopback = LOOPBACK.filter(
    (host) => !nodes.includes(host) && !existsSync(pathOf(host, "pem")),
  );
  let hasNewHost = false;
  for (const node of nodes) {
    const path = pathOf(node, "pem");
    const before = known.includes(node) ? await readNode(x509, authority, path) : undefined;
    const kept = before?.names.filter((name) => name !== node) ?? [];
    if (before !== undefined && hosts.some((host) => !kept.includes(spelled(host))))
      hasNewHost = true;
    const names = [...new Set([...kept, ...hosts.map(spelled), ...loopback])];
    const keys = before ?? (await makeKeys());
    const valid = isDaysNamed ? days : Math.max(days, before?.daysLeft ?? 0);
    files.push([path, pemOf(await makeNode(x509, authority, node, keys.publicKey, names, valid))]);
    if ("privateKey" in keys)
      files.push([pathOf(node, "key"), await keyPemOf(x509, keys.privateKey)]);
  }
  if (known.length > 0 && !hasNewHost) throw refusal;
  attempt(`make ${directory}`, () => mkdirSync(directory, { recursive: true }));
  for (const [path, pem] of files) {
    // Certificates are readable by all users, because clients need them. A private key is readable only by its owner.
    const mode = path.endsWith(".key") ? 0o600 : 0o644;
    // A running node may watch the certificate, so it is replaced in one step.
    const first = present.includes(path) ? `${path}.${process.pid}` : path;
    attempt(`write ${path}`, () => {
      writeFileSync(first, pem, { flag: "wx", mode });
      if (first !== path) renameSync(first, path);
    });
  }
  return files.map(([path]) => path);
}

/** One spelling for each IPv6 address, so that hosts can be compared. */
const spelled = (host: string): string =>
  isIP(host) === 6 ? (URL.parse(`http://[${host}]`)?.hostname.slice(1, -1) ?? host) : host;

/** Reads the key, the names and the remaining days of a node's certificate. Throws unless the authority has signed it. */
async function readNode(
  x509: X509,
  authority: Authority,
  path: string,
): Promise<{
  readonly publicKey: PublicKey;
  readonly names: readonly string[];
  readonly daysLeft: number;
}> {
  try {
    const certificate = new x509.X509Certificate(readPem(path));
    const { publicKey } = authority.certificate;
    if (!(await certificate.verify({ publicKey, signatureOnly: true })))
      throw new Error("another authority has signed it");
    const names = certificate.getExtension(x509.SubjectAlternativeNameExtension)?.names.items ?? [];
    return {
      publicKey: certificate.publicKey,
      names: names.map(({ value }) => spelled(value)),
      daysLeft: (certificate.notAfter.getTime() - Date.now()) / DAY_MS,
    };
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw unusable(`Cannot use the existing certificate ${path}: ${why}`);
  }
}

async function makeAuthority(x509: X509): Promise<Authority> {
  const keys = await makeKeys();
  const usages = x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(),
    name: "CN=ayder cluster",
    ...validity(AUTHORITY_DAYS),
    keys,
    signingAlgorithm: CURVE,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(usages, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate, key: keys.privateKey };
}

async function makeNode(
  x509: X509,
  authority: Authority,
  node: string,
  publicKey: PublicKey | CryptoKey,
  hosts: readonly string[],
  days: number,
): Promise<X509Certificate> {
  const names = [node, ...hosts].map((value) => ({
    type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const),
    value,
  }));
  // The node id is always a DNS name in the certificate, even if it looks like an IP address: peers compare it with the DNS
  // names.
  names[0] = { type: "dns", value: node };
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  return x509.X509CertificateGenerator.create({
    serialNumber: serialNumber(),
    subject: node.length > COMMON_NAME_CHARS_MAX ? "CN=ayder node" : `CN=${node}`,
    issuer: authority.certificate.subject,
    ...validity(days),
    publicKey,
    signingKey: authority.key,
    signingAlgorithm: CURVE,
    extensions: [
      new x509.BasicConstraintsExtension(false),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
      new x509.SubjectAlternativeNameExtension(names),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(authority.certificate.publicKey),
    ],
  });
}

async function readAuthority(x509: X509, caPath: string, keyPath: string): Promise<Authority> {
  try {
    const certificate = new x509.X509Certificate(readPem(caPath));
    const der = createPrivateKey(readPem(keyPath)).export({
      type: "pkcs8",
      format: "der",
    });
    const key = await crypto.subtle.importKey("pkcs8", new Uint8Array(der), CURVE, true, ["sign"]);
    return { certificate, key };
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw unusable(`Cannot use the authority in ${caPath}: ${why}`);
  }
}

const makeKeys = (): Promise<CryptoKeyPair> =>
  crypto.subtle.generateKey(CURVE, true, ["sign", "verify"]);

function validity(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - BACKDATED_MS), notAfter: new Date(now + days * DAY_MS) };
}

/** A certificate serial number of 127 random bits: positive, and unique for practical purposes. */
function serialNumber(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
  return bytes.toHex();
}

const pemOf = (certificate: X509Certificate): string => `${certificate.toString("pem")}\n`;

async function keyPemOf(x509: X509, key: CryptoKey): Promise<string> {
  const bytes = await crypto.subtle.exportKey("pkcs8", key);
  return `${x509.PemConverter.encode(bytes, "PRIVATE KEY")}\n`;
}
