// Lets the caller of periodic work decide when its parts run.

/** Runs a short part of periodic work: at once, or soon and in the order of the calls. */
export type Later = (work: () => void) => void;

/** Runs each part at once. */
export const atOnce: Later = (work) => work();
