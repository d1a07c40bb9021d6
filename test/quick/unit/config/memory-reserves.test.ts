// The reserves of scopes and the waiting readers count in the plan of the memory.

import { expect, test } from "bun:test";
import { loadConfig, memoryPlanOf } from "../../../../src/base/config/mod.ts";

function sharesWith(tokens: string) {
  const env = { RF_BEARER_TOKENS: tokens, RF_KV_BYTES: "4MiB" };
  const loaded = loadConfig({ argv: [], env, readFile: () => undefined });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return memoryPlanOf(loaded.value.config).shares;
}

test("a token with a scope adds a quarter to the shares that have reserves", () => {
  const [plain, scoped] = [sharesWith("dev"), sharesWith("dev,a@write=a.*")];

  expect(plain).toMatchObject({ keys: 4 << 20, queues: 440e6, rocket: 256 << 20 });
  expect(scoped).toMatchObject({ keys: 5 << 20, queues: 550e6, rocket: 256 << 20 });
});

test.each([
  [2 ** 28, {}, 20_000],
  [2 ** 33, {}, 41_943],
  [2 ** 40, {}, 100_000],
  [2 ** 33, { RF_WAITING_READERS_MAX: "500" }, 500],
])("with %d bytes of memory and %j, %d readers may wait", (memoryBytes, env, readers) => {
  const loaded = loadConfig({ argv: [], env, memoryBytes, readFile: () => undefined });

  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  expect(loaded.value.config.waitingReadersMax).toBe(readers);
  expect(memoryPlanOf(loaded.value.config).shares["waiting_readers"]).toBe(readers * 10_240);
});
