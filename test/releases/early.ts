// Writes the early round, and makes the node move it out of its segments.

import { type Answers, writeAll } from "./everything.ts";
import { writeLarge, writeWaste } from "./parts/bulk.ts";
import type { Session } from "./session.ts";

/** The settings that the node needs for it. */
export const EAGER = { RF_SEGMENTS_KEPT: "0", RF_COMPRESS_AFTER_MS: "0" };
/** No release says when its background work has ended. */
export const BACKGROUND_MS = 2500;

export async function writeEarly(node: Session): Promise<Answers> {
  const notes = await writeAll(node, "early");
  await writeWaste(node, 4);
  await Bun.sleep(BACKGROUND_MS);
  await node.send("/admin/compact", "");
  await Bun.sleep(BACKGROUND_MS);
  // A last sealed segment keeps its delta.
  await writeLarge(node, "large");
  await Bun.sleep(BACKGROUND_MS);
  return notes;
}
