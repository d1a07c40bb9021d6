// The Markdown that the generated parts of the reference share.

type Row = readonly (string | number)[];

/** A table with these headings. */
export const table = (head: Row, rows: readonly Row[]): string =>
  [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");

/** Joins the blocks that are not empty. */
export const paragraphs = (blocks: readonly string[]): string =>
  blocks.filter((block) => block !== "").join("\n\n");
