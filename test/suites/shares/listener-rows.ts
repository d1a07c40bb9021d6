// How team B fills the budgets of a node's listeners.

import type { Row } from "./scene.ts";

export const LISTENER_ROWS: readonly Row[] = [];
