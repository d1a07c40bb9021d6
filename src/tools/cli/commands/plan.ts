// Code that all client commands of the CLI share. Each command first builds its HTTP request, so that `--curl` can print it.

import { decodeLatin1 } from "../../../base/lib/codecs/bytes.ts";
import { EXIT_CODES, FatalError } from "../../../base/lib/fatal.ts";
import { PAST_TIME_RULE, pastTimeIn } from "../../../base/lib/text/time-text.ts";
import type { Call } from "../../../client/mod.ts";
import { bodyOf, type Choice, Connection, preferReady, staleText } from "../connection.ts";
import { shellWord } from "../escape.ts";
import { usageOf } from "../help.ts";
import { readAuthorities, routeUrl } from "../node-client.ts";
import { nodesIn } from "../parse.ts";
import type { CommandName } from "../table.ts";
import { type Cell, escapingOutput, type Output, tableOf } from "../terminal.ts";
import { type TokenValues, tokenOf } from "../token.ts";

/** An HTTP request that a client command sends to a node. */
export interface NodeRequest {
  /** What the CLI command is trying to do, for its error message, such as `create the topic`. */
  readonly act: string;
  readonly method?: "GET" | "POST" | "PUT" | "DELETE";
  /** The path and query string of the request's URL. */
  readonly path: string;
  /** The request body: bytes, or an object that is sent as JSON. `stdin` means that it is read from standard input. */
  readonly body?: object | "stdin";
  readonly accept?: string;
  /** Whether a second execution does no harm. Default: only for `GET`. */
  readonly isRepeatable?: true;
}

/** A client command of the CLI that is ready to run: its HTTP request, and the function that runs it. */
export interface Plan {
  /** The request that `--curl` prints: the command's first request, or a representative one. */
  readonly request: NodeRequest;
  /** Further paths to which the command sends the same request. */
  readonly morePaths?: readonly string[];
  /** A second request that the output depends on. `--curl` prints it below its note. */
  readonly sequel?: { readonly note: string; readonly request: NodeRequest } | undefined;
  /** Runs the client command: sends its HTTP request, and prints the result. */
  readonly run: (session: Session) => Promise<void>;
}

/** The options that all client commands have. */
interface ClientValues extends TokenValues {
  readonly url: string;
  readonly ca: string | undefined;
  readonly curl: boolean;
  readonly json: boolean;
}

/** The parsed JSON object of a node's reply. */
export type Fields = Readonly<Record<string, unknown>>;

/** The context of a running client command: its connection and its output. */
export interface Session {
  readonly output: Output;
  readonly access: Choice;
  readonly connection: Connection;
  /** Whether the client command prints its output as JSON lines. */
  readonly isJson: boolean;
}

/** Runs a client command, or with `--curl` prints its HTTP request. Returns the exit status. */
export async function runPlan(
  { request, morePaths = [], sequel, run }: Plan,
  { values }: { readonly values: ClientValues },
  output: Output,
): Promise<number> {
  const urls = nodesIn(values.url);
  if (urls === undefined)
    throw new FatalError(
      "invalid_arguments",
      `--url ${values.url}: must be an address like http://127.0.0.1:1109`,
    );
  if (values.curl) {
    for (const path of [request.path, ...morePaths])
      output.print(curlOf(urls[0], values, { ...request, path }, output.isTerminal));
    if (sequel !== undefined)
      output.print(
        `# ${sequel.note}\n${curlOf(urls[0], values, sequel.request, output.isTerminal)}`,
      );
    return EXIT_CODES.ok;
  }
  const access = await preferReady({
    urls,
    token: tokenOf(values),
    ca: readAuthorities(values.ca),
  });
  if (access.isStale) output.complain(`${staleText(access)}: what it shows may be out of date`);
  const isJson = values.json || !output.isTerminal;
  await run({ output: escapingOutput(output), access, connection: new Connection(access), isJson });
  return EXIT_CODES.ok;
}

