// `ayder sql`: runs an SQL statement over topics.

import { type Json, parseExactJson, writeExactJson } from "../../../base/lib/json/json.ts";
import { skippedNotes, type TableSkips } from "../../../base/lib/text/skipped-notes.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { tableOf } from "../terminal.ts";
import { callOf, checkSince, type NodeRequest, type Plan, type Session } from "./plan.ts";

/** The fields that follow the rows in the reply to an SQL statement. */
interface Ending {
  readonly ok: boolean;
  readonly message?: string;
  readonly stats: { readonly tables: Readonly<Record<string, TableSkips>> };
}

const ROW_START = '{"row":';

/** Builds the request of `ayder sql`, and the function that runs the command. */
export function sql({ values, words: [statement = ""] }: Given<"sql">): Plan {
  const { since, consistency } = values;
  const onError = values["skip-undecodable"] ? "skip" : undefined;
  const decode = values.decode
    ? { type: "registry", context: values.context, on_error: onError }
    : undefined;
  checkSince(since);
  const request = {
    act: "run the statement",
    method: "POST",
    path: consistency === undefined ? "/broker/sql" : `/broker/sql?consistency=${consistency}`,
    isRepeatable: true,
    body:
      (since ?? decode) === undefined ? Buffer.from(statement) : { sql: statement, since, decode },
  } as const;
  return {
    request,
    run: async (session) => {
      const print = session.isJson ? printLines : printTable;
      const { stats } = await session.connection.during(request.act, print(session, request));
      for (const note of skippedNotes(stats.tables)) session.output.complain(note);
    },
  };
}

async function printTable(session: Session, request: NodeRequest): Promise<Ending> {
  const text = await session.connection.ayder.cluster.text(callOf(session, request));
  const reply = parseExactJson(text) as unknown as Ending & {
    readonly columns: readonly string[];
    readonly rows: readonly (readonly Json[])[];
  };
  const rows = reply.rows.map((row) =>
    row.map((value) =>
      typeof value === "number" || typeof value === "string"
        ? value
        : value === null
          ? ""
          : writeExactJson(value),
    ),
  );
  for (const line of tableOf(reply.columns, rows, session.output.style)) session.output.print(line);
  return reply;
}

/** Prints each row of an SQL result as soon as it arrives. */
async function printLines(session: Session, request: NodeRequest): Promise<Ending> {
  const call = callOf(session, { ...request, accept: "application/x-ndjson" });
  const { pieces } = await session.connection.ayder.cluster.open(call);
  const decoder = new TextDecoder();
  let text = "";
  for await (const piece of pieces) {
    const lines = (text + decoder.decode(piece, { stream: true })).split("\n");
    text = lines.pop() ?? "";
    for (const line of lines) {
      if (line.startsWith(ROW_START)) {
        session.output.print(line.slice(ROW_START.length, -1));
        continue;
      }
      const ending = JSON.parse(line) as Ending;
      if (ending.ok) return ending;
      throw new NodeUnavailable(`Cannot ${request.act}: ${ending.message}`, false);
    }
  }
  throw new NodeUnavailable(`Cannot ${request.act}: the reply is incomplete`, true);
}
