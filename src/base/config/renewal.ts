// Reloads what may change while the node runs: certificates, their keys, CA certificates, the tokens, users and hooks in the
// configuration file, and their secret files. All are validated as at a start. If they are invalid, the old ones stay
// in use.

import type { Logger } from "../lib/runtime/logger.ts";
import type { ConfigProblem } from "./findings.ts";
import type { Hook } from "./hooks.ts";
import { type Config, type LoadedConfig, loadConfig } from "./load.ts";
import { cleanPem } from "./pem.ts";
import type { ConfigInput } from "./sources.ts";
import {
  type CertificateExpiry,
  certificatesIn,
  expiriesOf,
  type NamedFile,
  type TlsFiles,
  tlsProblems,
} from "./tls.ts";
import { type Holder, holdersOf } from "./users.ts";
import { type FileAccess, WatchedFiles } from "./watched-files.ts";

const DAY_MS = 24 * 3600 * 1000;
const WARNING_DAYS = 30;

/** The PEM texts of a certificate chain, its private key, and the CA certificates (only for TLS between nodes). */
interface TlsTexts {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** The TLS files that are watched for changes. */
type WatchedTls = TlsFiles & { readonly cert: NamedFile; readonly key: NamedFile };

type Watched = readonly [what: string, files: WatchedFiles];

type UseTls = (tls: TlsTexts) => boolean | Promise<boolean>;

/**
 * Callbacks that put reloaded certificates and tokens into use. `clientTls` and `peerTls` return false, directly or as a
 * promise, when the new certificate needs a restart.
 */
export interface RenewalUsers {
  readonly clientTls: UseTls;
  readonly peerTls: UseTls;
  readonly tokens: (holders: readonly Holder[]) => void;
  readonly hooks: (hooks: readonly Hook[]) => void;
}

/** The dependencies for reloading certificates and tokens. */
export interface RenewalOptions {
  /** The configuration with which the node was started, and the input from which it was loaded. */
  readonly config: Config;
  readonly input: ConfigInput & FileAccess;
  readonly users: RenewalUsers;
  readonly logger: Logger;
  readonly now: () => number;
}

/** Keeps the certificates and tokens of one node up to date. */
export class Renewal {
  readonly #options: RenewalOptions;
  /** The watched files, with what they contain. */
  readonly #watched: readonly Watched[];
  #tokens: string;
  #hooks: string;
  #certificates: readonly CertificateExpiry[];

  constructor(options: RenewalOptions) {
    this.#options = options;
    const { config, input } = options;
    this.#tokens = JSON.stringify(holdersOf(config));
    this.#hooks = JSON.stringify(config.hooks);
    this.#certificates = expiriesOf(certificatePaths(config), input.readFile);
    this.#watched = [...this.#watchTls(), ["its tokens, users and hooks", this.#watchSettings()]];
  }

  /** The expiry times of the certificates in use. */
  get certificates(): readonly CertificateExpiry[] {
    return this.#certificates;
  }

  /** What the node has refused to reload, until a reload of it succeeds. */
  get refused(): readonly string[] {
    return this.#watched.flatMap(([what, files]) => (files.isRefused ? what : []));
  }

  /**
   * Checks whether certificate or token files have changed, which takes a few microseconds.
   * @param isAsked An operator has requested the reload: the files are completely written, and the outcome must be logged.
   */
  check(isAsked = false): void {
    const nowMs = this.#options.now();
    const changed = this.#watched.filter(([, files]) => files.check(nowMs, isAsked));
    if (isAsked && changed.length === 0) this.#options.logger.info("nothing_to_renew");
  }

  /**
   * Logs a warning for each certificate that has expired or expires within a month. Connections fail once it has expired.
   */
  warn(): void {
    const { logger, now } = this.#options;
    for (const { path, endsMs } of this.#certificates) {
      const days = Math.floor((endsMs - now()) / DAY_MS);
      if (days >= WARNING_DAYS) continue;
      const ends = new Date(endsMs).toISOString();
      if (days < 0) logger.error("certificate_expired", { file: path, ended: ends });
      else logger.warn("certificate_expires", { file: path, ends, days });
    }
  }

