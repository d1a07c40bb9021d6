// Builds the refusal of a request parameter, with the beginning of the value that it had.

import { Decimal } from "../lib/text/decimal.ts";
import type { Refusal } from "./errors.ts";
import { refuse } from "./errors.ts";

const SHOWN_CHARS_MAX = 64;

/** Cuts a user's text to the length that an error message shows. */
export const cutText = (text: string): string =>
  text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text;

/** Formats the beginning of a value as JSON: more than `room` characters, unless that is all. Bigints become strings. */
function asJson(input: unknown, room: number): string {
  if (typeof input === "string") return JSON.stringify(input.slice(0, SHOWN_CHARS_MAX));
  if (typeof input === "bigint") return `"${input}"`;
  if (typeof input !== "object" || input === null || input instanceof Decimal)
    return JSON.stringify(input) ?? "nothing";
  const isList = Array.isArray(input);
  let text = "";
  for (const key of isList ? input.keys() : Object.keys(input)) {
    if (text.length >= room) break;
    text += `${text === "" ? "" : ","}${isList ? "" : `${asJson(key, room)}:`}`;
    text += asJson(Reflect.get(input, key), room - text.length - 1);
  }
  return isList ? `[${text}]` : `{${text}}`;
}

/** Formats an invalid value for an error message. A number beyond 2^53 has lost its exact value and is not shown. */
function shown(input: unknown): string {
  if (input === "") return "empty";
  if (typeof input === "bigint") return `${input}`;
  if (typeof input === "number" && Math.abs(input) > Number.MAX_SAFE_INTEGER)
    return "a number beyond 2^53";
  return cutText(typeof input === "string" ? input : asJson(input, SHOWN_CHARS_MAX));
}

/** The refusal of an invalid request parameter. `rule` continues a sentence that begins with "it". */
export const invalidParameter = (name: string, value: unknown, rule: string): Refusal =>
  refuse("invalid_parameter", `Parameter ${name} is ${shown(value)}: it ${rule}`, {
    parameter: name,
  });
