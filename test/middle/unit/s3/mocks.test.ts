// The S3 client and its sources of credentials, against servers on loopback that misbehave.

import { afterEach, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Credentials } from "../../../../src/adapters/s3/credentials.ts";
import { openBucket } from "../../../../src/adapters/s3/mod.ts";
import type { Bucket, Failure } from "../../../../src/engine/bucket/mod.ts";
import { failureOf } from "../../../suites/bucket.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { waitUntil } from "../../../support/process/node.ts";

const SECRET = "the-secret-of-the-bucket";
const KEYS = { AWS_ACCESS_KEY_ID: "first-id", AWS_SECRET_ACCESS_KEY: SECRET };
const servers: Bun.Server<unknown>[] = [];

afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop(true))));

function serve(fetch: (request: Request) => Response | Promise<Response>): string {
  const server = Bun.serve({ hostname: "127.0.0.1", port: 0, idleTimeout: 60, fetch });
  servers.push(server);
  return server.url.origin;
}

function bucketAt(endpoint: string, env: Record<string, string> = KEYS): Bucket {
  const opened = openBucket("s3://b1/p", { RF_BUCKET_ENDPOINT: endpoint, ...env });
  if (!opened.ok) throw new Error(opened.error);
  return opened.value.bucket;
}

const refusal = (status: number, code: string) =>
  new Response(`<Error><Code>${code}</Code><Message>first-id</Message></Error>`, { status });

describe("requests", () => {
  test("an upload has its MD5 and its length, and is repeated after SlowDown", async () => {
    const seen: unknown[] = [];
    const url = serve(async (request) => {
      const { headers } = request;
      const isRight = headers.get("content-md5") === Bun.MD5.hash(await request.bytes(), "base64");
      seen.push([new URL(request.url).pathname, isRight, headers.get("content-length")]);
      return seen.length === 1 ? refusal(503, "SlowDown") : new Response();
    });
    // A machine so busy that the first attempt takes a second leaves the repetition to the caller.
    const put = () => bucketAt(url).put("k", new Uint8Array(600_000).fill(7));
    await put().catch(put);
    expect(seen).toEqual(Array(2).fill(["/b1/p/k", true, "600000"]));
  });

  test("a listing names archived objects, and tells an absent key from a denied one", async () => {
    const classes = { "p/cold": "DEEP_ARCHIVE", "p/warm": "GLACIER_IR" };
    const url = serve((request) => {
      const prefix = new URL(request.url).searchParams.get("prefix");
      if (prefix === null) return refusal(403, "AccessDenied");
      const rows = Object.entries(classes)
        .filter(([key]) => key.startsWith(prefix))
        .map(
          ([key, name]) =>
            `<Contents><Key>${key}</Key><Size>1</Size><StorageClass>${name}</StorageClass></Contents>`,
        );
      return new Response(`<List><IsTruncated>false</IsTruncated>${rows.join("")}</List>`);
    });
    const bucket = bucketAt(url);
    expect((await bucket.list("")).objects).toEqual([
      { key: "cold", bytes: 1, archive: "DEEP_ARCHIVE" },
      { key: "warm", bytes: 1 },
    ]);
    await expect(bucket.get("absent")).rejects.toMatchObject({ kind: "missing" });
    await expect(bucket.get("warm")).rejects.toMatchObject({
      kind: "denied",
      code: "AccessDenied",
    });
  });

  test.each([
    [() => refusal(404, "NoSuchKey"), "missing"],
    [() => refusal(403, "InvalidObjectState"), "archived"],
    [() => refusal(404, "NoSuchBucket"), "denied"],
    [() => new Response("<html>a proxy</html>", { status: 404 }), "denied"],
    [() => refusal(403, "InvalidAccessKeyId"), "denied"],
    [() => Response.redirect("/elsewhere", 307), "denied"],
    [() => refusal(500, "InternalError"), "unavailable"],
    [() => new Response("the whole object"), "denied"],
    [
      () => new Response("ab", { status: 206, headers: { "content-range": "bytes 2-3/4" } }),
      "damaged",
    ],
    [
      () => new Response("abcd", { status: 206, headers: { "content-range": "bytes 0-3/9" } }),
      "denied",
    ],
  ])(
    "answer %# to a range is an error that names the object, and no credential",
    async (answer, kind) => {
      const error = await bucketAt(serve(answer))
        .get("k", { start: 2, length: 4 })
        .catch((thrown) => thrown);
      expect(error.kind).toBe(kind);
      expect(error.message).toContain("p/k");
      expect(error.message).not.toMatch(/first-id|secret/);
    },
  );

  test("a server that hangs before or in its reply is given up", async () => {
    const half = () =>
      new ReadableStream({ start: (control) => control.enqueue(new Uint8Array(9)) });
    const calls = [
      bucketAt(serve(() => new Promise(() => undefined))).put("k", new Uint8Array(40_000_000)),
      bucketAt(serve(() => new Response(half()))).get("k"),
    ];
    expect(await Promise.all(calls.map(failureOf))).toEqual(["unavailable", "unavailable"]);
  }, 60_000);

  test("a listing goes on behind an empty page, and another service's answer is no listing", async () => {
    const url = serve(
      (request) =>
        new Response(
          request.url.includes("continuation-token=next")
            ? "<R><IsTruncated>false</IsTruncated><Contents><Key>p/a</Key><Size>1</Size></Contents></R>"
            : "<R><IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken></R>",
        ),
    );
    expect((await bucketAt(url).list("")).objects).toEqual([{ key: "a", bytes: 1 }]);
    expect(await failureOf(bucketAt(serve(() => new Response("Welcome"))).list(""))).toBe("denied");
  });
});

