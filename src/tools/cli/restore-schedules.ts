// Restores the schedules and timers of a topic. All are set paused, so that none writes to the topic before the restore is whole.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { isShortKey } from "../../base/model/fired-timers.ts";
import { NO_KEY } from "../../base/model/keyed-commands.ts";
import { EVENT_TIME_MS_MAX } from "../../base/model/record.ts";
import { decodeRow, type ScheduleRow } from "../../base/model/schedule.ts";
import { shownDefinition, shownRecord } from "../../base/model/shown-schedule.ts";
import type { TopicsState } from "../../engine/topics/mod.ts";
import { inParallel, type RestoreTarget } from "./restore-target.ts";
import { refusalOf } from "./sender.ts";

/** The period of a schedule that is about to be paused: almost a year, and none that a user would choose. */
const PLACEHOLDER_MS = 31_535_999_993;

/** The restore of all schedules of one topic. */
export class SchedulesRestore {
  /** The number of schedules that the topic has got. */
  count = 0;
  readonly #state: TopicsState;
  readonly #topicId: number;
  readonly #target: RestoreTarget;
  /** The paths of those that were not paused in the backup. */
  readonly #running: string[] = [];

  /** @param topicId The topic in `state`, which is that of the backup. */
  constructor(state: TopicsState, topicId: number, target: RestoreTarget) {
    this.#state = state;
    this.#topicId = topicId;
    this.#target = target;
  }

  /** Sets all that have not fired or ended. One that the topic already has keeps its definition. */
  set(): Promise<void> {
    const stored = Iterator.from(this.#state.schedules.from(this.#topicId, NO_KEY));
    const live = stored.filter(({ name, row }) => !isShortKey(name) && decodeRow(row).record);
    return inParallel(live, ({ name, row }) =>
      this.#target.attempt(`the schedule ${decodeText(name)}`, () =>
        this.#setOne(decodeText(name), decodeRow(row)),
      ),
    );
  }

  resume(): Promise<void> {
    return inParallel(this.#running.values(), (path) => this.#target.ask(`${path}/resume`, {}));
  }

  async #setOne(name: string, row: ScheduleRow): Promise<void> {
    const { ask, put, topic, leftOut } = this.#target;
    const path = `/broker/topics/${topic}/schedules/${encodeURIComponent(name)}`;
    const record = row.record && shownRecord(row.record);
    const isTimer = row.timing.kind === "at";
    // No request sets a paused schedule, but a change keeps a pause. So it begins with a due time that is far away.
    const timing = isTimer ? { at_ms: EVENT_TIME_MS_MAX } : { every_ms: PLACEHOLDER_MS };
    const isOurs = await put(path, { ...timing, ...record, if_absent: true }).then(
      () => true,
      (error: unknown) =>
        refusalOf(error)["error"] === "cas_mismatch" ? false : Promise.reject(error),
    );
    if (isOurs) {
      await ask(`${path}/pause`, {});
      await put(path, { ...shownDefinition({ ...row, isPaused: undefined }), ...record });
    }
    this.count += 1;
    if (row.isPaused !== true) this.#running.push(path);
    if (!isTimer && row.missed === "all" && row.dueMs <= Date.now())
      leftOut.push(
        `the due times of the schedule ${name} from ${new Date(row.dueMs).toISOString()} until now`,
      );
  }
}
