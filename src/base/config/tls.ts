// Validates TLS certificate and key files while the configuration is loaded, so that an error names the setting. An error
// of the listening socket would not say which file is wrong.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { UNICODE } from "../lib/text/user-text.ts";
import type { ConfigProblem } from "./findings.ts";
import { cleanPem } from "./pem.ts";
import type { Variable } from "./schema.ts";

/** The path of a TLS file, and the configuration variable that sets the path. */
export interface NamedFile {
  readonly variable: Variable;
  readonly path: string;
}

/** A certificate file with its key and CA files. A file that is not configured is undefined. */
export interface TlsFiles {
  readonly ca?: NamedFile | undefined;
  readonly cert: NamedFile | undefined;
  readonly key: NamedFile | undefined;
}

/**
 * Returns every problem of the TLS certificate, key and CA files.
 * @param nowMs Unix time at which the certificates must be valid; undefined: expired certificates are accepted.
 */
export function tlsProblems(
  { ca, cert, key }: TlsFiles,
  readFile: (path: string) => string | undefined,
  nowMs?: number,
): readonly ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const read = <T>(file: NamedFile | undefined, what: string, parse: (text: string) => T) => {
    if (file === undefined) return undefined;
    const { variable, path } = file;
    const text = readFile(path);
    if (text === undefined) {
      problems.push({ variable, value: path, range: `a path to a readable file in ${UNICODE}` });
      return undefined;
    }
    try {
      return parse(cleanPem(text));
    } catch (error) {
      problems.push({ variable, value: path, range: `a file with ${what} (${whyOf(error)})` });
      return undefined;
    }
  };
  const authorities = read(ca, "certificates in PEM", certificatesIn) ?? [];
  const [certificate] =
    read(cert, "a certificate in PEM, or a chain of them", certificatesIn) ?? [];
  const privateKey = read(key, "a private key in PEM, without a passphrase", createPrivateKey);
  if (cert && key && certificate && privateKey && !certificate.checkPrivateKey(privateKey)) {
    const range = `the private key of the certificate in ${cert.variable}, ${cert.path}`;
    problems.push({ variable: key.variable, value: key.path, range });
  }
  const context = cert && key && problems.length === 0 && unusable(readFile, cert, key, ca);
  if (context) problems.push(context);
  if (nowMs === undefined) return problems;
  return [
    ...problems,
    ...notValid(cert, certificate ? [certificate] : [], nowMs),
    // While a CA is being rotated, the CA file also contains the old certificate, which may have expired.
    ...notValid(ca, authorities, nowMs),
  ];
}

/** Returns a problem when a file has certificates and none of them is valid at `nowMs`. */
function notValid(
  file: NamedFile | undefined,
  certificates: readonly X509Certificate[],
  nowMs: number,
): readonly ConfigProblem[] {
  const [first] = certificates;
  const isValid = ({ validFrom, validTo }: X509Certificate): boolean =>
    Date.parse(validFrom) <= nowMs && nowMs < Date.parse(validTo);
  if (file === undefined || first === undefined || certificates.some(isValid)) return [];
  const range = `a certificate that is valid now; this one is from ${first.validFrom} to ${first.validTo}`;
  return [{ variable: file.variable, value: file.path, range }];
}

/** Finds certificate and key files that can be parsed but that TLS cannot use, for example because of an unsupported curve. */
function unusable(
  readFile: (path: string) => string | undefined,
  cert: NamedFile,
  key: NamedFile,
  ca: NamedFile | undefined,
): ConfigProblem | undefined {
  const textOf = (file: NamedFile | undefined) => file && cleanPem(readFile(file.path) ?? "");
  try {
    createSecureContext({ cert: textOf(cert), key: textOf(key), ca: textOf(ca) });
    return undefined;
  } catch (error) {
    const range = `a certificate that TLS can use (${whyOf(error)})`;
    return { variable: cert.variable, value: cert.path, range };
  }
}

/** The expiry time of a file with certificates. */
export interface CertificateExpiry {
  readonly path: string;
  /** Unix time in milliseconds at which the first certificate in the file expires. */
  readonly endsMs: number;
}

/** Reads the expiry times from the current certificate files, which may have been renewed. Unreadable files are skipped. */
export const expiriesOf = (
  paths: readonly string[],
  readFile: (path: string) => string | undefined,
): readonly CertificateExpiry[] =>
  paths.flatMap((path) => {
    try {
      const ends = (cleanPem(readFile(path) ?? "").match(CERTIFICATE) ?? []).map((text) =>
        Date.parse(new X509Certificate(text).validTo),
      );
      return ends.length === 0 ? [] : [{ path, endsMs: Math.min(...ends) }];
    } catch {
      return [];
    }
  });

const CERTIFICATE = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs;

/** Parses all certificates of a PEM text; the first is the leaf certificate. Throws when one is invalid, or when there is none. */
export const certificatesIn = (text: string): readonly X509Certificate[] =>
  (text.match(CERTIFICATE) ?? [text]).map((one) => new X509Certificate(one));

/** Extracts the reason from an OpenSSL error, where it comes last: `error:0900006e:PEM routines:OPENSSL_internal:NO_START_LINE`. */
const whyOf = (error: unknown): string => {
  const message = error instanceof Error ? error.message : String(error);
  return message.split(":").at(-1) ?? message;
};
