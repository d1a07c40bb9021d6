// Plans repairs with ids that are the same in every run.

import { planRepair } from "../../../src/engine/lifecycle/mod.ts";
import type { Files } from "../../../src/engine/log/mod.ts";

let marks = 0;

export const repairOf = (files: Files, options: Partial<Parameters<typeof planRepair>[1]> = {}) =>
  planRepair(files, {
    nowMs: Date.now(),
    randomId: () => `${++marks}`.padEnd(32, "a"),
    ...options,
  });
