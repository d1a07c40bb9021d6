// What all client commands have in common: each plans its request first, so that `--curl` can print it.

import { EXIT_CODES, FatalError } from "../../lib/fatal.ts";
import { usageOf } from "../help.ts";
import { ask, readAuthorities } from "../node-client.ts";
import { addressOf } from "../parse.ts";
import type { CommandName } from "../table.ts";
import { type Cell, tableOf, type Voice } from "../terminal.ts";

/** A request to a node. */
export interface NodeRequest {
  /** What the command is trying to do, for its error message: `create the topic`. */
  readonly act: string;
  readonly method?: "GET" | "POST" | "PUT" | "DELETE";
  /** The path and query string of the request's URL. */
  readonly path: string;
  /** `stdin`: the body is read from standard input. */
  readonly body?: object | string | "stdin";
  readonly accept?: string;
}

/** A command that is ready to run. */
export interface Plan {
  /** The request that `--curl` prints: the command's first request, or a representative one. */
  readonly request: NodeRequest;
  /** Sends the request, and prints the outcome. */
  readonly run: (session: Session) => Promise<void>;
}

/** The options that all client commands have. */
interface ClientValues {
  readonly url: string;
  readonly token: string;
  readonly ca: string | undefined;
  readonly curl: boolean;
  readonly json: boolean;
}

/** The parsed JSON object of a node's reply. */
export type Fields = Readonly<Record<string, unknown>>;

/** The context of a running client command: its connection and its output. */
export interface Session {
  readonly voice: Voice;
  readonly url: URL;
  readonly token: string;
  /** The trusted CA certificates; undefined: those of the system. */
  readonly ca: string | undefined;
  /** Whether to print JSON lines. */
  readonly isJson: boolean;
}

/** Runs a client command, or prints its request. Returns the exit status. */
export async function runPlan(
  { request, run }: Plan,
  { values }: { readonly values: ClientValues },
  voice: Voice,
): Promise<number> {
  const url = URL.parse(addressOf(values.url));
  if (url === null || !/^https?:$/.test(url.protocol))
    throw new FatalError(
      "invalid_arguments",
      `--url ${values.url}: must be an address like http://127.0.0.1:1109`,
    );
  if (values.curl) {
    voice.print(curlOf(url, values, request));
    return EXIT_CODES.ok;
  }
  const { token } = values;
  const isJson = values.json || !voice.isTerminal;
  await run({ voice, url, token, ca: readAuthorities(values.ca), isJson });
  return EXIT_CODES.ok;
}

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** The command line of `curl` for a request. A secret token stays in its environment variable. */
function curlOf(url: URL, { token, ca }: ClientValues, request: NodeRequest): string {
  const { method, path, body, accept } = request;
  const words = ["curl"];
  if (accept !== undefined) words.push("-N");
  if (method !== undefined && method !== "GET") words.push("-X", method);
  words.push(quoted(new URL(path, url).href));
  words.push("-H", `"Authorization: Bearer ${token === "dev" ? token : "$AYDER_TOKEN"}"`);
  if (accept !== undefined) words.push("-H", quoted(`Accept: ${accept}`));
  if (ca !== undefined) words.push("--cacert", quoted(ca));
  if (body === "stdin") words.push("--data-binary", "@-");
  else if (body !== undefined)
    words.push("-d", quoted(typeof body === "string" ? body : JSON.stringify(body)));
  return words.join(" ");
}

/** Sends a request. Throws `FatalError` when the node does not answer, or answers with an error. */
export function send(
  { url, token, ca }: Session,
  { act, method, path, body, accept }: NodeRequest,
  headers: Readonly<Record<string, string>> = {},
): Promise<Response> {
  return ask(new URL(path, url), {
    act,
    token,
    ca,
    method,
    headers: { ...headers, ...(accept !== undefined && { accept }) },
    ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
  });
}

/** Sends a request, and returns the JSON of the reply. */
export const sendForJson = async (session: Session, request: NodeRequest): Promise<Fields> =>
  (await (await send(session, request)).json()) as Fields;

/** Prints objects: as a table on a terminal, otherwise as JSON lines. */
export function printRows(
  { voice, isJson }: Session,
  rows: readonly object[],
  head: readonly string[],
  cellsOf: (row: Fields) => readonly Cell[],
): void {
  const lines = isJson
    ? rows.map((row) => JSON.stringify(row))
    : tableOf(
        head,
        rows.map((row) => cellsOf(row as Fields)),
        voice.style,
      );
  for (const line of lines) voice.print(line);
}

/** Prints the reply to a change: a sentence on a terminal, otherwise the JSON. */
export const printOutcome = ({ voice, isJson }: Session, reply: object, sentence: string): void =>
  voice.print(isJson ? JSON.stringify(reply) : sentence);

/** Returns an argument that the subcommand requires. Throws a usage error when the argument is missing. */
export function needed(command: CommandName, name: string, value: string | undefined): string {
  if (value !== undefined && value !== "") return value;
  throw new FatalError("invalid_arguments", `${name} is missing\n${usageOf(command)}`);
}

/** A query string of the given parameters, without those that are undefined; empty when there are none. */
export function queryOf(parameters: Readonly<Record<string, string | number | undefined>>): string {
  const given = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return given.length === 0 ? "" : `?${given.join("&")}`;
}
