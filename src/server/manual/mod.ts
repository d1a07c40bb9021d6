// The documentation that is embedded in the program, as Markdown and as HTML with a search.

export { anchor } from "./anchor.ts";
export { manualFile } from "./files.ts";
export { indexPage, page, pagePaths, searchPage } from "./html.ts";
export { MANUAL, PAGES_BY_NAME } from "./pages.ts";
export { search } from "./search.ts";
