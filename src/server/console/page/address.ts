// The address of a view: `#/topics/orders?tab=settings`. Whatever decides what a view shows is in it.

import { useEffect, useState } from "preact/hooks";
import { type Query, queryOf } from "./node.ts";

/** The decoded address. */
export interface Address {
  readonly segments: readonly string[];
  readonly query: Readonly<Record<string, string | undefined>>;
}

/** The link to a view. */
export const href = (segments: readonly string[], query: Query = {}): string =>
  `#/${segments.map(encodeURIComponent).join("/")}${queryOf(query)}`;

/** Opens a view. */
export function go(segments: readonly string[], query?: Query): void {
  location.hash = href(segments, query);
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function current(): Address {
  const [, place = "", query = ""] = /^#?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return {
    segments: place.split("/").filter(Boolean).map(decoded),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

/** Goes from a list's later page to its first, unless the user has left that page. @param after Where the later page begins. */
export function leavePage(after: string): void {
  const { segments, query } = current();
  if (query["after"] === after) location.replace(href(segments, { ...query, after: undefined }));
}

/** The page's address, kept up to date. */
export function useAddress(): Address {
  const [address, setAddress] = useState(current);
  useEffect(() => {
    const change = (): void => setAddress(current());
    addEventListener("hashchange", change);
    change();
    return () => removeEventListener("hashchange", change);
  }, []);
  return address;
}
