// A chart of values over time, drawn by uPlot in the colours of the page.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { type Clock, LOCAL } from "../clocks.ts";
import { drawMarks, type Mark, pointedIndex } from "./chart-marks.ts";

/** Further series repeat the colours, with hollow marks. */
const COLOURS = 6;
const FONT = "11px Inter, system-ui, sans-serif";
/** The free space before the first row and after the last: a part of their span, or a time if there is none. */
const [MARGIN_PART, MARGIN_MS] = [0.06, 60_000];

/** One line. Null is a gap. */
export interface Line {
  readonly label: string;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly label: string;
  readonly timesMs: readonly number[];
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  readonly height?: number;
  /** The number of the first line's colour. */
  readonly colour?: number;
  /** The zone of its times. Default: the browser's. */
  readonly clock?: Clock;
  /** The values are the rows of a table, not samples at a steady rate. Each gets a mark, and no line joins them. */
  readonly isDiscrete?: boolean;
}

function optionsOf(
  box: HTMLElement,
  { lines, format, height = 150, colour = 0, clock = LOCAL, isDiscrete = false }: ChartProps,
  point: (index: number | undefined) => void,
): uPlot.Options {
  const style = (name: string): string => getComputedStyle(box).getPropertyValue(name).trim();
  const axis = { stroke: () => style("--quiet"), font: FONT, ticks: { show: false } };
  const strokeOf = (i: number): string => style(`--chart-${(colour + i) % COLOURS}`);
  const markOf = (i: number): Mark => ({
    stroke: strokeOf(i),
    fill: i < COLOURS ? strokeOf(i) : style("--sheet"),
  });
  const { timeZone } = clock;
  return {
    width: box.clientWidth,
    height,
    ms: 1,
    ...(timeZone && { tzDate: (ms) => uPlot.tzDate(new Date(ms), timeZone) }),
    legend: { show: false },
    padding: [8, 22, 0, 0],
    cursor: {
      y: false,
      drag: { x: false },
      points: { size: 7 },
      ...(isDiscrete && { dataIdx: (plot, _, index) => pointedIndex(plot, index) }),
    },
    scales: {
      ...(isDiscrete && { x: { range: rangeOfRows } }),
      y: { range: (_, min, max) => [Math.min(0, min ?? 0), 1.1 * Math.max(0, max ?? 0) || 1] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 80,
        values: (_, ticks, __, ___, step) => ticks.map((ms) => tickOf(clock.exact(ms), step)),
      },
      {
        ...axis,
        grid: { stroke: () => style("--line"), width: 1 },
        size: 58,
        space: 34,
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...lines.map((_, i): uPlot.Series => {
        const stroke = (): string => strokeOf(i);
        if (isDiscrete) return { stroke, paths: () => null, points: { show: false } };
        return {
          stroke,
          width: 1.75,
          points: { show: false, filter: loneValuesOf, size: 5, fill: stroke },
          ...(i === 0 && { fill: () => `${stroke()}1f` }),
        };
      }),
    ],
    hooks: {
      setCursor: [({ cursor }) => point(cursor.idxs?.[0] ?? undefined)],
      draw: isDiscrete
        ? [
            (plot) =>
              drawMarks(
                plot,
                lines.map((_, i) => markOf(i)),
              ),
          ]
        : [],
    },
  };
}

/** The range of the time axis. For a single time, uPlot would choose one of years. */
function rangeOfRows({ data: [timesMs] }: uPlot): uPlot.Range.MinMax {
  const [first = 0, last = 0] = [timesMs[0], timesMs[timesMs.length - 1]];
  const marginMs = MARGIN_PART * (last - first) || MARGIN_MS;
  return [first - marginMs, last + marginMs];
}

/** The indexes of the values between two gaps, which no line shows. */
function loneValuesOf({ data }: uPlot, series: number): number[] {
  const values = data[series] ?? [];
  const has = (i: number): boolean => typeof values[i] === "number";
  return [...values.keys()].filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}

function tickOf(moment: string, stepMs: number): string {
  const [day = "", time = ""] = moment.split(" ");
  if (stepMs >= 86_400_000 || time === "00:00:00.000") return day;
  if (stepMs < 1000) return time;
  return time.slice(0, stepMs < 60_000 ? 8 : 5);
}

/** A chart. Its legend shows the values of one time: that under the pointer, or else the last that has any. */
export function Chart(props: ChartProps): VNode {
  const { label, timesMs, lines, format, colour = 0, clock = LOCAL, isDiscrete } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointed, point] = useState<number>();
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const made = new uPlot(optionsOf(element, props, point), [[], ...lines.map(() => [])], element);
    const sizes = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: made.height }),
    );
    const [scheme, redraw] = [matchMedia("(prefers-color-scheme: dark)"), () => made.redraw()];
    sizes.observe(element);
    scheme.addEventListener("change", redraw);
    plot.current = made;
    return () => {
      sizes.disconnect();
      scheme.removeEventListener("change", redraw);
      made.destroy();
    };
  }, [lines.length]);
  useEffect(() => {
    plot.current?.setData([[...timesMs], ...lines.map(({ values }) => [...values])]);
  }, [timesMs, lines.length]);
  const at =
    pointed ?? timesMs.findLastIndex((_, i) => lines.some(({ values }) => values[i] !== null));
  const timeMs = timesMs[at] ?? timesMs.at(-1);
  const wordsOf = isDiscrete ? String : format;
  return (
    <figure class="chart" aria-label={label}>
      <figcaption>
        {lines.map(({ label: name, values: { [at]: value } }, i) => (
          <span key={name} class={`line-${(colour + i) % COLOURS} ${i < COLOURS ? "" : "hollow"}`}>
            <bdi title={name}>{name}</bdi> <b>{typeof value === "number" ? wordsOf(value) : "–"}</b>
          </span>
        ))}
        {timeMs !== undefined && <time>{clock.named(timeMs)}</time>}
      </figcaption>
      <div ref={box} />
    </figure>
  );
}
