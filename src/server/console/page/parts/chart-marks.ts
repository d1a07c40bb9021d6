// Draws each value of a chart as a dot on a stem. Unlike a line, this claims nothing about the time between two values.

import uPlot from "uplot";

/** In CSS pixels. */
const [DOT_RADIUS, STEM_WIDTH, SHIFT_MAX] = [3, 1.5, 7];
const STEM_ALPHA = 0.45;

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
      return { x: x + shift * (series - (marks.length - 1) / 2), y, ...mark };
    }),
  );
  const ground = plot.valToPos(0, "y", true);
  canvas.save();
  canvas.lineWidth = STEM_WIDTH * ratio;
  canvas.globalAlpha = STEM_ALPHA;
  for (const { x, y, stroke } of dots) {
    canvas.strokeStyle = stroke;
    canvas.beginPath();
    canvas.moveTo(x, ground);
    canvas.lineTo(x, y);
    canvas.stroke();
  }
  // Dots come last, so that no stem covers one.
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
