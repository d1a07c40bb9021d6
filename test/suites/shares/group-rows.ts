import type { Row } from "./scene.ts";

export const GROUP_ROWS: readonly Row[] = [];
