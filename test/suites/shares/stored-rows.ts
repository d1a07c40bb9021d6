import type { Row } from "./scene.ts";

export const STORED_ROWS: readonly Row[] = [];
