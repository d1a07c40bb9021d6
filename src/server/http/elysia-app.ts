// Registers routes on an Elysia app. The main thread and the HTTP threads both serve through it.

import { Elysia } from "elysia";
import { withExactPath } from "./exact-path.ts";
import { failed } from "./failures.ts";
import type { Params, Route } from "./route.ts";
import type { WriteServices } from "./services.ts";

/** An app that `listen` can start. */
export type App = ReturnType<typeof elysiaApp>;

/** Creates an app with these routes. `leftOver` answers all other requests. */
export function elysiaApp(
  services: Pick<WriteServices, "errors" | "logger">,
  routes: readonly (Pick<Route, "path" | "serve"> & { method: Route["method"] | "HEAD" })[],
  leftOver: (request: Request) => Response | Promise<Response>,
) {
  // Elysia parses the source of handlers to find out what they use. Handlers that use only `request` and `params` avoid
  // that work.
  // Elysia compiles each handler at its first request: compiling all of them at once would slow down the start.
  const app = new Elysia({ handler: { standardHostname: false } });
  const rerouted = (request: Request): Response | Promise<Response> | undefined => {
    const exact = withExactPath(request);
    return exact && (exact.ok ? app.fetch(exact.value) : services.errors.reply(exact.error));
  };
  for (const { method, path, serve } of routes)
    app.route(
      method,
      path,
      ({ request, params }) => rerouted(request) ?? serve(request, readable(params ?? {})),
      {
        parse: "none",
      },
    );
  app.onError(({ request, error, code }) =>
    code === "NOT_FOUND"
      ? (rerouted(request) ?? leftOver(request))
      : services.errors.reply(failed(services, "framework", error)),
  );
  app.all("/*", ({ request }) => rerouted(request) ?? leftOver(request), { parse: "none" });
  return app;
}

/**
 * Fills in path parameters that Elysia could not decode. For invalid percent-encoded UTF-8 Bun's router returns the
 * replacement character. Elysia's own router returns null; it handles paths that end in `*` and paths with `/./` in them.
 */
function readable(params: Readonly<Record<string, string | null>>): Params {
  for (const name in params) {
    if (params[name] !== null) continue;
    const entries = Object.entries(params);
    return Object.fromEntries(entries.map(([key, value]) => [key, value ?? "\ufffd"]));
  }
  return params as Params;
}
