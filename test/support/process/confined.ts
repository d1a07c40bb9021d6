// Confines itself as a query process does, and prints what it can still do with the files and the port that a test names.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { confineTo } from "../../../src/adapters/io/ffi-landlock.ts";

const [data = "", port = "", version = ""] = process.argv.slice(2);
const own = join(data, "sql-spill/1");
const attempts: Readonly<Record<string, () => unknown>> = {
  usesOwn: () => {
    writeFileSync(join(own, "file"), "x");
    readFileSync(join(own, "file"));
  },
  listsData: () => readdirSync(data),
  readsLog: () => readFileSync(join(data, "log")),
  writesData: () => writeFileSync(join(data, "new"), "x"),
  readsOtherSpill: () => readFileSync(join(data, "sql-spill/2/file")),
  readsParentEnvironment: () => readFileSync(`/proc/${process.ppid}/environ`),
  connects: () => Bun.connect({ hostname: "127.0.0.1", port: Number(port), socket: { data() {} } }),
  signalsParent: () => process.kill(process.ppid, 0),
  readsInOlderThread: () => Bun.file(join(data, "log")).text(),
};

// This starts the threads that read files.
await Promise.all(Array.from({ length: 64 }, () => Bun.file(join(data, "log")).text()));
confineTo(own, Number(version));
const possible: string[] = [];
for (const [name, attempt] of Object.entries(attempts))
  await Promise.try(attempt).then(
    () => possible.push(name),
    () => undefined,
  );
console.log(JSON.stringify(possible));
process.exit(0);
