// A chart of lines over time, drawn by uPlot in the colours of the page.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { moment } from "../format.ts";

const COLOURS = 6;
const FONT = "11px Inter, system-ui, sans-serif";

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
  /** Marks each value, for lines with so many gaps that a value may stand alone. */
  readonly hasDots?: boolean;
}

function optionsOf(
  box: HTMLElement,
  { lines, format, height = 150, colour = 0, hasDots = false }: ChartProps,
  point: (index: number | undefined) => void,
): uPlot.Options {
  const style = (name: string): string => getComputedStyle(box).getPropertyValue(name).trim();
  const axis = { stroke: () => style("--quiet"), font: FONT, ticks: { show: false } };
  return {
    width: box.clientWidth,
    height,
    ms: 1,
    legend: { show: false },
    padding: [8, 22, 0, 0],
    cursor: { y: false, drag: { x: false }, points: { size: 7 } },
    scales: {
      y: { range: (_, min, max) => [Math.min(0, min ?? 0), 1.1 * Math.max(0, max ?? 0) || 1] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 80,
        values: (_, ticks, __, ___, step) => ticks.map((ms) => tickOf(ms, step)),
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
      ...lines.map((_, i) => {
        const stroke = (): string => style(`--chart-${(colour + i) % COLOURS}`);
        return {
          stroke,
          width: 1.75,
          points: { show: hasDots, size: 4, fill: stroke },
          ...(i === 0 && { fill: () => `${stroke()}1f` }),
        };
      }),
    ],
    hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? undefined)] },
  };
}

const tickOf = (timeMs: number, stepMs: number): string =>
  stepMs >= 86_400_000
    ? moment(timeMs).slice(0, 10)
    : moment(timeMs).slice(11, stepMs < 60_000 ? 19 : 16);

/** A chart with a legend that shows the values under the pointer, or else the latest ones. */
export function Chart(props: ChartProps): VNode {
  const { label, timesMs, lines, format, colour = 0 } = props;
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
  const timeMs = timesMs[pointed ?? -1];
  return (
    <figure class="chart" aria-label={label}>
      <figcaption>
        {lines.map(({ label: name, values }, i) => {
          const value =
            pointed === undefined ? values.findLast((one) => one !== null) : values[pointed];
          return (
            <span key={name} class={`line-${(colour + i) % COLOURS}`}>
              {name} <b>{typeof value === "number" ? format(value) : "–"}</b>
            </span>
          );
        })}
        {timeMs !== undefined && <time>{moment(timeMs)}</time>}
      </figcaption>
      <div ref={box} />
    </figure>
  );
}
