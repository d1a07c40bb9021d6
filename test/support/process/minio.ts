// Runs MinIO on loopback, as the real bucket of tests. `.ci/run` installs it.

import { AwsClient } from "aws4fetch";
import { openBucket } from "../../../src/adapters/s3/mod.ts";
import type { Bucket } from "../../../src/engine/bucket/mod.ts";
import { hasTools } from "../available.ts";
import { temporaryDirectory } from "../disk/real-disk.ts";
import { freePorts, loopbackNetwork } from "./network.ts";
import { waitUntil } from "./node.ts";

const [KEY_ID, SECRET] = ["test-key-id", "test-secret-of-the-bucket"];

/** Whether MinIO is installed. */
export const hasMinio = (): boolean => hasTools("minio");

/** A MinIO server with one bucket. */
export interface Minio extends AsyncDisposable {
  /** The `s3://` address of a folder in the bucket. */
  readonly url: string;
  /** The environment in which a node or a command uses that folder. */
  readonly env: Readonly<Record<string, string>>;
  /** The objects of that folder. */
  readonly bucket: Bucket;
  /** Makes requests hang, until `resume`. */
  pause(): void;
  resume(): void;
  /** Makes connections fail, until `start`. */
  stop(): Promise<void>;
  start(): Promise<void>;
}

/** Starts a server, and resolves when its bucket exists. */
export async function startMinio(): Promise<Minio> {
  const { path, clean } = temporaryDirectory();
  // An address of its own, where no other test takes the port while the server starts or is stopped.
  const [host = ""] = loopbackNetwork(1).hosts;
  const address = `${host}:${freePorts(host, 1)[0]}`;
  const url = "s3://ayder/tests";
  const env = {
    RF_BUCKET: url,
    RF_BUCKET_ENDPOINT: `http://${address}`,
    AWS_ACCESS_KEY_ID: KEY_ID,
    AWS_SECRET_ACCESS_KEY: SECRET,
  };
  const client = new AwsClient({
    accessKeyId: KEY_ID,
    secretAccessKey: SECRET,
    service: "s3",
    region: "us-east-1",
    retries: 0,
  });
  let server: Bun.Subprocess | undefined;
  const stop = async (): Promise<void> => {
    server?.kill("SIGKILL");
    await server?.exited;
  };
  const start = async (): Promise<void> => {
    server = Bun.spawn(
      [Bun.which("minio") ?? "", "server", "--quiet", "--address", address, `${path}/data`],
      {
        env: {
          HOME: path,
          MINIO_ROOT_USER: KEY_ID,
          MINIO_ROOT_PASSWORD: SECRET,
          MINIO_UPDATE: "off",
          MINIO_BROWSER: "off",
          MINIO_CALLHOME_ENABLE: "off",
        },
        stdio: ["ignore", "ignore", "ignore"],
      },
    );
    await waitUntil(
      "MinIO has the bucket",
      async () => {
        const reply = await client
          .fetch(`http://${address}/ayder`, { method: "PUT" })
          .catch(() => undefined);
        return reply?.ok || reply?.status === 409 || undefined;
      },
      120_000,
    );
  };
  const dispose = (): Promise<void> => stop().then(clean);
  const opened = openBucket(url, env);
  if (!opened.ok) throw new Error(opened.error);
  await start().catch((error: unknown) => dispose().then(() => Promise.reject(error)));
  return {
    url,
    env,
    bucket: opened.value.bucket,
    pause: () => server?.kill("SIGSTOP"),
    resume: () => server?.kill("SIGCONT"),
    stop,
    start,
    [Symbol.asyncDispose]: dispose,
  };
}
