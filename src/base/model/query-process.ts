// What a node and the entry point of its query processes agree on.

/** The internal subcommand of `ayder` that starts a query process. Only the node uses it. */
export const QUERY_PROCESS_COMMAND = "run-queries";
