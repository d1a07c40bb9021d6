// Creates the link anchors of headings in the documentation.

/** The anchor of a heading, spelled as on GitHub: underscores are kept. */
export const anchor = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/<[^>]*>/g, "")
    .replace(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");
