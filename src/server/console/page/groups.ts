// Loads the groups and queues that exist. Every view asks in this way, so that all of them show the same ones.

import type { Call } from "../../../client/mod.ts";
import type { GroupLag } from "../../http/schemas/reply-types.ts";
import { askAll, type Query, queryOf } from "./node.ts";

/** Without `members`, the node leaves out the groups that have never committed. */
const wholeQuery = (query: Query): Query => ({ members: 1, ...query });

/** The call for a page of groups and queues. */
export const groupsCall = (query: Query): Call => ({
  path: `/broker/groups${queryOf(wholeQuery(query))}`,
});

/** All groups without the queues. @param topic Default: all topics. */
export const allGroups = (topic?: string, signal?: AbortSignal): Promise<GroupLag[]> =>
  askAll("/broker/groups", "groups", wholeQuery({ queues: 0, topic }), signal);
