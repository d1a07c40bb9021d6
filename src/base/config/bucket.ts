// The settings of the bucket: where it is, where its credentials come from, and how the node uses it.

import * as v from "valibot";
import { fail, type Result, succeed } from "../lib/result.ts";
import { duration, field, oneOf, optionalPath, size } from "./fields.ts";
import type { ConfigProblem } from "./findings.ts";

type Environment = Readonly<Record<string, string | undefined>>;

const MIB = 1_048_576;
const MEMORY_BYTES_MAX = 384 * MIB;
const BUCKET_URL = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,254})((?:\/(?!\.\.?(?:\/|$))[\w.=-]+)*)\/?$/i;
const URL_RANGE =
  "s3://bucket or s3://bucket/prefix, with letters, digits and . _ - = in the prefix";

/** The schemas of the settings that say how to reach a bucket. The command line reads them too. */
const ACCESS = {
  RF_BUCKET_ENDPOINT: field<string | undefined>(
    v.pipe(
      v.string(),
      v.regex(/^https?:\/\/[^/?#@\s]+\/?$/),
      v.check((text) => URL.canParse(text)),
      v.transform((text) => text.replace(/\/$/, "")),
    ),
    "The address of an S3-compatible service, such as `http://minio:9000`. The bucket's name then goes into the path. Default: AWS, in RF_BUCKET_REGION.",
    { range: "an http or https address without a path" },
  ),
  RF_BUCKET_REGION: field<string | undefined>(
    v.pipe(v.string(), v.regex(/^[\w-]{1,64}$/)),
    "The region of the bucket. Default: AWS_REGION, or `us-east-1`.",
    { range: "a region such as eu-central-1" },
  ),
  RF_BUCKET_CA: optionalPath(
    "Certificate of the authority that signed the certificate of RF_BUCKET_ENDPOINT, PEM.",
  ),
  RF_BUCKET_CREDENTIALS: oneOf(
    "env",
    ["env", "file", "web-identity", "container", "instance"],
    "Where the credentials of the bucket come from. No other source is tried. Each reads AWS's usual environment variables. `env`: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. `file`: the profile AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE, read again when it changes. `web-identity` (EKS): AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE. `container` (ECS, EKS Pod Identity): AWS_CONTAINER_CREDENTIALS_FULL_URI or _RELATIVE_URI. `instance`: the role of the EC2 instance, by IMDSv2.",
  ),
};

/** The schemas of all settings of the bucket. */
export const BUCKET_FIELDS = {
  RF_BUCKET: field<string | undefined>(
    v.pipe(v.string(), v.regex(BUCKET_URL)),
    "An S3-compatible bucket, to which the leader uploads the log continuously. Set the same on all nodes.",
    { range: URL_RANGE },
  ),
  ...ACCESS,
  RF_BACKUP_INTERVAL_MS: duration(
    10_000,
    100,
    3_600_000,
    "Milliseconds after which committed entries are uploaded to RF_BUCKET at the latest.",
  ),
  RF_BACKUP_KEEP_MS: duration(
    259_200_000,
    1000,
    315_360_000_000,
    "Milliseconds for which a restore from RF_BUCKET can go back. Deleted records leave the bucket only after this time.",
  ),
  RF_LOCAL_BYTES: size(
    0,
    0,
    Number.MAX_SAFE_INTEGER,
    "Turns on tiered storage: the bytes of live records on a node's disk above which the oldest move to RF_BUCKET, which then has their only copy. That cannot be undone. 0: all records stay on the disks.",
  ),
  RF_BUCKET_MEMORY_BYTES: size(
    undefined,
    MIB,
    64 * 1024 * MIB,
    "Memory in bytes for uploads to RF_BUCKET (two thirds) and for records that were read from it (one third). Default: 1/16 of the memory of the machine or container, at most 384 MiB.",
  ),
  RF_BUCKET_BYTES_PER_SECOND: size(
    64 * MIB,
    1024,
    1024 * 1024 * MIB,
    "Bytes per second at which old records and checkpoints are uploaded to RF_BUCKET.",
  ),
};

type BucketSettings = v.InferOutput<v.ObjectSchema<typeof BUCKET_FIELDS, undefined>>;

/** Where credentials come from, with all that the source needs. */
export type CredentialSource =
  | {
      readonly kind: "env";
      readonly keyId: string;
      readonly secret: string;
      readonly token: string | undefined;
    }
  | { readonly kind: "file"; readonly path: string; readonly profile: string }
  | {
      readonly kind: "web-identity";
      readonly url: string;
      readonly role: string;
      readonly tokenPath: string;
    }
  | {
      readonly kind: "container";
      readonly url: string;
      readonly token: string | undefined;
      readonly tokenPath: string | undefined;
    }
  | { readonly kind: "instance"; readonly url: string };

/** How to reach a bucket. */
export interface BucketAccess {
  /** The bucket's own address, without a slash at its end. */
  readonly baseUrl: string;
  /** What all keys begin with: empty, or with a slash at its end. */
  readonly prefix: string;
  readonly region: string;
  readonly caPath: string | undefined;
  readonly credentials: CredentialSource;
}

/** The bucket of a node, and how the node uses it. */
export interface BucketConfig {
  readonly access: BucketAccess;
  readonly place: string;
  readonly intervalMs: number;
  readonly keepMs: number;
  readonly localBytes: number;
  readonly memoryBytes: number;
  readonly bytesPerSecond: number;
}

/** The source of credentials, or the variables that it lacks. */
function sourceOf(
  kind: CredentialSource["kind"],
  region: string,
  env: Environment,
): Result<CredentialSource, string> {
  const missing: string[] = [];
  const may = (name: string): string | undefined => env[name]?.trim() || undefined;
  const must = (name: string): string => {
    if (may(name) === undefined) missing.push(name);
    return may(name) ?? "";
  };
  const relative = may("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const sources: { readonly [Kind in typeof kind]: () => CredentialSource } = {
    env: () => ({
      kind: "env",
      keyId: must("AWS_ACCESS_KEY_ID"),
      secret: must("AWS_SECRET_ACCESS_KEY"),
      token: may("AWS_SESSION_TOKEN"),
    }),
    file: () => ({
      kind: "file",
      path: may("AWS_SHARED_CREDENTIALS_FILE") ?? `${must("HOME")}/.aws/credentials`,
      profile: may("AWS_PROFILE") ?? "default",
    }),
    "web-identity": () => ({
      kind: "web-identity",
      url: may("AWS_ENDPOINT_URL_STS") ?? `https://sts.${region}.amazonaws.com`,
      role: must("AWS_ROLE_ARN"),
      tokenPath: must("AWS_WEB_IDENTITY_TOKEN_FILE"),
    }),
    container: () => ({
      kind: "container",
      url:
        relative === undefined
          ? must("AWS_CONTAINER_CREDENTIALS_FULL_URI")
          : `http://169.254.170.2${relative}`,
      token: may("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
      tokenPath: may("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    }),
    instance: () => ({
      kind: "instance",
      url: (may("AWS_EC2_METADATA_SERVICE_ENDPOINT") ?? "http://169.254.169.254").replace(
        /\/$/,
        "",
      ),
    }),
  };
  const source = sources[kind]();
  return missing.length === 0 ? succeed(source) : fail(missing.join(" and "));
}

function accessOf(
  url: string,
  settings: Pick<BucketSettings, keyof typeof ACCESS>,
  env: Environment,
): Result<BucketAccess, ConfigProblem> {
  const [, name, path = ""] = BUCKET_URL.exec(url) ?? [];
  if (name === undefined) return fail({ variable: "The bucket", value: url, range: URL_RANGE });
  const { RF_BUCKET_ENDPOINT: endpoint, RF_BUCKET_CREDENTIALS: kind } = settings;
  const region = settings.RF_BUCKET_REGION ?? (env["AWS_REGION"] || "us-east-1");
  const credentials = sourceOf(kind, region, env);
  if (!credentials.ok)
    return fail({
      variable: "RF_BUCKET_CREDENTIALS",
      value: kind,
      range: `another source, or set ${credentials.error}`,
    });
  // AWS's certificate does not cover a host name with a dotted bucket in it.
  const service =
    endpoint ?? (name.includes(".") ? `https://s3.${region}.amazonaws.com` : undefined);
  return succeed({
    baseUrl:
      service === undefined ? `https://${name}.s3.${region}.amazonaws.com` : `${service}/${name}`,
    prefix: path === "" ? "" : `${path.slice(1)}/`,
    region,
    caPath: settings.RF_BUCKET_CA,
    credentials: credentials.value,
  });
}

/** How a command reaches the bucket at an `s3://` address, by the same environment variables as a node; or what is wrong. */
export function bucketAccessOf(url: string, env: Environment): Result<BucketAccess, string> {
  const given = Object.keys(ACCESS).map((name) => [name, env[name]?.trim() || undefined]);
  const parsed = v.safeParse(v.object(ACCESS), Object.fromEntries(given));
  if (!parsed.success)
    return fail(
      `${String(parsed.issues[0].path?.[0].key)} is not valid: see ayder docs configuration`,
    );
  const access = accessOf(url, parsed.output, env);
  if (access.ok) return access;
  const { variable, value, range } = access.error;
  return fail(`${variable} is ${value}, and must be ${range}`);
}

/** The bucket of a node; undefined if it has none, or if `problems` has got a reason. */
export function bucketOf(
  settings: BucketSettings,
  env: Environment,
  memoryBytes: number,
  problems: ConfigProblem[],
): BucketConfig | undefined {
  const { RF_BUCKET: url, RF_LOCAL_BYTES: localBytes } = settings;
  if (url === undefined && localBytes > 0)
    problems.push({
      variable: "RF_BUCKET",
      value: "",
      range: "not set, but RF_LOCAL_BYTES requires it",
    });
  const access = url === undefined ? undefined : accessOf(url, settings, env);
  if (access?.ok === false) problems.push(access.error);
  if (!access?.ok) return undefined;
  return {
    access: access.value,
    place: `${access.value.baseUrl}/${access.value.prefix}`,
    intervalMs: settings.RF_BACKUP_INTERVAL_MS,
    keepMs: settings.RF_BACKUP_KEEP_MS,
    localBytes,
    memoryBytes:
      settings.RF_BUCKET_MEMORY_BYTES ?? Math.min(MEMORY_BYTES_MAX, Math.floor(memoryBytes / 16)),
    bytesPerSecond: settings.RF_BUCKET_BYTES_PER_SECOND,
  };
}
