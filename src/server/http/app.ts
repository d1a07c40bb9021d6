// The main thread's app. It also answers requests without a route: unknown paths, unsupported methods, OPTIONS.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { refusalOf } from "../serving/mod.ts";
import { grantOf, verifying } from "./access.ts";
import { afterBody } from "./body/read-on.ts";
import { withCors } from "./cors.ts";
import { type App, elysiaApp } from "./elysia-app.ts";
import { foreignRefusal } from "./host-check.ts";
import { withClose } from "./reply/replies.ts";
import type { Params, Route } from "./route.ts";
import { decodePathText } from "./schemas/parameters.ts";
import type { HttpServices } from "./services.ts";
import { pathOf } from "./target.ts";

/** A route path, split into segments, with its routes by HTTP method. */
interface RoutePath {
  readonly segments: readonly string[];
  readonly routes: ReadonlyMap<string, Route>;
}

/** The paths of all routes. `:name` matches any one segment; `*` at the end matches one or more segments. */
class RouteTable {
  readonly #places: readonly RoutePath[];

  constructor(routes: readonly Route[]) {
    const byPath = Map.groupBy(routes, (route) => route.path);
    this.#places = Array.from(byPath, ([path, atPath]) => ({
      segments: path.split("/"),
      routes: new Map(atPath.map((route) => [route.method, route])),
    }));
  }

  /** Returns the route paths that match the path of a request. */
  at(pathname: string): readonly RoutePath[] {
    const segments = segmentsOf(pathname);
    return this.#places.filter(
      (place) =>
        (place.segments.length === segments.length ||
          (place.segments.at(-1) === "*" && place.segments.length < segments.length)) &&
        place.segments.every(
          (segment, i) => segment.startsWith(":") || segment === "*" || segment === segments[i],
        ),
    );
  }
}

const segmentsOf = (pathname: string): readonly string[] => pathname.replace(/\/$/, "").split("/");

/** The HTTP methods that the given route paths support, as the value of an `Allow` header. */
function allowed(places: readonly RoutePath[]): string {
  const methods = new Set(places.flatMap(({ routes }) => [...routes.keys()]));
  if (methods.has("GET")) methods.add("HEAD");
  return [...methods.add("OPTIONS")].sort().join(", ");
}

/** Extracts the parameters of a request path. Invalid percent-encoded UTF-8 becomes the replacement character, as in Bun's router. */
function paramsOf({ segments }: RoutePath, pathname: string): Params {
  const parts = segmentsOf(pathname);
  const named = segments.flatMap((segment, i) =>
    segment.startsWith(":") ? [[segment.slice(1), decodePathText(parts[i] ?? "")]] : [],
  );
  return Object.fromEntries(named);
}

/** Paths that accept any `Host` header: load balancers and tunnels request them, and no token gives access to data there. */
const PATHS_FOR_ANY_HOST = ["/health", "/ready", "/hooks/:name"];

/** Paths that by default need no token while `dev` is valid. */
const METRICS_PATHS = ["/metrics", "/metrics_all"];

/** Creates the Elysia app with every HTTP route, and a handler for all other requests. */
export function createApp(services: HttpServices, routes: readonly Route[]): App {
  const { corsOrigins, isMetricsOpenByToken } = services.config;
  /** Serves a route. A node with a publicly known token first checks where the request comes from. */
  const serve = (route: Route, request: Request, params: Params): Response | Promise<Response> => {
    const refusal = PATHS_FOR_ANY_HOST.includes(route.path)
      ? undefined
      : foreignRefusal(
          services,
          request,
          isMetricsOpenByToken && METRICS_PATHS.includes(route.path),
        );
    const reply =
      refusal === undefined
        ? route.serve(request, params)
        : afterBody(services.alarms, request, services.errors.reply(refusal, request));
    return withClose(
      request,
      corsOrigins.length === 0 ? reply : withCors(corsOrigins, request, reply),
    );
  };
  const table = new RouteTable(routes);
  const stats = services.stats.route("ANY", "unmatched");
  const leftOver = (request: Request): Response | Promise<Response> => {
    const startedNs = stats.begin();
    const pathname = pathOf(request.url);
    const places = table.at(pathname);
    // The router does not match a path with an empty parameter. Find the intended route here and call it: it gives the best error message.
    const method = request.method === "HEAD" ? "GET" : request.method;
    const place = places.find(({ routes }) => routes.has(method));
    const route = place?.routes.get(method);
    if (place !== undefined && route !== undefined)
      return serve(route, request, paramsOf(place, pathname));
    const answer = (refusal: Refusal | undefined): Response | Promise<Response> => {
      const reply =
        refusal === undefined
          ? answerLeftOver(services, places, request)
          : services.errors.reply(refusal, request);
      stats.count(reply.status, startedNs);
      return withClose(
        request,
        withCors(corsOrigins, request, afterBody(services.alarms, request, reply)),
      );
    };
    const refusal = foreignRefusal(services, request);
    const isKnown =
      refusal !== undefined ||
      isPublic(places, request) ||
      grantOf(services, request) !== undefined;
    const login = isKnown ? undefined : verifying(services, request);
    return login?.then((one) => answer(one.ok ? undefined : one.error)) ?? answer(refusal);
  };
  const guarded = routes.map(
    (route): Route => ({ ...route, serve: (request, params) => serve(route, request, params) }),
  );
  // Elysia's own HEAD would copy a shared file for each request of an HTTP thread, to find its length.
  const heads = guarded
    .filter(({ tag }) => tag === "docs")
    .map((route) => ({ ...route, method: "HEAD" as const }));
  return elysiaApp(services, [...guarded, ...heads], leftOver);
}

/** Without a token, a client must not find out which paths exist. The supported methods of a known path are public. */
const isPublic = (places: readonly RoutePath[], { method }: Request): boolean =>
  (method === "OPTIONS" && places.length > 0) ||
  places.some(({ routes }) => routes.values().some(({ access }) => access === "open"));

function answerLeftOver(
  services: HttpServices,
  places: readonly RoutePath[],
  request: Request,
): Response {
  if (!isPublic(places, request)) {
    const grant = grantOf(services, request);
    const refusal = grant === undefined ? refuse("unauthorized") : refusalOf(grant, "any");
    if (refusal !== undefined) return services.errors.reply(refusal, request);
  }
  if (places.length === 0) {
    return services.errors.reply(
      refuse("route_not_found", `No route has the path ${pathOf(request.url).slice(0, 200)}`),
      request,
    );
  }
  const allow = allowed(places);
  if (request.method === "OPTIONS") return new Response(null, { status: 204, headers: { allow } });
  return services.errors.reply(
    refuse("method_not_allowed", `Route supports ${allow}, not ${request.method}`),
    request,
    { allow },
  );
}
