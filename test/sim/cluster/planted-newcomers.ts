// A planted bug that keeps a member out after the membership has changed without it.

import { PeerList } from "../../../src/engine/replica/membership/peer-list.ts";
import { replace, type Stall } from "./replace.ts";

/** The bugs by name. */
export const NEWCOMER_BUGS = {
  /** A member connects only with the nodes of its own membership and list. */
  newcomer_refused: { plant: () => [replace(PeerList.prototype, { admit: () => undefined })] },
} satisfies Record<string, Stall>;
