// The error for input that cannot be stored, and how messages show the user's values.

import { FatalError } from "../../../base/lib/fatal.ts";

const SHOWN_CHARS_MAX = 60;

/** Input that cannot be read as it is. Its message names the cause and the cure. */
export class BadInput extends FatalError {
  /** @param line The line of the input, from 1; undefined when the cause is the whole input. */
  constructor(cause: string, line?: number) {
    super("invalid_arguments", line === undefined ? cause : `Line ${line} ${cause}`);
  }
}

/** The start of a user's text in quotes, without control characters. */
export const shown = (text: string): string =>
  JSON.stringify(text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text);
