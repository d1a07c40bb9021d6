// The schedules and timers of all topics.

import type { VNode } from "preact";
import type { Address } from "../../address.ts";
import { Page } from "../../parts/layout.tsx";
import { NewSchedule } from "./create.tsx";
import { Schedules } from "./list.tsx";

/** The view. */
export const SchedulesView = ({ query }: Address): VNode => (
  <Page title="Schedules" note="Records that are written at set times." actions={<NewSchedule />}>
    <Schedules query={query} />
  </Page>
);
