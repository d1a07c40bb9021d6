// Reads what only early releases have written into a bucket.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { type Heirs, readHeir, unlessDenied } from "./backup/heirs.ts";
import { heirRecordKey } from "./layout.ts";
import type { Bucket } from "./port.ts";

/** Records a take-over by version 0.3.0 that is beyond doubt: a cluster's only folder is that of its source. */
export async function recordOnlySource(bucket: Bucket, heirs: Heirs, id: string): Promise<Heirs> {
  const [only, ...others] = [...heirs].filter(([, heir]) => heir?.id === id);
  const isOnly = only !== undefined && others.length === 0 && heirs.get(id) === undefined;
  if (!isOnly || only[1]?.isRecorded) return heirs;
  // A folder whose heir was refused, or damaged on the way, may be the true source.
  for (const folder of heirs.keys()) {
    const heir = await readHeir(bucket, folder).catch(unlessDenied({ id }));
    if (folder !== only[0] && heir?.id === id) return heirs;
  }
  await bucket.put(heirRecordKey(only[0], id), encodeText(id));
  return new Map(heirs).set(only[0], { id, isRecorded: true });
}
