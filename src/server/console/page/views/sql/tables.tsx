// The topics beside the SQL editor, with the fields that their newest records have.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { written } from "../../../../../base/lib/sql-name.ts";
import { useReply } from "../../loading.ts";
import { type Fields, queryOf, withJson } from "../../node.ts";
import { Search } from "../../parts/field.tsx";
import { Card, Empty, Shown } from "../../parts/layout.tsx";
import { DECODE } from "./run.ts";

const TOPICS_MAX = 100;
const SAMPLE_RECORDS = 200;
const COLUMNS = {
  time_ms: "integer",
  partition: "integer",
  offset: "integer",
  key: "text",
  value: "text",
  headers: "JSON",
};

/** A topic's name as a statement must have it. */
export const tableOf = (topic: string): string => `"${topic}"`;

/** The SQL for a place such as `$.actor."first name"`. A built-in column hides a field of its name. */
function fieldOf(place: string): string {
  const name = place
    .slice(2)
    .replace(/"((?:[^"\\]|\\.)*)"/g, (_, key) => key.replace(/\\(.)/g, "$1"));
  return Object.hasOwn(COLUMNS, name.toLowerCase()) ? `value->>'${name}'` : written(name);
}

const fieldsCall = (topic: string, isDecoded: boolean) =>
  withJson("/broker/sql", {
    sql: `select f.fullkey, max(f.type) from ${tableOf(topic)} t, json_tree(iif(json_valid(t.value), t.value, '0')) f
      where f.type not in ('object', 'null') and f.fullkey != '$' and instr(f.fullkey, '[') = 0 group by 1 order by min(f.id) limit 60`,
    records_max: SAMPLE_RECORDS,
    ...(isDecoded && DECODE),
  });

const TYPES: Readonly<Record<string, string>> = { true: "boolean", false: "boolean" };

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
      <small>{TYPES[type] ?? type}</small>
    </button>
  );
  return (
    <div class="sql-fields">
      {item(topic, "table", tableOf(topic))}
      {Object.entries(COLUMNS).map(([name, type]) =>
        item(name, type, name === "offset" ? '"offset"' : name),
      )}
      <Shown of={sample}>
        {({ rows }) =>
          rows.map(([place, type]: readonly [string, string]) =>
            item(place.slice(1), type, fieldOf(place)),
          )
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
