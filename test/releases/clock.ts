// Preloaded into a node, moves its wall clock by `CLOCK_SHIFT_MS`. Leases, timers and idempotency keys of a fixture would
// otherwise expire as it ages.

const { CLOCK_SHIFT_MS } = process.env;
const { now } = Date;
Date.now = () => now() + Number(CLOCK_SHIFT_MS);
