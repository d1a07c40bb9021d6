// The form that writes one message to a topic.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Call } from "../../../../../client/mod.ts";
import { refreshAll } from "../../loading.ts";
import { named } from "../../names.ts";
import { ask, type Fields, path, queryOf } from "../../node.ts";
import { FormButton, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { isCompacting } from "./retention.ts";

/** The call that writes a message. */
export function produceCall(
  topic: string,
  { value = "", form, key, partition, headers }: Values,
): Call {
  const query = queryOf({
    key,
    partition,
    headers: headers?.trim(),
    tombstone: form === "null" ? 1 : undefined,
  });
  const body = form === "null" ? "" : form === "base64" ? Uint8Array.fromBase64(value) : value;
  return { path: path`/broker/topics/${topic}/produce` + query, body };
}

/** A write would create a topic that was deleted while the form was open. */
async function sendIfPresent(topic: string, call: Call): Promise<Fields> {
  await ask({ path: path`/broker/topics/${topic}?consistency=linearizable` });
  return ask(call);
}

/** A button that opens the form. */
export function WriteMessage({ topic }: { readonly topic: Fields }): VNode {
  const [stored, setStored] = useState<Fields>();
  // A follower may learn of the message only after the reply, so the page is loaded again once the topic shows it.
  const isApplied = topic.partition_details[stored?.partition]?.next_offset > stored?.offset;
  useEffect(() => {
    if (isApplied) refreshAll();
  }, [isApplied, stored]);
  const done = (reply: Fields): string => {
    setStored(reply);
    return `Stored at offset ${reply.offset} of partition ${reply.partition}`;
  };
  return (
    <FormButton
      opener="Write message"
      label="Write"
      needs="produce"
      isPrimary
      call={(values) => produceCall(topic.topic, values)}
      send={(call) => sendIfPresent(topic.topic, call)}
      warning={({ form, key }) =>
        form === "null" && isCompacting(topic.settings?.["cleanup.policy"])
          ? `Compaction deletes all records of ${named(topic.topic)} with the key ${named(key)}.`
          : undefined
      }
      done={done}
    >
      <Field label="Value" name="value" type="area" placeholder='{"item":"widget"}' />
      <Field
        label="Key"
        name="key"
        placeholder="none"
        hint="Messages with one key keep their order."
      />
      <Field label="Partition" name="partition" type="number" placeholder="by the key" />
      <Field label="Headers" name="headers" placeholder='{"source":"console"}' />
      <Field
        label="Written as"
        name="form"
        value="text"
        options={{ text: "text", base64: "base64", null: "null (a tombstone)" }}
      />
    </FormButton>
  );
}
