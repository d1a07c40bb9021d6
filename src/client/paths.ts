// Puts names and parameters into URLs, so that the node gets them unchanged.

import { AyderError } from "./errors.ts";

/** Whether a name can be a segment of a path. URLs resolve `.` and `..`, even if they are percent-encoded. */
export const isSegment = (name: string): boolean => name !== "" && name !== "." && name !== "..";

/** A name as one segment of a path. Throws for a name that would lead to another route. */
export function segmentOf(name: string): string {
  if (isSegment(name)) return encodeURIComponent(name);
  throw new AyderError("invalid_parameter", `The name "${name}" is not allowed`);
}

/** A query with its `?`, without the parameters that are undefined. */
export function queryOf(parameters: Readonly<Record<string, string | number | undefined>>): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return `?${pairs.join("&")}`;
}

/** The path of a consumer group or work queue. */
export const groupPathOf = (topic: string, group: string): string =>
  `/broker/groups/${segmentOf(topic)}/${segmentOf(group)}`;

/** The path of a target in which a name has a slash. A proxy may change it, so the header `Ayder-Path` repeats it. */
export const fragilePathOf = (target: string): string | undefined =>
  /^[^?]*%(?:2F|5C)/i.test(target) ? new URL(target, "http://localhost").pathname : undefined;
