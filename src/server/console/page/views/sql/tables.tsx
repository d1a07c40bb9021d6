// The topics beside the SQL editor, with the fields that their newest records have.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { written } from "../../../../../base/lib/text/sql-name.ts";
import { useReply } from "../../loading.ts";
import { type Fields, queryOf, withJson } from "../../node.ts";
import { Search } from "../../parts/field.tsx";
import { Card, Empty, Shown } from "../../parts/layout.tsx";
import { DECODE } from "./run.ts";

const TOPICS_MAX = 100;
const SAMPLE_RECORDS = 200;
const FIELDS_MAX = 60;
const COLUMNS = {
  time_ms: "number",
  partition: "number",
  offset: "number",
  key: "text",
  value: "text",
  headers: "json",
};

/** A topic's name as a statement must have it. */
export const tableOf = (topic: string): string => `"${topic}"`;

/** The SQL for a field's path, whose steps have quotes only if they contain a dot or a quote. */
const fieldOf = (path: string): string =>
  path.replace(/"(?:[^"]|"")*"|[^.]+/g, (step) => (step.startsWith('"') ? step : written(step)));

const fieldsCall = (topic: string, isDecoded: boolean) =>
  withJson("/broker/sql", {
    sql: `select * from ${tableOf(topic)} where false`,
    records_max: SAMPLE_RECORDS,
    ...(isDecoded && DECODE),
  });

interface Props {
  /** Puts a text into the editor. */
  readonly insert: (text: string) => void;
  readonly isDecoded: boolean;
}

function FieldList({ topic, insert, isDecoded }: Props & { readonly topic: string }): VNode {
  const sample = useReply(fieldsCall(topic, isDecoded), Infinity);
  const item = (name: string, type: string, text: string): VNode => (
    <button key={text} type="button" title={`Insert ${text}`} onClick={() => insert(text)}>
      <code>{name}</code>
      <small>{type}</small>
    </button>
  );
  const fields: Readonly<Record<string, string>> = sample.data?.stats.tables[topic]?.columns ?? {};
  return (
    <div class="sql-fields">
      {item(topic, "table", tableOf(topic))}
      {Object.entries(COLUMNS).map(([name, type]) =>
        item(name, type, `field_${name}` in fields ? `_${name}` : written(name)),
      )}
      <Shown of={sample}>
        {() =>
          Object.entries(fields)
            .slice(0, FIELDS_MAX)
            .map(([path, type]) => item(path, type, fieldOf(path)))
        }
      </Shown>
    </div>
  );
}

/** The list of topics. */
export function Tables(props: Props): VNode {
  const [prefix, setPrefix] = useState("");
  const [opened, open] = useState<string>();
  const list = useReply(
    `/broker/topics${queryOf({ prefix, brief: 1, limit: TOPICS_MAX })}`,
    30_000,
  );
  return (
    <Card title="Topics">
      <Search label="Topics that begin with" value={prefix} onSearch={setPrefix} />
      <Shown of={list}>
        {({ topics, truncated }) => (
          <div class="sql-list">
            {topics.length === 0 && <Empty title="No topics" />}
            {topics.map(({ topic: name }: Fields) => (
              <div key={name}>
                <button
                  type="button"
                  aria-expanded={name === opened}
                  onClick={() => open(name === opened ? undefined : name)}
                >
                  <span>{name}</span>
                </button>
                {name === opened && <FieldList topic={name} {...props} />}
              </div>
            ))}
            {truncated && <small>Search to see the other topics.</small>}
          </div>
        )}
      </Shown>
    </Card>
  );
}
