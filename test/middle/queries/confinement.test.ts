// What a process can do after it has confined itself with Landlock, apart from any setting of DuckDB.

import { expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { landlockVersion } from "../../../src/adapters/io/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";

const PROGRAM = join(import.meta.dir, "../../support/process/confined.ts");
/** The version of Landlock from which each attempt fails. */
const DENIED_FROM = {
  usesOwn: Infinity,
  listsData: 1,
  readsLog: 1,
  writesData: 1,
  readsOtherSpill: 1,
  readsParentEnvironment: 1,
  connects: 4,
  signalsParent: 6,
  readsInOlderThread: 8,
};

for (const version of [0, 1, 2, 3, 4, 5, 6, 8, 9, 10])
  test.if(version <= landlockVersion())(
    `a confined process keeps its spill directory, and loses all that version ${version} of Landlock can deny`,
    async () => {
      const data = testDirectory();
      mkdirSync(join(data, "sql-spill/1"), { recursive: true });
      for (const file of ["log", "sql-spill/2/file"]) await Bun.write(join(data, file), "records");
      using server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });

      const child = Bun.spawn([process.execPath, PROGRAM, data, `${server.port}`, `${version}`]);

      const possible: string[] = await child.stdout.json();
      const expected = Object.entries(DENIED_FROM).filter(([, from]) => version < from);
      // Before version 8, a read may get a thread that has started later.
      const isCertain = (name: string): boolean => version >= 8 || name !== "readsInOlderThread";
      expect(possible.filter(isCertain)).toEqual(expected.map(([name]) => name).filter(isCertain));
    },
  );
