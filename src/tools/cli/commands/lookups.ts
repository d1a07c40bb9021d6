// What several client commands ask a node besides their own request.

import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { NodeUnavailable } from "../node-client.ts";
import { type NodeRequest, queryOf, type Session, sendForJson } from "./plan.ts";

/** A consumer group or a work queue, as the HTTP API lists it. */
type Group = Wire.AllGroups["groups"][number];

/** The path of a consumer group or a work queue. */
export const groupPath = (topic: string, group: string): string =>
  `/broker/groups/${encodeURIComponent(topic)}/${encodeURIComponent(group)}`;

/** The request for a page of the groups of one topic, or of all. */
export const groupsRequest = (act: string, topic?: string, after?: string): NodeRequest => ({
  act,
  path: `/broker/groups${queryOf({ topic, after })}`,
});

/** Reads all pages of the groups of one topic, or of all. */
export async function allGroups(session: Session, act: string, topic?: string): Promise<Group[]> {
  const found: Group[] = [];
  for (let after: string | undefined; ; ) {
    const page = await sendForJson<Wire.AllGroups>(session, groupsRequest(act, topic, after));
    found.push(...page.groups);
    if (page.next_after === null) return found;
    after = page.next_after;
  }
}

/** Says so if a topic does not exist, for the requests that treat it as an empty one. A failed look-up says nothing. */
export async function noteMissingTopic(
  session: Session,
  topic: string,
  sequel = "",
): Promise<void> {
  const path = `/broker/topics/${encodeURIComponent(topic)}`;
  try {
    await sendForJson(session, { act: `show the topic ${topic}`, path });
  } catch (error) {
    if (!(error instanceof NodeUnavailable)) throw error;
    if (error.refusal["error"] === "topic_not_found")
      session.output.complain(`The topic ${topic} does not exist${sequel}`);
  }
}
