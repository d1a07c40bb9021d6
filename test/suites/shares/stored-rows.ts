// How team B fills the stored tables of topics, queues and keys.

import type { Row } from "./scene.ts";

export const STORED_ROWS: readonly Row[] = [];
