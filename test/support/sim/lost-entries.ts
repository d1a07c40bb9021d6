// Damage to chosen entries of a log.

import {
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../../../src/engine/log/format/segment.ts";
import type { SimNode } from "./node.ts";

/** Damages the entries with these indexes, and removes the tables of their files. */
export function loseEntries(files: SimNode["disk"]["files"], lost: ReadonlySet<number>): void {
  const header = newEntryHeader();
  for (const name of files.list().filter((one) => one.endsWith(".log"))) {
    const bytes = new Uint8Array(files.size(name));
    files.read(name, 0, bytes);
    const view = new DataView(bytes.buffer);
    for (let at = 0; at + 64 < bytes.length; at += 8) {
      if (!readEntryHeader(view, at, header) || !lost.has(header.index)) continue;
      if (!verifyEntry(bytes, at, header)) continue;
      files.write(name, at, new Uint8Array(24).fill(7));
      for (const kind of ["index", "delta"]) files.remove(name.replace("log", kind));
    }
  }
}
