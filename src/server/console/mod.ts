// The console: a web page that shows a node and its cluster, and sends requests to its HTTP API. The page is embedded in the
// program. It needs a token of the node for everything that it shows. `http/` serves it.

import { readAssets } from "../../base/lib/read-assets.ts" with { type: "macro" };
import { bundlePage } from "./bundle.ts" with { type: "macro" };

/** The files of the web console, by URL path. `/` is the HTML page. */
export const CONSOLE = {
  ...readAssets("base/lib/page", "server/console/page/index.html"),
  ...bundlePage(),
};
