import type { Row } from "./scene.ts";

export const LISTENER_ROWS: readonly Row[] = [];
