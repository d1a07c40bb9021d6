// The options that the commands of the CLI share.

import type { Option } from "../option.ts";

/** The `--json` option, for machine-readable output. */
export const JSON_OPTION = { summary: "Print JSON." } as const satisfies Option;
/** The `--token` option of commands that send requests to a node. */
export const TOKEN_OPTION = {
  summary: "The bearer token.",
  value: "TOKEN",
  fallback: "dev",
  variable: "AYDER_TOKEN",
  yieldsTo: "token-file",
} as const satisfies Option;
/** The `--token-file` option of the same commands. */
export const TOKEN_FILE_OPTION = {
  summary: "A file with the bearer token, which is read again when a node refuses the token.",
  value: "FILE",
  variable: "AYDER_TOKEN_FILE",
  variableYieldsTo: "token",
  completes: "file",
} as const satisfies Option;
/** The `--ca` option of commands that connect to nodes with TLS. */
export const CA_OPTION = {
  summary: "Trusted CA certificates in PEM, instead of those of the system. Default: AYDER_CA.",
  value: "FILE",
  variable: "AYDER_CA",
  completes: "file",
} as const satisfies Option;

/** The `--skip-deleted` option of commands that read a topic in order. */
export const SKIP_DELETED_OPTION = {
  summary: "Go on if retention has deleted records before they were read, instead of failing.",
} as const satisfies Option;

/** The `--decode` option of commands that read records. */
export const DECODE_OPTION = {
  summary: "Decode Avro, Protobuf and JSON records by the schemas in your registry's topic.",
} as const satisfies Option;

/** The `--context` option of the same commands. */
export const CONTEXT_OPTION = {
  summary: "The registry's context whose schemas --decode uses, like .shop; . is the default one.",
  value: "NAME",
  needs: "decode",
} as const satisfies Option;

/** The options of every client command. */
export const CLIENT_OPTIONS = {
  url: {
    summary:
      "The address of any node, or of several with commas. The first one that is ready is used.",
    value: "URL",
    fallback: "http://127.0.0.1:1109",
    variable: "AYDER_URL",
  },
  token: TOKEN_OPTION,
  "token-file": TOKEN_FILE_OPTION,
  ca: CA_OPTION,
  curl: { summary: "Print the curl command for the same request, and send nothing." },
  json: { summary: "Print JSON lines. This is the default when the output is not a terminal." },
} as const satisfies Readonly<Record<string, Option>>;
