// Styles and helpers that the SVG charts of the benchmarks share.

/** Colours of a chart's background, text and grid, for light and dark mode. */
export const FRAME_STYLE = `svg { background: #fff } text { fill: #444 } .title, .head { fill: #111; font-weight: 600 } .head { font-size: 15px } .grid { stroke: #ccc }
@media (prefers-color-scheme: dark) { svg { background: #16181c } text { fill: #aaa } .title, .head { fill: #eee } .grid { stroke: #3a3d44 } }`;

/** Rounds a value up to a round number, for the top of a chart's axis. */
export function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1e-9)));
  const step = [1, 2, 2.5, 5, 10].find((factor) => factor * power >= value) ?? 10;
  return step * power;
}

/** Creates an SVG text element. @param extra Additional SVG attributes. */
export const svgText = (x: number, y: number, content: string, extra = ""): string =>
  `<text x="${x}" y="${y}" ${extra}>${content.replaceAll("&", "&amp;").replaceAll("<", "&lt;")}</text>`;
