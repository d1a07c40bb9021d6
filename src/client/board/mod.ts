// What the console and `ayder task` show of tasks, and do to them. Applications get the same through `Tasks`.

export { GROUP, PRIORITIES, type Priority } from "../tasks/record.ts";
export { cancelTask } from "./cancel.ts";
export { type Cause, type Causes, searchCauses } from "./causes.ts";
export {
  discardDead,
  discardedText,
  type Retried,
  retriedText,
  retryCauses,
  retryTask,
} from "./dead.ts";
export { readTask, type TaskDetail } from "./detail.ts";
export { planEmptying } from "./empty.ts";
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
export { sendText } from "./send.ts";
export {
  isBusy,
  listSets,
  readSet,
  type SetSummary,
  setOfQueue,
  setsIn,
  setsPath,
} from "./sets.ts";
export { type ListedTimer, searchTimers } from "./timers.ts";
