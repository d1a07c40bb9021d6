// Where the node is, as the browser sees it.

/** Its URL without a last slash, with the prefix of a proxy. The console's script lies one folder below. */
export const ROOT = import.meta.url.replace(/\/console\/[^/]*$/, "");
