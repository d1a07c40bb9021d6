// Bugs in the reports of a backup, which the simulator must find.

import { Backoff } from "../../../src/engine/bucket/backoff.ts";
import { Audit } from "../../../src/engine/bucket/backup/audit.ts";
import { Progress } from "../../../src/engine/bucket/backup/progress.ts";
import { Shipper } from "../../../src/engine/bucket/backup/shipper.ts";
import { replace } from "../cluster/replace.ts";
import type { Findable } from "../search.ts";

const { lose } = Shipper.prototype;
const { failed } = Backoff.prototype;

/** `plant` returns the function that removes the bug. */
export const PLANTS = {
  lag_reset_by_gap: {
    violation: /but the lag of \d+ ms promises/,
    hint: 4,
    plant: () =>
      replace(Shipper.prototype, {
        lose(lost) {
          lose.call(this, lost, undefined);
        },
      }),
  },
  chain_unchecked: {
    violation: /but the lag of \d+ ms promises \d+: \[/,
    hint: 21,
    plant: () => replace(Audit.prototype, { checkChain: () => new Promise(() => {}) }),
  },
  packs_unchecked: {
    violation: /No problem packs_/,
    hint: 1,
    plant: () => replace(Audit.prototype, { checkPacks: () => Promise.resolve() }),
  },
  followers_untold: {
    violation: /n\d has a gap/,
    hint: 1,
    plant: () => replace(Progress.prototype, { lead: () => undefined }),
  },
  refusals_unreported: {
    violation: /No problem names/,
    hint: 4,
    plant: () =>
      replace(Backoff.prototype, {
        failed() {
          failed.call(this);
        },
      }),
  },
} satisfies Record<string, Findable & { plant(): () => void }>;

export type WatchBug = keyof typeof PLANTS;
export const WATCH_BUGS = Object.keys(PLANTS) as WatchBug[];