describe("credentials", () => {
  /** A bucket that answers with the key id and the session token of the request. */
  const signerOf = (env: Record<string, string>) => {
    const echo = ({ headers }: Request) =>
      new Response(
        `${/Credential=([^/]*)/.exec(headers.get("authorization") ?? "")?.[1]} ${headers.get("x-amz-security-token")}`,
      );
    const bucket = bucketAt(serve(echo), env);
    return async () => Buffer.from(await bucket.get("k")).toString();
  };
  const fields = (id: string, lifeMs = 3_600_000) => ({
    AccessKeyId: id,
    SecretAccessKey: SECRET,
    Token: "session",
    Expiration: new Date(Date.now() + lifeMs).toISOString(),
  });
  const fileWith = (text: string): string => {
    const path = join(testDirectory(), "file");
    writeFileSync(path, text);
    return path;
  };

  test("a source that lacks its variables is named, and no other is tried", () => {
    const opened = openBucket("s3://b1", { ...KEYS, RF_BUCKET_CREDENTIALS: "web-identity" });
    expect(opened).toEqual({
      ok: false,
      error: expect.stringContaining("AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE"),
    });
  });

  test("a file is read by profile, and again when it changes", async () => {
    const text = (id: string) =>
      `\ufeff[default]\r\naws_access_key_id=other\r\n[shop]\r\naws_access_key_id = ${id}\r\naws_secret_access_key = ${SECRET}\r\n`;
    const path = fileWith(text("one"));
    const signer = signerOf({
      RF_BUCKET_CREDENTIALS: "file",
      AWS_SHARED_CREDENTIALS_FILE: path,
      AWS_PROFILE: "shop",
    });
    expect(await signer()).toBe("one null");
    writeFileSync(path, text("two"));
    await waitUntil("the new key signs", async () => (await signer()) === "two null" || undefined);
  });

  test("a web identity is exchanged for a role's keys", async () => {
    const sts = serve(async (request) => {
      const asked = new URLSearchParams(await request.text());
      const { Expiration } = fields("");
      const keys = `<AccessKeyId>${asked.get("RoleArn")}-${asked.get("WebIdentityToken")}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${Expiration}</Expiration>`;
      return new Response(
        `<R><AssumeRoleWithWebIdentityResult><Credentials>${keys}</Credentials></AssumeRoleWithWebIdentityResult></R>`,
      );
    });
    const env = {
      AWS_ENDPOINT_URL_STS: sts,
      AWS_ROLE_ARN: "role",
      AWS_WEB_IDENTITY_TOKEN_FILE: fileWith("jwt\n"),
    };
    expect(await signerOf({ RF_BUCKET_CREDENTIALS: "web-identity", ...env })()).toBe("role-jwt t");
  });

  test("an instance's role is asked for with a session token", async () => {
    const service = serve(({ method, url, headers }) => {
      if (url.endsWith("/latest/api/token")) return new Response(method === "PUT" ? "imds" : "");
      if (headers.get("x-aws-ec2-metadata-token") !== "imds")
        return new Response("", { status: 401 });
      return url.endsWith("/writer")
        ? Response.json(fields("of-instance"))
        : new Response("writer\n");
    });
    const env = { RF_BUCKET_CREDENTIALS: "instance", AWS_EC2_METADATA_SERVICE_ENDPOINT: service };
    expect(await signerOf(env)()).toBe("of-instance session");
  });

  test("a failed renewal is reported with the source's code while the old keys serve", async () => {
    let isRefused = false;
    const url = serve(() =>
      isRefused ? refusal(403, "AccessDenied") : Response.json(fields("one", 2000)),
    );
    let failure: Failure | undefined;
    const source = { kind: "container", url, token: undefined, tokenPath: undefined } as const;
    const credentials = new Credentials(source, (outcome) => {
      failure = outcome;
    });
    const asked = async (): Promise<Failure | undefined> => {
      expect((await credentials.keys()).accessKeyId).toBe("one");
      return failure;
    };
    expect(await asked()).toBeUndefined();
    isRefused = true;
    expect(await waitUntil("the renewal has failed", asked)).toEqual({
      code: "AccessDenied",
      message: `The source container gives no credentials for the bucket: ${url} answers 403 AccessDenied`,
    });
    isRefused = false;
    await waitUntil("it has succeeded", async () => (await asked()) === undefined || undefined);
  });

  test("a container's keys are renewed, and stay in use while that fails", async () => {
    let [id, asked] = ["", 0];
    const service = serve(({ headers }) => {
      asked += 1;
      const isGiven = id !== "" && headers.get("authorization") === "pod";
      return isGiven
        ? Response.json(fields(id, 2000))
        : new Response(`{"SecretAccessKey":"${SECRET}"`);
    });
    const signer = signerOf({
      RF_BUCKET_CREDENTIALS: "container",
      AWS_CONTAINER_CREDENTIALS_FULL_URI: service,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: fileWith("pod"),
    });
    const error = await signer().catch((thrown) => thrown);
    expect([error.kind, error.message.includes(SECRET)]).toEqual(["denied", false]);
    id = "one";
    expect(await signer()).toBe("one session");
    id = "";
    await waitUntil("renewals have failed", async () => {
      expect(await signer()).toBe("one session");
      return asked >= 4 || undefined;
    });
    id = "two";
    await waitUntil(
      "the new key signs",
      async () => (await signer()) === "two session" || undefined,
    );
  });
});
