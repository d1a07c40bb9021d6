// Mutual TLS between nodes: reads the CA, certificate and key files, and the names in a peer's certificate. A peer is
// identified by a certificate of the cluster's CA together with a name. Every node has a certificate of that CA, but only
// one node has that name.

import { type ClusterConfig, readPem } from "../../base/config/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";

/** Paths of the CA's certificate, this node's certificate and its private key, all PEM. */
export type TlsPaths = NonNullable<ClusterConfig["tls"]>;

/** Contents of the PEM files: the CA's certificate, this node's certificate and its private key. */
export interface TlsMaterial {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Reads the PEM files for TLS between nodes. Throws `FatalError` when a file cannot be read. */
export function readTlsMaterial(paths: TlsPaths): TlsMaterial {
  const read = (path: string): string => {
    try {
      return readPem(path);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new FatalError("invalid_configuration", `Cannot read ${path}: ${why}`);
    }
  };
  return { ca: read(paths.caPath), cert: read(paths.certPath), key: read(paths.keyPath) };
}

/** What a TLS socket reports about the peer's certificate. */
export interface PeerCertificate {
  readonly subject?: { readonly CN?: unknown };
  readonly subjectaltname?: unknown;
}

/** The common names and DNS names of a certificate, as they are written there. */
export function namesIn(certificate: PeerCertificate | undefined): string[] {
  const common = certificate?.subject?.CN;
  const names = (Array.isArray(common) ? common : [common]).filter(
    (name): name is string => typeof name === "string",
  );
  const alternatives = certificate?.subjectaltname;
  if (typeof alternatives !== "string") return names;
  for (const entry of alternatives.split(", ")) {
    // Names with a comma or quote are quoted in the certificate's list of alternative names. They never equal a valid node id.
    if (entry.startsWith("DNS:")) names.push(entry.slice("DNS:".length));
  }
  return names;
}

/**
 * Whether the peer's certificate was issued by the cluster's CA.
 * @param code The error that TLS reports. A name that differs from the dialled one is accepted here: `namesIn` checks names, in
 * the same way on both sides.
 */
export const isOfAuthority = (isAuthorized: boolean, code: string | undefined): boolean =>
  isAuthorized || code === "ERR_TLS_CERT_ALTNAME_INVALID";
