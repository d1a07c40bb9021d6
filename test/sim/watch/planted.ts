// Bugs in the reports of a backup, which the simulator must find.

import { Backoff } from "../../../src/bucket/backoff.ts";
import { Audit } from "../../../src/bucket/backup/audit.ts";
import { Progress } from "../../../src/bucket/backup/progress.ts";
import { Shipper } from "../../../src/bucket/backup/shipper.ts";
import { replace } from "../cluster/replace.ts";

const { lose } = Shipper.prototype;
const { failed } = Backoff.prototype;

/** Each plants its bug, and returns the function that removes it. */
export const PLANTS = {
  lag_reset_by_gap: () =>
    replace(Shipper.prototype, {
      lose(lost) {
        lose.call(this, lost, undefined);
      },
    }),
  chain_unchecked: () => replace(Audit.prototype, { checkChain: () => new Promise(() => {}) }),
  packs_unchecked: () => replace(Audit.prototype, { checkPacks: () => Promise.resolve() }),
  followers_untold: () => replace(Progress.prototype, { lead: () => undefined }),
  refusals_unreported: () =>
    replace(Backoff.prototype, {
      failed() {
        failed.call(this);
      },
    }),
};

export type WatchBug = keyof typeof PLANTS;
export const WATCH_BUGS = Object.keys(PLANTS) as WatchBug[];
