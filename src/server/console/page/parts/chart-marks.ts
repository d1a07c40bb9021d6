// Draws each value of a chart as a dot on a stem. Unlike a line, this claims nothing about the time between two values.

import uPlot from "uplot";

/** In CSS pixels. */
const [DOT_RADIUS, STEM_WIDTH, SHIFT_MAX] = [3, 1.5, 7];
const STEM_ALPHA = 0.45;
/** In CSS pixels: how far from the pointer a mark is found, and how long one series lies on top of crowded ones. */
const [REACH, TURN_WIDTH] = [8, 14];

/** How the marks of one series look. */
export interface Mark {
  readonly stroke: string;
  readonly fill: string;
}

/** Draws the marks of all series. Those of one time stand side by side, so that equal values do not hide each other. */
export function drawMarks(plot: uPlot, marks: readonly Mark[]): void {
  const { ctx: canvas, data } = plot;
  const ratio = uPlot.pxRatio;
  const xs = Array.from(data[0], (timeMs) => plot.valToPos(timeMs, "x", true));
  // The marks of one time must reach neither those of the next nor the axis.
  const gaps = xs.map((x, i) => (i === 0 ? 2 * (x - plot.bbox.left) : x - (xs[i - 1] ?? 0)));
  const room = gaps.reduce((least, gap) => Math.min(least, gap), Infinity);
  const shift = Math.min(SHIFT_MAX * ratio, room / (marks.length + 1));
  const dots = marks.flatMap((mark, series) =>
    xs.flatMap((x, i) => {
      const value = data[series + 1]?.[i];
      if (typeof value !== "number") return [];
      const y = plot.valToPos(value, "y", true);
      const layer = (series + Math.floor(x / (TURN_WIDTH * ratio))) % marks.length;
      return { x: x + shift * (series - (marks.length - 1) / 2), y, layer, ...mark };
    }),
  );
  const ground = plot.valToPos(0, "y", true);
  canvas.save();
  canvas.lineWidth = STEM_WIDTH * ratio;
  canvas.globalAlpha = STEM_ALPHA;
  // Short stems lie on long ones.
  dots.sort((one, other) => Math.abs(other.y - ground) - Math.abs(one.y - ground));
  for (const { x, y, stroke } of dots) {
    canvas.strokeStyle = stroke;
    canvas.beginPath();
    canvas.moveTo(x, ground);
    canvas.lineTo(x, y);
    canvas.stroke();
  }
  // Dots come last, so that no stem covers one. Where they cover each other, the series take turns on top.
  dots.sort((one, other) => one.layer - other.layer);
  canvas.globalAlpha = 1;
  for (const { x, y, stroke, fill } of dots) {
    canvas.strokeStyle = stroke;
    canvas.fillStyle = fill;
    canvas.beginPath();
    canvas.arc(x, y, DOT_RADIUS * ratio, 0, 2 * Math.PI);
    canvas.fill();
    canvas.stroke();
  }
  canvas.restore();
}

/** The index of the time whose mark is nearest to the pointer. Many times can share a pixel, so the heights decide too. */
export function pointedIndex(plot: uPlot, nearestInTime: number): number {
  const { left = 0, top = 0 } = plot.cursor;
  const [timesMs, ...series] = plot.data;
  const ground = plot.valToPos(0, "y");
  let best = { index: nearestInTime, distance: Infinity };
  for (let index = plot.posToIdx(left - REACH); index <= plot.posToIdx(left + REACH); index++) {
    const across = Math.abs(plot.valToPos(timesMs[index] ?? 0, "x") - left);
    for (const { [index]: value } of across > REACH ? [] : series) {
      if (typeof value !== "number") continue;
      const y = plot.valToPos(value, "y");
      const beyondStem = Math.max(0, Math.min(y, ground) - top, top - Math.max(y, ground));
      const distance = Math.hypot(across, beyondStem);
      if (distance < best.distance) best = { index, distance };
    }
  }
  return best.index;
}
