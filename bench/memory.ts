// Measures what a memory limit holds of each kind of state alone, with the peak of the load and of the next start. A load ends at
// the first refusal, or when the kernel would have killed the node. Needs root.
// Usage: bun build.ts && bun bench/memory.ts [--mib 256,512] [--only keys,timers]; `AYDER_BINARY` selects another release.

import { rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { scratchDirectory } from "./load/servers.ts";
import { mibByOwner, startLimited } from "./memory/limited.ts";
import { OWNERS, type Owner, usedOf } from "./memory/owners.ts";

const { values } = parseArgs({
  options: { mib: { type: "string", default: "256,512,1024,4096" }, only: { type: "string" } },
});

async function fill(owner: Owner, mib: number, dataDir: string) {
  await using subject = await startLimited(mib, { dataDir });
  await owner.prepare?.(subject);
  let count = 0;
  for (let round = 0, added = 1; added > 0 && count < owner.most; round++) {
    added = await owner.add(subject, round);
    if (subject.peak.mib > mib) break;
    count += added;
  }
  await Bun.sleep(1000);
  const held = owner.table === undefined ? count : await usedOf(subject, owner.table);
  return { held, owners: await mibByOwner(subject.url), peakMib: subject.peak.mib };
}

for (const mib of values.mib.split(",").map(Number))
  for (const [name, owner] of Object.entries(OWNERS)) {
    if (values.only?.split(",").includes(name) === false) continue;
    const dataDir = scratchDirectory("memory");
    try {
      const filled = await fill(owner, mib, dataDir);
      await using again = await startLimited(mib, { dataDir });
      await Bun.sleep(2000);
      console.log(JSON.stringify({ mib, name, ...filled, startMib: again.peak.mib }));
    } finally {
      rmSync(dataDir, { recursive: true, force: true });
    }
  }
