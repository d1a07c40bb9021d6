// The charts of the last hour.

import type { VNode } from "preact";
import { duration, short } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { Chart } from "../../parts/chart.tsx";
import { Card, Shown } from "../../parts/layout.tsx";

const HISTORY = { path: "/admin/history" };
const EVERY_MS = 5000;
const HEIGHT = 178;

/** The lines of each chart are the labels by the fields of the reply. */
const CHARTS = [
  { title: "Writes", lines: { writes_per_second: "Records/s" }, format: short, colour: 0 },
  { title: "Reads", lines: { reads_per_second: "Records/s" }, format: short, colour: 1 },
  {
    title: "Write latency",
    lines: { write_median_ms: "Median", write_p99_ms: "p99" },
    format: duration,
    colour: 2,
  },
  { title: "Lag", lines: { lag: "Records", ready_jobs: "Jobs" }, format: short, colour: 4 },
] as const;

/** Writes, reads, latency and lag. */
export function Charts(): VNode {
  const loaded = useReply(HISTORY, EVERY_MS);
  return (
    <div class="charts">
      <Shown of={loaded}>
        {(history) =>
          CHARTS.map(({ title, lines, ...appearance }) => (
            <Card key={title} title={title} call={HISTORY}>
              <Chart
                label={title}
                timesMs={history.time_ms}
                lines={Object.entries(lines).map(([field, label]) => ({
                  label,
                  values: history[field],
                }))}
                height={HEIGHT}
                {...appearance}
              />
            </Card>
          ))
        }
      </Shown>
    </div>
  );
}
