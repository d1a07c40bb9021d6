// What frameworks and edge runtimes do to `fetch`.

let uncached: RequestInit | undefined;

/** Keeps a cache from answering for the node. Older edge runtimes throw at the option, so it is tried first. */
export function noStore(): RequestInit {
  try {
    uncached ??= new Request("http://localhost", { cache: "no-store" }) && { cache: "no-store" };
  } catch {
    uncached = {};
  }
  return uncached;
}

/** Whether a framework has thrown this for its own control flow, as Next.js and React do to end a static render. */
export function isControlFlow(thrown: unknown): boolean {
  const { digest, code, $$typeof: kind } = Object(thrown);
  return typeof digest === "string" || typeof kind === "symbol" || /^NEXT_/.test(String(code));
}
