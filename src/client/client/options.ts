// Notices options that a program without types has misspelt or misplaced, and that would otherwise be ignored in silence.

/** Tells the program of something that is no error. */
export type Warn = (text: string) => void;

/** Warns of each option that the call does not have. */
export type OptionCheck = (options: object | undefined, warn: Warn) => void;

/** Makes the check for a call. The compiler makes sure that `known` has every option. */
export function optionCheck<Options>(call: string, known: Record<keyof Options, 1>): OptionCheck {
  return (options, warn) => {
    for (const name in options)
      if (!(name in known))
        warn(
          `${call} ignores the option ${name}. Its options are ${Object.keys(known).join(", ")}`,
        );
  };
}

/** Throws unless an option is left out, or is a number from 0 on. */
export function checkMs(name: string, ms: number | undefined): void {
  if (ms !== undefined && !(typeof ms === "number" && ms >= 0))
    throw new TypeError(`${name} must be a number of milliseconds, at least 0`);
}

/** How a worker or a consumer stops. */
export interface StopOptions {
  /** After this time, the handlers that still run are aborted, and their work is given back. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}

/** In the place of a warning, for calls that would reach further than was meant if an option were ignored. */
export const refuse: Warn = (text) => {
  throw new TypeError(text);
};
