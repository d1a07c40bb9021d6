// The charts of one or more queues, from the last hour on: done and retried jobs, and their run time.

import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { QueueHistory, QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { counted, duration, short, whole } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { ask } from "../../node.ts";
import { Chart } from "../../parts/chart.tsx";
import { Card } from "../../parts/layout.tsx";
import { groupPath } from "../groups/reset.tsx";
import { pointsOf, type Reading, sumOf, withReading } from "./samples.ts";

const HEIGHT = 110;
const HOUR_MS = 3_600_000;

interface Props {
  readonly topics: readonly string[];
  readonly group: string;
  /** Their sums, as a new object after each refresh. */
  readonly counters: Pick<QueueInfo, "done" | "retried" | "merged" | "runs" | "run_ms">;
}

/** The leader's readings, by the browser's clock. */
async function lastHourOf({ topics, group }: Props): Promise<readonly Reading[]> {
  const replies: QueueHistory[] = await Promise.all(
    topics.map((topic) => ask({ path: `${groupPath({ topic, group })}/history` })),
  );
  const aheadMs = Date.now() - (replies[0]?.now_ms ?? 0);
  return sumOf(
    replies.map(({ readings }) =>
      readings.map((one) => ({ ...one, timeMs: one.time_ms + aheadMs })),
    ),
  );
}

/** The charts; nothing while the leader is a node without the counters. */
export function Activity(props: Props): VNode | null {
  const { done, retried, merged, runs, run_ms } = props.counters;
  const past = useLoaded(props.topics.join(), () => lastHourOf(props), Infinity).data;
  const [readings, setReadings] = useState<readonly Reading[]>([]);
  useEffect(() => {
    const next = { timeMs: Date.now(), done, retried, runs, run_ms };
    if (done !== undefined) setReadings((old) => withReading(old, next));
  }, [props.counters]);
  const points = useMemo(() => {
    const [firstMs, oldMs] = [readings[0]?.timeMs ?? 0, Date.now() - HOUR_MS];
    const earlier = past?.filter(({ timeMs }) => timeMs > oldMs && timeMs < firstMs - 1000) ?? [];
    return pointsOf([...earlier, ...readings]);
  }, [past, readings]);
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
        />
      </div>
      <p class="quiet">Since the leader started: {totals.join(", ")}.</p>
    </Card>
  );
}
