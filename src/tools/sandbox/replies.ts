// Builds the replies of the sandbox. Their headers prevent caching, framing and content from other origins.

/** The content security policy: the page may load files from and send requests to the sandbox only. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** HTTP headers of every reply of the sandbox. */
export const HEADERS: Readonly<Record<string, string>> = {
  "content-security-policy": POLICY,
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "cache-control": "no-store",
};

const RETRY_SECONDS = "5";

/** The error codes of the sandbox, with their HTTP status. */
const REFUSALS = {
  bad_request: 400,
  no_visit: 401,
  wrong_origin: 403,
  not_found: 404,
  too_many_topics: 409,
  too_many_calls: 429,
  written_enough: 429,
  sandbox_full: 503,
  node_not_ready: 503,
  proof_running: 503,
} as const;

/** An error code of the sandbox's HTTP API. */
export type RefusalCode = keyof typeof REFUSALS;

/** Builds an error reply of the sandbox, in the same format as a node's error replies. */
export function refusal(code: RefusalCode, message: string): Response {
  const status = REFUSALS[code];
  return json({ ok: false, error: code, message }, status, {
    ...((status === 503 || status === 429) && { "retry-after": RETRY_SECONDS }),
  });
}

/** Builds a JSON reply of the sandbox. */
export function json(
  value: unknown,
  status = 200,
  headers: Readonly<Record<string, string>> = {},
): Response {
  return new Response(`${JSON.stringify(value)}\n`, {
    status,
    headers: { ...HEADERS, "content-type": "application/json", ...headers },
  });
}