  #watchTls(): readonly Watched[] {
    const { config, users } = this.#options;
    const { tls, cluster } = config;
    const clients =
      tls &&
      ({
        cert: { variable: "RF_TLS_CERT", path: tls.certPath },
        key: { variable: "RF_TLS_KEY", path: tls.keyPath },
      } as const);
    const nodes =
      cluster?.tls &&
      ({
        ca: { variable: "RF_HA_TLS_CA", path: cluster.tls.caPath },
        cert: { variable: "RF_HA_TLS_CERT", path: cluster.tls.certPath },
        key: { variable: "RF_HA_TLS_KEY", path: cluster.tls.keyPath },
      } as const);
    const watched: Watched[] = [];
    if (clients !== undefined)
      watched.push(["its TLS files for clients", this.#watchPair(clients, users.clientTls)]);
    if (nodes !== undefined)
      watched.push(["its TLS files for nodes", this.#watchPair(nodes, users.peerTls)]);
    return watched;
  }

  /** Watches a certificate and its key. @param use Activates the new PEM texts; returns false if a restart is needed. */
  #watchPair(files: WatchedTls, use: UseTls): WatchedFiles {
    const { input, logger, now } = this.#options;
    const { ca, cert, key } = files;
    const paths = [ca?.path ?? [], cert.path, key.path].flat();
    return new WatchedFiles(paths, input, (read) => {
      if (!this.#isTaken(tlsProblems(files, read, now()))) return false;
      const textOf = (file: NamedFile | undefined): string =>
        file === undefined ? "" : cleanPem(read(file.path) ?? "");
      const texts = { ca: textOf(ca), cert: textOf(cert), key: textOf(key) };
      const expiries = expiriesOf(paths, read);
      const finish = (isUsed: boolean): boolean => {
        const range = "a file that is read only at start: restart the node to use the new one";
        if (!isUsed) return this.#isTaken([{ variable: cert.variable, value: cert.path, range }]);
        const others = this.#certificates.filter(({ path }) => !paths.includes(path));
        this.#certificates = [...others, ...expiries];
        const own = expiries.find(({ path }) => path === cert.path);
        logger.info("certificate_renewed", {
          for: ca === undefined ? "clients" : "nodes",
          file: cert.path,
          ends: own && new Date(own.endsMs).toISOString(),
          ...(ca !== undefined && { authorities: certificatesIn(texts.ca).length }),
        });
        return true;
      };
      const used = use(texts);
      return used instanceof Promise ? used.then(finish, () => finish(false)) : finish(used);
    });
  }

  #watchSettings(): WatchedFiles {
    const { config, input } = this.#options;
    const pathsOf = ({ filePath, hooks, users }: Config): string[] => [
      ...(filePath === undefined ? [] : [filePath]),
      ...hooks.flatMap((hook) => hook.secret_file),
      ...users.flatMap((user) => user.secretFiles),
    ];
    const paths = pathsOf(config);
    return new WatchedFiles(paths, input, () => {
      const loaded = loadConfig(input);
      if (!loaded.ok) return this.#isTaken(loaded.error.problems);
      paths.splice(0, paths.length, ...pathsOf(loaded.value.config));
      this.#takeHooks(loaded.value);
      return this.#takeTokens(loaded.value);
    });
  }

  #takeHooks({ config: { hooks }, notices }: LoadedConfig): void {
    const text = JSON.stringify(hooks);
    if (text === this.#hooks) return;
    this.#hooks = text;
    this.#options.users.hooks(hooks);
    this.#options.logger.info("hooks_renewed", { hooks: hooks.length });
    this.#tell(notices, "RF_HOOKS");
  }

  #takeTokens({ config: next, notices }: LoadedConfig): boolean {
    const { config, logger, users } = this.#options;
    // Only a start reads the generated token.
    const isGenerated = next.generatedTokenPath && config.generatedTokenPath;
    const tokens = JSON.stringify(holdersOf(isGenerated ? config : next));
    if (tokens === this.#tokens) return true;
    if (!this.#isTaken(needsRestart(config, next))) return false;
    this.#tokens = tokens;
    users.tokens(holdersOf(next));
    logger.info("tokens_renewed", { tokens: next.tokens.length, users: next.users.length });
    this.#tell(notices, "RF_BEARER_TOKENS");
    this.#tell(notices, "RF_USERS");
    return true;
  }

  #tell(notices: LoadedConfig["notices"], variable: string): void {
    for (const { level, event, fields } of notices)
      if (fields["variable"] === variable) this.#options.logger[level](event, fields);
  }

  /** Logs the problems found in reloaded certificate or configuration files. Returns true when there are none. */
  #isTaken(problems: readonly ConfigProblem[]): boolean {
    for (const problem of problems) this.#options.logger.error("renewal_refused", { ...problem });
    return problems.length === 0;
  }
}

const certificatePaths = ({ tls, cluster }: Config): readonly string[] => {
  const paths = [tls?.certPath, cluster?.tls?.certPath, cluster?.tls?.caPath];
  return [...new Set(paths.filter((path) => path !== undefined))];
};

/** Returns why the reloaded bearer tokens in `next` cannot take effect without a restart; empty if they can. */
function needsRestart(started: Config, next: Config): readonly ConfigProblem[] {
  const problem = (range: string): ConfigProblem[] => [
    { variable: "RF_BEARER_TOKENS", value: "(not shown)", range },
  ];
  if (next.generatedTokenPath !== undefined)
    return problem("tokens of your own: restart the node to use a generated token");
  if (next.hasKnownToken !== started.hasKnownToken)
    return problem(
      "tokens that include dev only if those at the start did: restart the node to change that",
    );
  // The claims of the new users would be compared with the tokens of the old issuer.
  if (next.oidc !== undefined && JSON.stringify(next.oidc) !== JSON.stringify(started.oidc)) {
    const range = "the settings of OpenID Connect from the start: restart the node to change them";
    return [{ variable: "RF_OIDC_ISSUER", value: next.oidc.issuer, range }];
  }
  const { cluster } = started;
  if (cluster?.tls === undefined && cluster?.secret !== next.cluster?.secret)
    return problem(
      "the tokens from the start, because the nodes authenticate each other with them: set RF_HA_SECRET first",
    );
  return [];
}
