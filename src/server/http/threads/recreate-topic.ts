// Creates a topic on demand for a produce request of an HTTP thread. Such a request names its topic by a cached id, and the
// topic may have been deleted since.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { ProduceRequest } from "../../../base/model/produce.ts";
import { newTopicDefaults, writableTopic } from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";

/**
 * Creates the topic again, after a deletion that is under way, and returns a copy of the request for the new topic.
 * @param request May be overwritten as soon as the call returns.
 */
export async function forNewTopic(
  services: HttpServices,
  name: string,
  request: ProduceRequest,
): Promise<Result<ProduceRequest, Refusal>> {
  const copy = {
    ...request,
    key: request.key?.slice(),
    idempotencyKey: request.idempotencyKey?.slice(),
    headers: request.headers?.slice(),
    body: request.body.slice(),
    ranges: request.ranges?.slice(),
  };
  for (;;) {
    const gate = services.writeGate();
    if (gate !== undefined) return fail(gate);
    const { broker } = services;
    const created = await broker.createTopic({ name, defaults: newTopicDefaults(services) });
    if (!created.ok) return created;
    const topic = writableTopic(broker, name);
    if (topic !== undefined) return succeed({ ...copy, topicId: topic.id });
  }
}
