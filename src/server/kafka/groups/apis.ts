// The requests of consumer groups. The broker's coordinator decides them; these files check scopes and translate.

import type { Api } from "../api.ts";
import { CONSUMER_GROUP_DESCRIBE, CONSUMER_GROUP_HEARTBEAT } from "./consumers.ts";
import { DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS } from "./directory.ts";
import { FIND_COORDINATOR, HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from "./membership.ts";
import { OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH } from "./offsets.ts";

/** All requests about groups. */
export const GROUP_APIS: readonly Api[] = [
  FIND_COORDINATOR,
  JOIN_GROUP,
  SYNC_GROUP,
  HEARTBEAT,
  LEAVE_GROUP,
  CONSUMER_GROUP_HEARTBEAT,
  CONSUMER_GROUP_DESCRIBE,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  OFFSET_DELETE,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
  DELETE_GROUPS,
];
