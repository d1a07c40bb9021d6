// What the console and `ayder task` show of tasks, and do to them. It is no part of the published package.

export { GROUP, PRIORITIES, type Priority } from "../tasks/record.ts";
export {
  cancelTask,
  planEmptying,
  type Retried,
  retriedText,
  retryCauses,
  retryTasks,
  sendText,
} from "./actions.ts";
export { type Cause, type Causes, searchCauses } from "./causes.ts";
export { readTask, type TaskDetail } from "./detail.ts";
export { type ListedTask, refIn, refText, type TaskRef } from "./listed.ts";
export {
  type Found,
  type Progress,
  searchPath,
  searchTasks,
  TABS,
  type Tab,
  type TaskFilter,
} from "./search.ts";
export { isBusy, listSets, readSet, type SetFacts, setOfQueue, setsIn, setsPath } from "./sets.ts";
export { type ListedTimer, searchTimers } from "./timers.ts";
