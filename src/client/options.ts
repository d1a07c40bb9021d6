// Refuses options that a program without types has misspelt or misplaced, and that would otherwise be ignored in silence.

/** Throws `TypeError` for an option that the call does not have. */
export type OptionCheck = (options: object | undefined) => void;

/** Makes the check for a call. The compiler makes sure that `known` has every option. */
export function optionCheck<Options>(call: string, known: Record<keyof Options, 1>): OptionCheck {
  return (options) => {
    for (const name in options)
      if (!Object.hasOwn(known, name))
        throw new TypeError(
          `${call} has no option ${name}. Its options are ${Object.keys(known).join(", ")}`,
        );
  };
}

/** The names of `CallOptions`. */
export const CALL_OPTIONS = { signal: 1, timeoutMs: 1 } as const;

/** The check for a call that has only these options. */
export const checkCall = optionCheck<typeof CALL_OPTIONS>("The call", CALL_OPTIONS);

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

const checkStopNames = optionCheck<StopOptions>("stop", { timeoutMs: 1 });

/** Throws `TypeError` for a wrong option of a stop. */
export function checkStop(options: StopOptions | undefined): void {
  checkStopNames(options);
  checkMs("timeoutMs", options?.timeoutMs);
}