/** Formats an HTTP request as a `curl` command line. A secret token appears only as `$AYDER_TOKEN`, or as its file. */
function curlOf(
  url: URL,
  { token, "token-file": file, ca }: ClientValues,
  request: NodeRequest,
  isTerminal: boolean,
): string {
  const quoted = (text: string): string => shellWord(text, isTerminal);
  const { method, path, body, accept } = request;
  const words = ["curl"];
  if (accept !== undefined) words.push("-N");
  if (method !== undefined && method !== "GET") words.push("-X", method);
  const { href } = routeUrl(url, path);
  // curl expands brackets and braces in a URL.
  if (/[[\]{}]/.test(href)) words.push("--globoff");
  words.push(quoted(href));
  const fixed = token === "dev" ? token : "$AYDER_TOKEN";
  const bearer = file === undefined ? fixed : `$(cat < ${quoted(file)})`;
  words.push("-H", `"Authorization: Bearer ${bearer}"`);
  if (accept !== undefined) words.push("-H", quoted(`Accept: ${accept}`));
  if (ca !== undefined) words.push("--cacert", quoted(ca));
  if (body === "stdin") words.push("--data-binary", "@-");
  else if (body !== undefined) {
    const text = body instanceof Uint8Array ? Buffer.from(body).toString() : JSON.stringify(body);
    // With `-d`, a text that begins with @ would name a local file.
    words.push("--data-raw", quoted(text));
  }
  return words.join(" ");
}

/** The call of the client library for a command's request. */
export const callOf = (
  { connection }: Session,
  { method, path, body, accept, isRepeatable }: NodeRequest,
): Call => ({
  ...connection.promptly,
  method,
  path,
  body: bodyOf(body),
  isRepeatable,
  headers: accept === undefined ? {} : { accept },
});

/** Sends a command's request, and returns its parsed reply. Throws `FatalError` when no node answers, or one refuses. */
export const sendForJson = <Reply extends object = object>(
  session: Session,
  request: NodeRequest,
): Promise<Reply> =>
  session.connection.during(
    request.act,
    session.connection.ayder.cluster.json(callOf(session, request)),
  );

/** Prints objects: as a table on a terminal, otherwise as JSON lines. */
export function printRows<Row extends object>(
  { output, isJson }: Session,
  rows: readonly Row[],
  head: readonly string[],
  cellsOf: (row: Row) => readonly Cell[],
): void {
  const lines = isJson
    ? rows.map((row) => JSON.stringify(row))
    : tableOf(
        head,
        rows.map((row) => cellsOf(row)),
        output.style,
      );
  for (const line of lines) output.print(line);
}

/** Prints the result of a command that changed something: a sentence on a terminal, otherwise the JSON reply. */
export const printOutcome = ({ output, isJson }: Session, reply: object, sentence: string): void =>
  output.print(isJson ? JSON.stringify(reply) : sentence);

/** Returns an argument that the subcommand requires. Throws a usage error when the argument is missing. */
export function needed(command: CommandName, name: string, value: string | undefined): string {
  if (value !== undefined && value !== "") return value;
  throw new FatalError("invalid_arguments", `${name} is missing\n${usageOf(command)}`);
}

/** Throws a usage error unless `--since` is missing, a duration or a time. */
export function checkSince(text: string | undefined): void {
  if (text !== undefined && pastTimeIn(text) === undefined)
    throw new FatalError("invalid_arguments", `--since ${text}: ${PAST_TIME_RULE}`);
}

/** The bytes of an argument that `--b64` declares as base64. Throws a usage error when it is not. */
export function fromBase64(name: string, text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text);
  } catch (cause) {
    throw new FatalError("invalid_arguments", `${name} ${text}: must be base64, because of --b64`, {
      cause,
    });
  }
}

/** Percent-encodes a text or any bytes for a URL. */
const percentEncoded = (value: string | number | Uint8Array): string =>
  value instanceof Uint8Array
    ? decodeLatin1(value).replaceAll(
        /[^\w.-]/g,
        (byte) => `%${Buffer.from(byte, "latin1").toHex()}`,
      )
    : encodeURIComponent(value);

/** Builds a URL query string from the parameters that are not undefined; empty when there are none. */
export function queryOf(
  parameters: Readonly<Record<string, string | number | Uint8Array | undefined>>,
): string {
  const given = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${percentEncoded(value)}`],
  );
  return given.length === 0 ? "" : `?${given.join("&")}`;
}
