// The rate limit of a token on the binary, when several HTTP threads and the main thread count its requests.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";

const PER_DAY = 300;

test("requests over all threads get exactly the daily limit, with those of a signed token", async () => {
  await using node = await startNode({
    dataDir: testDirectory(),
    env: {
      RF_HTTP_THREADS: "3",
      RF_HTTP_THREADS_FROM: "0",
      RF_BEARER_TOKENS: `dev@50000:50000:${PER_DAY}`,
    },
  });
  const post = (path: string, token: string, body: string): Promise<Response> =>
    fetch(`${node.url}${path}`, {
      method: "POST",
      headers: { authorization: `Bearer ${token}` },
      body,
      keepalive: false,
    });
  const dayOf = (): number => Math.floor(Date.now() / 86_400_000);
  const day = dayOf();
  const signed = await post("/auth/token", "dev", '{"access":"write"}');
  const { token } = (await signed.json()) as { token: string };
  // An HTTP thread passes the path with the encoded namespace on to the main thread.
  const paths = ["/broker/topics/t/produce", "/kv/n/k", "/kv/%6E/k"];
  await post(paths[0] as string, "dev", "x");

  const statuses: number[] = [];
  await Promise.all(
    Array.from({ length: 24 }, async (_, client) => {
      for (let i = 0; i < 20; i++) {
        const reply = await post(paths[i % 3] as string, client % 2 === 0 ? "dev" : token, "x");
        await reply.bytes();
        statuses.push(reply.status);
      }
    }),
  );

  // The count starts again at midnight.
  if (dayOf() !== day) return;
  expect(statuses.filter((status) => status === 200)).toHaveLength(PER_DAY - 2);
  expect(statuses.filter((status) => status === 429)).toHaveLength(480 - PER_DAY + 2);
}, 300_000);
