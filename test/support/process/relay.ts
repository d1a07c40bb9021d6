// An HTTP proxy with which a test acts between two requests of a command.

/** Starts a proxy for the node at `url`. `before` runs before each request is passed on, and may answer it instead. */
export function startRelay(
  url: string,
  before: (path: string) => Promise<Response | undefined> | Response | undefined,
): Disposable & { readonly url: string } {
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { pathname, search } = new URL(request.url);
      const { method } = request;
      const body = method === "GET" ? null : await request.bytes();
      const headers = { authorization: request.headers.get("authorization") ?? "" };
      const path = pathname + search;
      const answer = ["/health", "/ready"].includes(pathname) ? undefined : await before(path);
      return answer ?? fetch(url + path, { method, headers, body });
    },
  });
  return { url: server.url.origin, [Symbol.dispose]: () => void server.stop(true) };
}
