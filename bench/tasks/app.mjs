// An empty task, for bench/task-workers.ts.

import { Ayder } from "ayder-client";

export const tasks = new Ayder({ nodes: [process.env.NODES] }).tasks(process.env.SET);
tasks.define("empty", () => undefined);
