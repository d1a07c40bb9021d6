// Extracts path and query from the URL of a request as it was received. Without a usable `Host` header this URL has no host,
// and `URL` cannot parse it.

/** Path and query of a URL. */
export function targetOf(url: string): string {
  const host = url.indexOf("://");
  if (host < 0 || url.startsWith("/")) return url;
  const path = url.indexOf("/", host + 3);
  return path < 0 ? "/" : url.slice(path);
}

/** The path of a URL, without its query. */
export function pathOf(url: string): string {
  const target = targetOf(url);
  const query = target.indexOf("?");
  return query < 0 ? target : target.slice(0, query);
}

const INGEST = /^[^?]*\/broker\/topics\/[^/?]+\/ingest(\/v1\/(?:logs|traces|metrics))?\/?(?:\?|$)/;

/** Whether a URL or a target is that of the ingest route, for the code that sees a request before its route does. */
export const isIngest = (url: string): boolean => INGEST.test(url);

/** Whether a URL is one of those at which ingest speaks OTLP. */
export const isOtlp = (url: string): boolean => INGEST.exec(url)?.[1] !== undefined;
