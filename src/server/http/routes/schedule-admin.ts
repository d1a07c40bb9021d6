// The HTTP routes that pause and resume a schedule or a timer.

import type { Route, RouteDoc } from "../route.ts";
import { ResumeScheduleQuery, SetScheduleReply } from "../schemas/schedules.ts";
import type { HttpServices } from "../services.ts";
import { writeRoute } from "../write-route.ts";
import { ONE, ScheduleWriter } from "./schedules.ts";

const PAUSE: RouteDoc = {
  ...ONE,
  method: "POST",
  path: `${ONE.path}/pause`,
  id: "pauseSchedule",
  summary: "Pause a schedule or a timer",
  description:
    "It does not fire until it is resumed, also if it is set again, unless a timer becomes a recurring schedule. A short-lived token can pause only a timer that such a token has set, and only until another token sets it.",
  reply: SetScheduleReply,
};

const RESUME: RouteDoc = {
  ...PAUSE,
  path: `${ONE.path}/resume`,
  id: "resumeSchedule",
  summary: "Resume a schedule or a timer",
  description:
    "Of the due times in the pause, the last or all fire now, as `missed` says, or none with `skip_missed`. A short-lived token can resume only a timer that it could pause.",
  query: ResumeScheduleQuery,
};

/** Creates the two routes. */
export const scheduleAdminRoutes = (services: HttpServices): readonly Route[] => [
  writeRoute(services, PAUSE, new ScheduleWriter(services, "pause")),
  writeRoute(services, RESUME, new ScheduleWriter(services, "resume")),
];
