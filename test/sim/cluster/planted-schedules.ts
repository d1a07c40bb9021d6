// Planted bugs in schedules.

import { Firings } from "../../../src/engine/broker/schedules/firings.ts";
import { entryBytesOf, Schedules } from "../../../src/engine/broker/schedules/schedules.ts";
import { Batcher } from "../../../src/engine/replica/mod.ts";
import { ScheduleTable } from "../../../src/engine/topics/schedules.ts";
import { replace, type Stall } from "./replace.ts";

const { open } = Batcher.prototype;
const { tick } = Firings.prototype;
const { add } = Schedules.prototype;

/** The bugs by name. */
export const SCHEDULE_BUGS = {
  /** The progress of a firing is in the entry after that of its record. */
  schedule_progress_apart: {
    plant: () => {
      let isFiring = false;
      let batcher: Batcher;
      return [
        replace(Batcher.prototype, {
          open(bytes) {
            batcher = this;
            open.call(this, bytes);
          },
        }),
        replace(Firings.prototype, {
          tick() {
            isFiring = true;
            tick.call(this);
            isFiring = false;
          },
        }),
        replace(Schedules.prototype, {
          add(write) {
            if (isFiring && write.after !== undefined) {
              batcher.close();
              batcher.seal();
              batcher.open(entryBytesOf(write));
            }
            add.call(this, write);
          },
        }),
      ];
    },
  },
  /** A schedule fires although an unapplied entry fires, replaces or cancels it. */
  schedule_pending_ignored: {
    plant: () => [replace(Schedules.prototype, { isChanging: () => false })],
  },
  /** Schedules outlive their topic. */
  schedule_survives_topic: {
    plant: () => [replace(ScheduleTable.prototype, { forgetTopic: () => undefined })],
  },
} satisfies Record<string, Stall>;
