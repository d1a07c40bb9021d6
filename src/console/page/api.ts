// Sends the requests of the console to its node, with the token that the user entered.

/** Name of the token in the storage of the browser. */
const STORED = "ayder.token";
/** The token of a node on this machine that has no configured tokens. */
const LOCAL_TOKEN = "dev";

/** An error reply of the node, or no reply at all (`unreachable`). */
export class Refused extends Error {
  override readonly name = "Refused";
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/** A reply as JSON. The OpenAPI document describes its fields. */
export type Fields = ReturnType<typeof JSON.parse>;

const token = (): string => localStorage.getItem(STORED) ?? LOCAL_TOKEN;

/** Uses another token from now on. */
export const useToken = (text: string): void => localStorage.setItem(STORED, text);

/** Sends a request. Throws `Refused`. */
export async function send(
  path: string,
  options: {
    readonly method?: string;
    readonly body?: string | object;
    readonly accept?: string;
    readonly signal?: AbortSignal;
  } = {},
): Promise<Response> {
  const { body, method = body === undefined ? "GET" : "POST", accept, signal } = options;
  const reply = await fetch(path, {
    method,
    headers: { authorization: `Bearer ${token()}`, ...(accept !== undefined && { accept }) },
    ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
    ...(signal !== undefined && { signal }),
  }).catch(() => {
    throw new Refused("unreachable", "The node does not answer");
  });
  if (reply.ok) return reply;
  const { error = "", message } = (await reply.json().catch(() => ({}))) as Fields;
  throw new Refused(error, message ?? `The node answered with status ${reply.status}`);
}

/** Sends a request, and returns the reply as JSON. Throws `Refused`. */
export const call = async (...request: Parameters<typeof send>): Promise<Fields> =>
  (await send(...request)).json();

/** The message of an error, for the user. */
export const wordsOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

/** Percent-encodes one segment of a URL path. */
export const part = (text: string): string => encodeURIComponent(text);
