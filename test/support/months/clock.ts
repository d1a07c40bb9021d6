// Lets processes live in the future, and use a bucket from there.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { AwsClient } from "aws4fetch";

export async function buildClock(folder) {
  const library = join(folder, "shift.so");
  await Bun.$`cc -shared -fPIC -O -o ${library} ${import.meta.dir}/shift.c -ldl`;
  const file = join(folder, "skipped");
  writeFileSync(file, BigInt64Array.of(0n));
  return {
    /** The environment of a process that is so many days ahead. */
    envOf: (days) => ({ LD_PRELOAD: library, SHIFT_SECONDS: `${days * 86_400}`, SKIP_FILE: file }),
    /** Sets the seconds that all clocks have skipped. Lower it only while no process runs. */
    skip: (seconds) => writeFileSync(file, BigInt64Array.of(BigInt(seconds)), { flag: "r+" }),
  };
}

/** MinIO refuses a signature from another day, so this proxy signs each request again. */
export function resigningProxy({ env }) {
  const keys = { accessKeyId: env.AWS_ACCESS_KEY_ID, secretAccessKey: env.AWS_SECRET_ACCESS_KEY };
  const client = new AwsClient({ ...keys, service: "s3", region: "us-east-1", retries: 0 });
  return Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const [{ pathname, search }, { method }] = [new URL(request.url), request];
      const headers = [...request.headers].filter(([name]) => name === "range");
      const body = method === "PUT" ? await request.bytes() : undefined;
      const reply = await client.fetch(env.RF_BUCKET_ENDPOINT + pathname + search, {
        method,
        headers,
        body,
        decompress: false,
      });
      return new Response(await reply.bytes(), reply);
    },
    error: () => new Response(null, { status: 503 }),
  });
}
