// Finds the topic of the schema registry for a query process.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { SchemasSource } from "../../../query/runner/mod.ts";
import {
  findReadable,
  type Grant,
  type PinnedTopic,
  partitionsOf,
  readGate,
} from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";

/** The registry's topic, if the client may read it. */
export function findSchemas(services: HttpServices, grant: Grant): Result<PinnedTopic, Refusal> {
  // During a re-sync, the topic would seem to be missing.
  const gate = readGate(services, true);
  if (gate !== undefined) return fail(gate);
  const name = services.config.schemasTopic;
  const found = findReadable(services, grant, name, 0);
  if (!found.ok) return found;
  if (found.value !== undefined) return succeed(found.value);
  const message = `There is no topic ${name}: set RF_SCHEMAS_TOPIC to the topic of your schema registry`;
  return fail(refuse("topic_not_found", message));
}

/** What a query process may read of the registry's topic. */
export const schemasSourceOf = (topic: PinnedTopic): SchemasSource => ({
  topicId: topic.id,
  ranges: partitionsOf(topic, undefined).map((partition) => {
    const { startOffset, nextOffset } = topic.partition(partition);
    return { partition, from: startOffset, to: nextOffset };
  }),
});
