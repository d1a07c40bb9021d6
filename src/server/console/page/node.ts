// The console's calls to its node, through the client library, and the same calls as `curl` commands.

import { Ayder, AyderError, type Call } from "../../../client/mod.ts";
import { parseExactly } from "./exact-json.ts";
import { ROOT } from "./root.ts";
import { forgetUser, store, stored } from "./stored.ts";

/** The token of a node that has none of its own. */
const KNOWN_TOKEN = "dev";
const UNKNOWN_TOKEN = "This token is not known, or has expired";
/** A person waits for each call, and views ask again by themselves. */
const TIMEOUT_MS = 8000;
/** The longest page that every list allows. */
const PAGE_ITEMS = 200;

/** The parsed JSON of a reply. The OpenAPI document describes its fields. */
export type Fields = ReturnType<typeof JSON.parse>;

const storedToken = (): string => stored("token") ?? KNOWN_TOKEN;

/** The token of this tab. */
let token = storedToken();

const connect = (bearer: string): Ayder =>
  new Ayder({
    nodes: [ROOT],
    token: bearer,
    timeoutMs: TIMEOUT_MS,
    silenceMs: 2000,
    // The page may not follow a redirect to the leader, so a follower must forward its requests.
    fetch: (url, init) => {
      const headers = new Headers(init.headers);
      headers.set("ayder-forward", "1");
      return fetch(url, { ...init, headers });
    },
  });

/** The client of the node that has served the page. */
export let ayder = connect(token);

/** The route that tells what a token permits. */
export const RIGHTS = "/auth/token";

/** Takes over the token that the browser keeps, which another tab may have changed. Returns whether it is a new one. */
export function adoptToken(): boolean {
  if (token === storedToken()) return false;
  token = storedToken();
  ayder = connect(token);
  return true;
}

/** Every token begins with an empty browser: it may be another person's. */
function replaceToken(bearer: string): void {
  forgetUser();
  store("token", bearer);
  adoptToken();
}

/** Uses another token from now on, and keeps it in the browser, if the node accepts it. Throws otherwise. */
export async function setToken(text: string): Promise<void> {
  const bearer = text.trim();
  // A header cannot carry other characters.
  if (!/^[ -\u00ff]+$/.test(bearer)) throw new AyderError("unauthorized", UNKNOWN_TOKEN);
  await connect(bearer).cluster.text({ path: RIGHTS });
  replaceToken(bearer);
}

/** Forgets the token. An empty one takes its place, because the console would try the known token otherwise. */
export const signOut = (): void => replaceToken("");

/** Whether the user has signed out, and has entered no token since. */
export const isSignedOut = (): boolean => token === "";

/** Whether this tab uses a token that the user has entered, and that no other tab has replaced. */
export const hasOwnToken = (): boolean => !isSignedOut() && token === stored("token");

/** Makes a call, and parses its reply without rounding numbers. Throws `AyderError`. */
export const ask = async (call: Call): Promise<Fields> =>
  parseExactly(await ayder.cluster.text(call));

/** The items of all pages of a list. @param member The member of a reply that has them. */
export async function askAll<Item>(
  route: string,
  member: string,
  query: Query = {},
  signal?: AbortSignal,
): Promise<Item[]> {
  const items: Item[] = [];
  let after: string | undefined;
  do {
    const page = await ask({
      path: route + queryOf({ ...query, limit: PAGE_ITEMS, after }),
      signal,
    });
    items.push(...page[member]);
    after = page.next_after ?? undefined;
  } while (after !== undefined);
  return items;
}

/** Whether the node has lost its cluster. The library is not asked, because it would repeat a 503. */
export async function hasNoLeader(signal: AbortSignal): Promise<boolean> {
  const reply = await fetch(`${ROOT}/ready`, { signal, cache: "no-store" });
  const { reason }: Fields = await reply.json();
  return reason === "no_leader";
}

/** A call with a JSON body. */
export const withJson = (path: string, body: unknown, method = "POST"): Call => ({
  method,
  path,
  body: JSON.stringify(body),
});

/** A browser resolves `.` and `..` in a path even if they are encoded. */
export const isAddressable = (name: string | number): boolean => name !== "." && name !== "..";

/** A tag for paths that percent-encodes each inserted value: path`/kv/${namespace}`. Throws if one is not addressable. */
export function path(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  const dots = values.find((value) => !isAddressable(value));
  if (dots !== undefined) throw new Error(`A browser cannot send the name ${dots} in a path`);
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** The parameters of a URL. Undefined and empty ones are left out. */
export type Query = Readonly<Record<string, string | number | undefined>>;

/** A query with its `?`; empty if it has no parameter. */
export function queryOf(query: Query): string {
  const pairs = Object.entries(query).flatMap(([name, value = ""]) =>
    value === "" ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length === 0 ? "" : `?${pairs.join("&")}`;
}

const quoted = (text: string): string =>
  /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** The shell command that makes a call. A token of the user's own is left to `$AYDER_TOKEN`, so that the command can be shared. */
export function curlOf({ method, path: target, body, headers = {} }: Call): string {
  const isText = typeof body === "string";
  const usual = body === undefined ? "GET" : "POST";
  const words = [
    ...(body instanceof Uint8Array ? [`echo ${body.toBase64()} | base64 -d |`] : []),
    "curl",
    ...((method ?? usual) === usual ? [] : [`-X ${method}`]),
    ...(/%2F\.|[[{]/i.test(target) ? ["--path-as-is --globoff"] : []),
    quoted(ROOT + target),
    `-H "Authorization: Bearer ${token === KNOWN_TOKEN ? KNOWN_TOKEN : "$AYDER_TOKEN"}"`,
    ...Object.entries(headers).map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`),
    ...(isInCluster ? ["-H 'Ayder-Forward: 1'"] : []),
    ...(body === undefined ? [] : [isText ? `--data-raw ${quoted(body)}` : "--data-binary @-"]),
  ];
  return words.join(" ");
}

let isInCluster = false;

/** Tells `curlOf` whether the node may be a follower, which would answer with a redirect. */
export function setInCluster(isMember: boolean): void {
  isInCluster = isMember;
}

/** The code of a failed call; undefined for other errors. */
export const codeOf = (error: unknown): AyderError["code"] | undefined =>
  error instanceof AyderError ? error.code : undefined;

/** The message of an error, as the user sees it. The node's own speak of headers and of `cas`, which the console does not show. */
export function wordsOf(error: unknown): string {
  if (!(error instanceof AyderError)) return error instanceof Error ? error.message : String(error);
  const { code, reply, message } = error;
  if (code === "unauthorized") return UNKNOWN_TOKEN;
  if (code !== "cas_mismatch" || reply["current"] === undefined) return message;
  if (reply["expected"] === 0) return "A key of this name exists already";
  return reply["current"] === 0
    ? "The key has expired or was deleted meanwhile"
    : `The key was changed meanwhile, and now has version ${reply["current"]}`;
}
