// The console's icons, as strokes on a grid of 24.

import type { VNode } from "preact";

const STROKES = {
  overview: "M3 13h4l3-8 4 14 3-6h4",
  topics: "M4 6h16M4 12h16M4 18h10",
  groups:
    "M9 11a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7M2.5 20a6.5 6.5 0 0 1 13 0M16 4.5a3.5 3.5 0 0 1 0 6M18 14.5a6.5 6.5 0 0 1 3.5 5.5",
  tasks: "M3 7l2 2 4-4M3 17l2 2 4-4M13 7h8M13 17h8",
  queues: "M3 13l3-8h12l3 8v6H3zM3 13h5l1.5 3h5l1.5-3h5",
  schedules: "M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18M12 7v5l3.5 2",
  hooks: "M12 3v11M7.5 9.5 12 14l4.5-4.5M4 15v5h16v-5",
  keys: "M8 20a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9M11.2 12.3 20 3.5M16.5 7l3 3",
  sql: "M4 6c0 4 16 4 16 0s-16-4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  docs: "M12 6c-2-2-6-2-9-1v14c3-1 7-1 9 1 2-2 6-2 9-1V5c-3-1-7-1-9 1v14",
  api: "M8 7l-5 5 5 5M16 7l5 5-5 5",
  token: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  leave: "M10 4H5v16h5M15 8l4 4-4 4M19 12H9",
  shell: "M5 7l5 5-5 5M12 18h7",
  check: "M4.5 12.5l5 5 10-11",
  alert: "M12 4 2.5 20h19zM12 10v4M12 17v.1",
} as const;

/** The name of an icon. */
export type IconName = keyof typeof STROKES;

/** An icon in the colour of its text. It says nothing to a screen reader. */
export const Icon = ({ name }: { readonly name: IconName }): VNode => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d={STROKES[name]} />
  </svg>
);
