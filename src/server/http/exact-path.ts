// Undoes what a proxy has done to a path. nginx, for one, decodes `%2F`, merges slashes and resolves dots, which turns one name
// into another. So clients repeat such a path in the header `Ayder-Path`, which proxies leave alone.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import { decodePathText } from "./schemas/parameters.ts";
import { pathOf, targetOf } from "./target.ts";

const HEADER = "ayder-path";
const ORIGIN = "http://localhost";
const originals = new WeakMap<Request, Request>();

/**
 * The request with the path that its client has sent; undefined if it has that one. The header can only spell the received path
 * in another way, or it would be a way around a proxy's rules for paths.
 */
export function withExactPath(request: Request): Result<Request, Refusal> | undefined {
  const exact = request.headers.get(HEADER);
  // Without a usable `Host` the URL has none, and Elysia would take the start of the path for it.
  if (exact === null)
    return request.url.startsWith("/") ? succeed(withUrl(request, request.url)) : undefined;
  const received = pathOf(request.url);
  if (exact === received && !request.url.startsWith("/")) return undefined;
  // Compare the path that would be served: a URL resolves dots and backslashes by its own rules.
  const served = /^\/[^?#]*$/.test(exact) ? new URL(ORIGIN + exact).pathname : undefined;
  if (served === undefined || normalised(served) !== normalised(received))
    return fail(
      invalidParameter(
        "Ayder-Path",
        exact,
        "must be the path of the request: a proxy may have changed that",
      ),
    );
  return succeed(withUrl(request, served + targetOf(request.url).slice(received.length)));
}

/** The request that Bun's server knows: only that one has a connection. */
export const asReceived = (request: Request): Request => originals.get(request) ?? request;

function withUrl(request: Request, target: string): Request {
  const { method, body, signal } = request;
  const headers = new Headers(request.headers);
  headers.delete(HEADER);
  const exact = new Request(ORIGIN + target, { method, headers, body, signal });
  originals.set(exact, request);
  return exact;
}

function normalised(path: string): string {
  const segments: string[] = [];
  for (const segment of decodePathText(path).split("/")) {
    if (segment === "..") segments.pop();
    else if (segment !== "" && segment !== ".") segments.push(segment);
  }
  // A backslash that the proxy has decoded arrives as a slash.
  return segments.join("/").split(/[/\\]/).filter(Boolean).join("/");
}
