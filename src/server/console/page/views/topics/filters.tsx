// The form that narrows the messages of a topic.

import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { type Address, href } from "../../address.ts";
import { moment } from "../../format.ts";
import { refreshAll } from "../../loading.ts";
import type { Fields, Query } from "../../node.ts";
import { type Values, valuesOf } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";

/** The parameters of an address that choose messages. The others choose a page of them. */
export const filterOf = ({ partition, key, text, context }: Address["query"]): Query => ({
  partition,
  key,
  text,
  context,
});

/** A time of an address as a control shows it. The address has it in UTC, so that it means the same for everybody. */
const localOf = (time = ""): string =>
  Number.isNaN(Date.parse(time)) ? "" : moment(Date.parse(time)).replace(" ", "T");

/** The partition and offset of a link only lead to its message, so a search drops those that the user has not changed. */
function withoutLink(values: Values, link: Address["query"]): Values {
  const isSearch = Boolean(values["text"] || values["key"]);
  if (!isSearch || !link["offset"] || values["offset"] !== link["offset"]) return values;
  const partition = values["partition"] === link["partition"] ? "" : values["partition"];
  return { ...values, partition, offset: "" };
}

function queryFor({ time, offset, ...filter }: Values, before: Address["query"]): Query {
  // Of a time and an offset, the one that was just changed counts.
  const isByTime = time && (!offset || offset === before["offset"]);
  // The control has no milliseconds, so the page begins at the end of the chosen second.
  const start = isByTime
    ? { time: new Date(Date.parse(time) + 999).toISOString() }
    : { offset, live: offset ? undefined : before["live"] };
  return { ...filter, ...start };
}

/** The form. */
export function Filters({
  topic: { topic: name, partitions },
  query,
  hasContext,
}: {
  readonly topic: Fields;
  readonly query: Address["query"];
  readonly hasContext: boolean;
}): VNode {
  const numbers = Array.from({ length: partitions }, (_, at) => [`p${at}`, `${at}`]);
  // Controls keep what the user has typed, and the focus. They begin anew only when something else changes the address.
  const address = JSON.stringify([filterOf(query), query["offset"], query["time"]]);
  const form = useRef({ address, version: 0, sent: "", isTyped: false }).current;
  if (address !== form.address) {
    const isTyped = form.sent === location.hash;
    Object.assign(form, { address, version: form.version + (isTyped ? 0 : 1), sent: "", isTyped });
  }
  const submit = (event: Event): void => {
    event.preventDefault();
    const { partition, text, key, ...rest } = valuesOf(event.currentTarget as HTMLFormElement);
    const typed: Values = {
      partition: partition?.slice(1),
      text: text?.trim(),
      key: key?.trim(),
      ...rest,
    };
    const values = form.isTyped ? typed : withoutLink(typed, query);
    const next = href(["topics", name], queryFor(values, query));
    const keepsControls = values === typed && !(values["time"] && values["offset"]);
    if (next === location.hash) refreshAll();
    else form.sent = keepsControls ? next : "";
    location.hash = next;
  };
  const field = (id: string) => ({ name: id, value: query[id] });
  return (
    <form key={form.version} class="filters" aria-label="Find messages" onSubmit={submit}>
      <Field {...field("text")} label="Contains" placeholder="any text" />
      <Field {...field("key")} label="Key" placeholder="any" />
      <Field
        {...field("partition")}
        label="Partition"
        value={`p${query["partition"] ?? ""}`}
        options={Object.fromEntries([["p", "all"], ...numbers])}
      />
      <Field {...field("offset")} label="Up to offset" type="number" placeholder="newest" />
      <Field
        {...field("time")}
        label="Up to time"
        type="datetime-local"
        value={localOf(query["time"])}
      />
      {hasContext && (
        <Field {...field("context")} label="Schema context" placeholder="by subject" />
      )}
      <button type="submit">Find</button>
    </form>
  );
}
