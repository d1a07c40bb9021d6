// Gets the credentials of a bucket from the one source that the operator has named, and renews them. No error repeats them.

import type { CredentialSource } from "../../base/config/mod.ts";
import { readTextFile } from "../../base/lib/text/user-text.ts";
import { BucketError, type Failure } from "../../engine/bucket/mod.ts";
import { nameOf, xmlOf } from "./xml.ts";

const TIMEOUT_MS = 5000;
/** Milliseconds after which a file is read again, and a failed renewal is tried again. */
const AGAIN_MS = 1000;
const IMDS_TOKEN_SECONDS = 60;

/** The keys with which requests are signed. */
export interface Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

/** Gets the outcome of each renewal: undefined for a success. */
export type OnRenewal = (failure: Failure | undefined) => void;

interface Issued {
  readonly keys: Keys;
  readonly lifeMs: number;
}

async function textOf(url: string, init: RequestInit = {}): Promise<string> {
  const reply = await fetch(url, {
    ...init,
    redirect: "manual",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const text = await reply.text();
  if (reply.ok) return text;
  // STS answers in XML, the agents of containers in JSON.
  const code = nameOf(/(?:<Code>|"code"\s*:\s*")([^<"]*)/i.exec(text)?.[1]);
  const said = `${new URL(url).origin} answers ${reply.status} ${code}`.trim();
  throw new BucketError("denied", said, code || `${reply.status}`);
}

const fileText = (path: string): string => readTextFile(path).trim();

function issued(fields: Readonly<Record<string, unknown>>, lifeMs?: number): Issued {
  const {
    AccessKeyId: id,
    SecretAccessKey: secret,
    Token,
    SessionToken: token = Token,
    Expiration,
  } = fields;
  // Another character would make the runtime quote the whole header in its error.
  const isKey = (text: unknown): text is string =>
    typeof text === "string" && /^[ -~]+$/.test(text);
  if (!isKey(id) || !isKey(secret)) throw new Error("it has no valid keys");
  const keys = {
    accessKeyId: id,
    secretAccessKey: secret,
    ...(isKey(token) && { sessionToken: token }),
  };
  return { keys, lifeMs: lifeMs ?? (Date.parse(String(Expiration)) - Date.now() || 0) };
}

function fromJson(text: string): Issued {
  try {
    return issued(JSON.parse(text));
  } catch {
    // A parser's message would quote the text.
    throw new Error("its answer has no valid keys");
  }
}

function fromProfile(text: string, profile: string): Issued {
  const values = new Map<string, string>();
  let section = "";
  for (const line of text.split(/[\r\n]+/)) {
    section = /^\s*\[(?:profile\s+)?(.*?)\]/.exec(line)?.[1]?.trim() ?? section;
    const [, name, value = ""] = /^\s*(\w+)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (name !== undefined && section === profile) values.set(name.toLowerCase(), value);
  }
  if (values.size === 0) throw new Error(`it has no profile ${profile}`);
  const fields = {
    AccessKeyId: values.get("aws_access_key_id"),
    SecretAccessKey: values.get("aws_secret_access_key"),
    Token: values.get("aws_session_token"),
  };
  return issued(fields, 0);
}

async function ask(source: CredentialSource): Promise<Issued> {
  switch (source.kind) {
    case "env":
      return issued(
        { AccessKeyId: source.keyId, SecretAccessKey: source.secret, Token: source.token },
        Infinity,
      );
    case "file":
      return fromProfile(fileText(source.path), source.profile);
    case "web-identity": {
      const body = new URLSearchParams({
        Action: "AssumeRoleWithWebIdentity",
        Version: "2011-06-15",
        RoleArn: source.role,
        RoleSessionName: "ayder",
        WebIdentityToken: fileText(source.tokenPath),
      });
      const reply = xmlOf(await textOf(source.url, { method: "POST", body }));
      return issued(reply?.AssumeRoleWithWebIdentityResult?.Credentials ?? {});
    }
    case "container": {
      const token = source.tokenPath === undefined ? source.token : fileText(source.tokenPath);
      return fromJson(await textOf(source.url, { headers: token ? { authorization: token } : {} }));
    }
    case "instance": {
      const life = { "x-aws-ec2-metadata-token-ttl-seconds": `${IMDS_TOKEN_SECONDS}` };
      const token = await textOf(`${source.url}/latest/api/token`, {
        method: "PUT",
        headers: life,
      });
      const init = { headers: { "x-aws-ec2-metadata-token": token } };
      const roles = `${source.url}/latest/meta-data/iam/security-credentials/`;
      const [role = ""] = (await textOf(roles, init)).split("\n");
      return fromJson(await textOf(roles + encodeURIComponent(role.trim()), init));
    }
  }
}

/** The current keys of one source. They are renewed at half their life, and stay in use while that fails. */
export class Credentials {
  readonly #source: CredentialSource;
  readonly #onRenewal: OnRenewal | undefined;
  #keys: Keys | undefined;
  #renewMs = 0;
  #endMs = 0;
  #renewal: Promise<Keys> | undefined;

  constructor(source: CredentialSource, onRenewal?: OnRenewal) {
    this.#source = source;
    this.#onRenewal = onRenewal;
  }

  /** Rejects with `BucketError` if the source has never given keys. */
  keys(): Promise<Keys> {
    const [keys, nowMs] = [this.#keys, Date.now()];
    if (keys !== undefined && nowMs < this.#renewMs) return Promise.resolve(keys);
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = undefined;
    });
    return keys !== undefined && nowMs < this.#endMs ? Promise.resolve(keys) : this.#renewal;
  }

  async #renew(): Promise<Keys> {
    try {
      const { keys, lifeMs } = await ask(this.#source);
      this.#keys = keys;
      this.#renewMs = Date.now() + Math.max(AGAIN_MS, lifeMs / 2);
      this.#endMs = Date.now() + lifeMs;
      this.#onRenewal?.(undefined);
      return keys;
    } catch (error) {
      this.#renewMs = Date.now() + AGAIN_MS;
      const why = error instanceof TypeError ? "it cannot be asked" : (error as Error).message;
      const message = `The source ${this.#source.kind} gives no credentials for the bucket: ${why}`;
      const code = error instanceof BucketError ? error.code : "";
      this.#onRenewal?.({ message, code });
      if (this.#keys !== undefined) return this.#keys;
      throw new BucketError("denied", message, code);
    }
  }
}
