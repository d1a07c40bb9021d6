// The charts of a queue since its view was opened: done and retried jobs, and their run time.

import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { counted, duration, short, whole } from "../../format.ts";
import { Chart } from "../../parts/chart.tsx";
import { Card } from "../../parts/layout.tsx";
import type { QueueFacts } from "../../replies.ts";
import { pointsOf, type Reading, withReading } from "./samples.ts";

const HEIGHT = 110;

/** The charts; nothing while the leader is a node without the counters. */
export function Activity({ queue }: { readonly queue: QueueFacts }): VNode | null {
  const { done, retried, merged, runs, run_ms } = queue;
  const [readings, setReadings] = useState<readonly Reading[]>([]);
  useEffect(() => {
    const next = { timeMs: Date.now(), done, retried, runs, run_ms };
    if (done !== undefined) setReadings((old) => withReading(old, next));
  }, [queue]);
  const points = useMemo(() => pointsOf(readings), [readings]);
  const timesMs = useMemo(() => points.map(({ timeMs }) => timeMs), [points]);
  if (done === undefined) return null;
  const totals = [
    `${counted(done, "job")} done`,
    `${whole(retried)} retried`,
    ...(merged > 0 ? [`${whole(merged)} merged`] : []),
    ...(runs > 0 ? [`${duration(run_ms / runs)} a run`] : []),
  ];
  return (
    <Card title="Activity">
      <div class="activity">
        <Chart
          label="Done and retried jobs"
          timesMs={timesMs}
          lines={[
            { label: "Done/s", values: points.map((one) => one.donePerSecond) },
            { label: "Retried/s", values: points.map((one) => one.retriedPerSecond) },
          ]}
          format={short}
          height={HEIGHT}
        />
        <Chart
          label="Run time"
          timesMs={timesMs}
          lines={[{ label: "Mean run time", values: points.map((one) => one.meanRunMs) }]}
          format={duration}
          height={HEIGHT}
          colour={2}
          hasDots
        />
      </div>
      <p class="quiet">Since the leader started: {totals.join(", ")}.</p>
    </Card>
  );
}
