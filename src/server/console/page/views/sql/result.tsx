// The result of a statement: a chart if it is one over time, and its rows.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { UTC } from "../../clocks.ts";
import { counted, duration } from "../../format.ts";
import { wordsOf } from "../../node.ts";
import { Chart } from "../../parts/chart.tsx";
import { CopyCurl } from "../../parts/curl.tsx";
import { Card, Empty } from "../../parts/layout.tsx";
import { Pager, Table } from "../../parts/table.tsx";
import { columnsOf } from "./columns.tsx";
import { download, type Result, type Statement, sqlCall } from "./run.ts";
import { chartOf } from "./series.ts";

const SHOWN_CELLS_MAX = 5000;
const SHOWN_ROWS_MAX = 500;
/** The numbers of the axis. Those of a result can be far below 1. */
const AXIS = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 4 });

const savedWith = ({ length }: readonly string[]): string =>
  `Saved from a new run${length === 0 ? "" : ` with ${counted(length, "warning")}`}, whose rows may differ`;

function Download({ statement }: { readonly statement: Statement }): VNode {
  const [said, say] = useState("A download runs the statement again");
  const click = (): void => {
    say("Running…");
    download(statement).then(
      (notes) => say(savedWith(notes)),
      (error: unknown) => say(wordsOf(error)),
    );
  };
  return (
    <span class="action">
      <output class="quiet">{said}&nbsp;</output>
      <button type="button" onClick={click}>
        Download CSV
      </button>
      <CopyCurl call={sqlCall(statement, "text/csv")} isTerse />
    </span>
  );
}

/** Shows a result. */
export function ResultCard({
  statement,
  result,
}: {
  readonly statement: Statement;
  readonly result: Result;
}): VNode {
  const { columns, rows, stats, notes } = result;
  const isWhole = stats !== undefined;
  const found = useMemo(() => chartOf(result, isWhole), [result]);
  const series = found && "lines" in found ? found : undefined;
  const shownColumns = useMemo(() => columnsOf(result, isWhole, series?.timeAt), [result]);
  const first = rows.slice(
    0,
    Math.min(SHOWN_ROWS_MAX, Math.ceil(SHOWN_CELLS_MAX / columns.length)),
  );
  const title =
    stats === undefined
      ? `The first ${counted(rows.length, "row")}`
      : `${counted(rows.length, "row")} from ${counted(stats.records, "record")} in ${duration(stats.load_ms + stats.run_ms)}`;
  return (
    <Card title={title} actions={<Download statement={statement} />} isFlush>
      {notes.map((note) => (
        <p key={note} class="notice warn">
          {note}
        </p>
      ))}
      {found && "reason" in found && <p class="body quiet">No chart: {found.reason}</p>}
      {series && (
        <div class="body">
          <Chart
            label="The result over time"
            {...series}
            format={AXIS.format}
            clock={UTC}
            isDiscrete
            height={220}
          />
        </div>
      )}
      {rows.length === 0 ? (
        <Empty title="No rows" />
      ) : (
        <div class="sql-rows">
          <Table label="Result" rows={first} keyOf={(_, i) => i} columns={shownColumns} />
        </div>
      )}
      {first.length < rows.length && (
        <Pager
          note={`The table shows ${counted(first.length, "row")}. The CSV file has all.`}
          links={[]}
        />
      )}
    </Card>
  );
}
