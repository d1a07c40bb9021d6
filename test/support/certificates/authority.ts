// Certificates for tests, made by the commands that the documentation gives to operators: openssl, or `ayder certs` on a
// machine without it.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterConfig } from "../../../src/base/config/mod.ts";
import { certs } from "../../../src/tools/cli/certs.ts";
import { parseArguments } from "../../../src/tools/cli/parse.ts";
import { recordedOutput } from "../process/output.ts";

/** A certificate authority for tests, with its own directory. */
export interface CertificateAuthority {
  readonly directory: string;
  /** The certificate files of one node. `authority` is the directory of the CA file, by default the node's own CA. */
  readonly pathsOf: (id: string, authority?: string) => NonNullable<ClusterConfig["tls"]>;
  readonly clean: () => void;
}

const DOCUMENT = join(import.meta.dir, "../../../docs/operating/tls.md");

/** Creates a certificate authority, and certificates for the nodes `ids`. */
export async function makeAuthority(ids: readonly string[]): Promise<CertificateAuthority> {
  const directory = mkdtempSync(join(tmpdir(), "ayder-tls-"));
  await (Bun.which("openssl") === null ? withAyder : withOpenssl)(directory, ids);
  return {
    directory,
    pathsOf: (id, authority = directory) => ({
      caPath: join(authority, "ca.pem"),
      certPath: join(directory, `${id}.pem`),
      keyPath: join(directory, `${id}.key`),
    }),
    clean: () => rmSync(directory, { recursive: true, force: true }),
  };
}

async function withOpenssl(directory: string, ids: readonly string[]): Promise<void> {
  const text = await Bun.file(DOCUMENT).text();
  const commands = /```sh\n(openssl[\s\S]*?)```/.exec(text)?.[1] ?? "";
  if (!commands.includes("node1 node2 node3"))
    throw new Error(`Cannot find the nodes in ${DOCUMENT}`);
  const made = Bun.spawnSync(["sh", "-ec", commands.replace("node1 node2 node3", ids.join(" "))], {
    cwd: directory,
    stdout: "ignore",
    stderr: "pipe",
  });
  if (made.exitCode !== 0) throw new Error(made.stderr.toString());
}

async function withAyder(directory: string, ids: readonly string[]): Promise<void> {
  const given = parseArguments("certs", ["--out", directory, "--nodes", ids.join()]);
  if (!given.ok) throw new Error(given.error);
  await certs(given.value, recordedOutput());
}
