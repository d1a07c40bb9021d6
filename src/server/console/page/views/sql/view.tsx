// The SQL view: an editor beside the topics, earlier statements, and the result. The address has the statement that was run.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Address, go, href } from "../../address.ts";
import { useLoaded, useReply } from "../../loading.ts";
import { wordsOf } from "../../node.ts";
import { CopyCurl } from "../../parts/curl.tsx";
import { Card, Empty, Page } from "../../parts/layout.tsx";
import { store, stored } from "../../stored.ts";
import { ResultCard } from "./result.tsx";
import { run, sqlCall } from "./run.ts";
import "./sql.css";
import { Tables, tableOf } from "./tables.tsx";

const HISTORY_MAX = 20;
const KEPT_CHARS_MAX = 20_000;

function history(): readonly string[] {
  try {
    return JSON.parse(stored("statements") ?? "[]");
  } catch {
    return [];
  }
}

function remember(sql: string): void {
  const all = [sql, ...history().filter((other) => other !== sql)].slice(0, HISTORY_MAX);
  if (sql.length <= KEPT_CHARS_MAX) store("statements", JSON.stringify(all));
}

const examplesFor = (table: string): Readonly<Record<string, string>> => ({
  "Newest records": `select _partition, _offset, to_time(_time_ms) as time, _key, _value\nfrom ${table} order by _time_ms desc limit 20`,
  "Records per minute": `select date_trunc('minute', _time_ms) as minute, count(*) as records\nfrom ${table} group by 1 order by 1`,
  "Busiest keys": `select _key, count(*) as records from ${table} group by 1 order by 2 desc limit 20`,
});

/** The parameter of the address that makes statements decode by the schema registry. */
type Decode = { readonly decode: string | undefined };

function Examples({ decode }: Decode): VNode {
  const topic: string | undefined = useReply("/broker/topics?limit=1", 30_000).data?.topics[0]
    ?.topic;
  const write = { path: "/broker/topics/orders/produce", body: '{"item":"lamp"}' };
  return (
    <Card>
      {topic === undefined ? (
        <Empty title="Every topic is a table" call={write} />
      ) : (
        <div class="empty">
          <strong>Try a statement on {topic}</strong>
          <p class="sql-examples">
            {Object.entries(examplesFor(tableOf(topic))).map(([label, q]) => (
              <a key={label} class="button" href={href(["sql"], { q, decode })}>
                {label}
              </a>
            ))}
          </p>
          <p class="quiet">A result with a time and a number is drawn as a chart.</p>
        </div>
      )}
    </Card>
  );
}

const History = ({
  statements,
  decode,
}: Decode & { readonly statements: readonly string[] }): VNode => (
  <Card title="History">
    <div class="sql-list">
      {statements.map((q) => (
        <a key={q} href={href(["sql"], { q, decode })} title={q}>
          <code>{q}</code>
        </a>
      ))}
    </div>
  </Card>
);

/** The SQL view. */
export function SqlView({ query: { q, decode } }: Address): VNode {
  const isDecoded = decode === "registry";
  const statement = { sql: q ?? "", isDecoded };
  const editor = useRef<HTMLTextAreaElement>(null);
  const [runs, setRuns] = useState(0);
  const load = async (signal: AbortSignal) => {
    const result = await run(statement, signal);
    // The user may have signed out meanwhile.
    if (!signal.aborted) remember(q ?? "");
    return result;
  };
  const { data, error } = useLoaded(q && `${runs} ${isDecoded} ${q}`, load, Infinity);
  useEffect(() => {
    if (editor.current !== null) editor.current.value = q ?? "";
  }, [q]);
  const text = (): string => editor.current?.value ?? "";
  const submit = (event: Event): void => {
    event.preventDefault();
    if (text() === q) setRuns(runs + 1);
    else go(["sql"], { q: text(), decode });
  };
  const insert = (words: string): void => {
    const area = editor.current;
    area?.setRangeText(words, area.selectionStart, area.selectionEnd, "end");
    area?.focus();
  };
  const statements = history();
  return (
    <Page title="SQL" note="One select over any topics, in DuckDB's dialect.">
      <div class="sql">
        <div>
          <Card>
            <form onSubmit={submit}>
              <textarea
                ref={editor}
                rows={6}
                aria-label="Statement"
                placeholder="select item, count(*) from orders group by 1"
                spellcheck={false}
                required
                onKeyDown={(event) =>
                  event.key === "Enter" && (event.ctrlKey || event.metaKey) && submit(event)
                }
              />
              <footer>
                <CopyCurl call={() => sqlCall({ sql: text(), isDecoded })} />
                <label
                  class="sql-decode"
                  title="Decode Avro, Protobuf and JSON by your schema registry"
                >
                  <input
                    type="checkbox"
                    checked={isDecoded}
                    onChange={() => go(["sql"], { q, decode: isDecoded ? undefined : "registry" })}
                  />
                  Decode by registry
                </label>
                <button type="submit" class="primary">
                  Run <kbd>Ctrl+Enter</kbd>
                </button>
              </footer>
            </form>
          </Card>
          {error !== undefined && (
            <p class="notice" role="alert">
              {wordsOf(error)}
            </p>
          )}
          {data && <ResultCard key={q} statement={statement} result={data} />}
          {!q ? (
            <Examples decode={decode} />
          ) : (
            !data && error === undefined && <p class="loading">Running…</p>
          )}
        </div>
        <div>
          <Tables insert={insert} isDecoded={isDecoded} />
          {statements.length > 0 && <History statements={statements} decode={decode} />}
        </div>
      </div>
    </Page>
  );
}
