// The search of the docs finds tasks by the words that users have for them.

import { expect, test } from "bun:test";
import { searchPage } from "../../../../src/server/manual/mod.ts";

test.each([
  ["webhook", "how-to#receive-a-webhook"],
  ["cron", "how-to#run-a-job-on-a-schedule-as-cron-does"],
])("a search for %s leads to %s", (word, link) => {
  expect(searchPage(word)).toContain(link);
});
