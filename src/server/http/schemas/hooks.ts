// The schemas of the request that lists the webhooks of a node, and of its reply.

import * as v from "valibot";
import { integer, nameInQuery } from "./parameters.ts";
import { count, warnings, yes } from "./replies.ts";

/** URL parameters of the list of hooks. */
export const HooksQuery = v.object({
  after: nameInQuery("The `next_after` of the previous page."),
  limit: integer(1, 200, "The most hooks in the page; 50 by default."),
});

const described = <Schema extends v.GenericSchema>(schema: Schema, description: string) =>
  v.pipe(schema, v.description<v.InferOutput<Schema>, string>(description));

const refused = { signature: count, age: count, body: count, crowded: count, not_stored: count };

/** Reply with a page of hooks. */
export const HooksReply = v.strictObject({
  ok: yes,
  node_id: described(
    v.nullable(v.string()),
    "The node whose hooks and counts these are; `null` outside a cluster.",
  ),
  hooks: v.array(
    v.strictObject({
      name: v.string(),
      topic: v.string(),
      scheme: v.string(),
      last_event: described(
        v.nullable(v.strictObject({ partition: count, offset: count, timestamp_ms: count })),
        "The hook's newest record in its topic, whichever node has received it.",
      ),
      searched_all: described(
        v.boolean(),
        "`false`: no event was found, but the search has not reached the topic's first record.",
      ),
      searched_to_ms: described(
        v.nullable(count),
        "For such a search, the time since which the topic has no event, if that is known.",
      ),
      counted_since_ms: described(
        count,
        "When this node began to count: at its start, or at the reload that added the hook.",
      ),
      stored: count,
      repeats: count,
      last_accepted_ms: v.nullable(count),
      refused: described(v.strictObject(refused), "The refused requests, by reason."),
      refused_in_a_row: described(count, "The refusals since the last accepted request."),
      last_refusal: v.nullable(v.strictObject({ message: v.string(), time_ms: count })),
    }),
  ),
  next_after: v.nullable(v.string()),
  warnings,
});
