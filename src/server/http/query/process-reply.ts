// Answers a query, join or SQL request through a child process: sends the process the records that it asks for, and relays its reply.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Query, QueryHost, ReplyForm } from "../../../query/runner/mod.ts";
import { putSlice, SCHEMAS_SOURCE } from "../../../query/runner/mod.ts";
import {
  outcomeOf,
  outsideStep,
  overloaded,
  type PinnedTopic,
  readChunk,
  readGate,
  resultOf,
} from "../../serving/mod.ts";
import { ChunkedReply } from "../reply/chunked-reply.ts";
import type { Call, Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { findSchemas, schemasSourceOf } from "./registry.ts";

const TYPES: Readonly<Record<ReplyForm, string>> = {
  json: "application/json",
  lines: "application/x-ndjson",
  csv: "text/csv; charset=utf-8",
};

/**
 * The format of the query result that a client prefers in its `Accept` header (RFC 9110 §12.5.1). JSON is the default, and
 * the only format that a wildcard selects. Of equal weights, the first of `others` wins.
 */
export function formOf({ headers }: Request, others: readonly ReplyForm[]): ReplyForm {
  const weights = new Map<string | undefined, number>();
  for (const range of (headers.get("accept") ?? "").toLowerCase().split(",")) {
    const weight = /;\s*q=([\d.]+)/.exec(range)?.[1];
    weights.set(mediaTypeOf(range), Number(weight ?? 1));
  }
  const weightOf = (form: ReplyForm): number => weights.get(mediaTypeOf(TYPES[form])) ?? 0;
  const json = weights.get(TYPES.json) ?? weights.get("application/*") ?? weights.get("*/*") ?? 0;
  const best = Math.max(json, ...others.map(weightOf));
  return others.find((form) => best > 0 && weightOf(form) === best) ?? "json";
}

const mediaTypeOf = (text: string): string | undefined => text.split(";", 1)[0]?.trim();

/** A request for a query process, with callbacks that find the topics it reads. */
export interface ProcessRequest
  extends Pick<Query, "request" | "details">,
    Partial<Pick<QueryHost, "tables">> {
  /** Returns the topic of the SQL table or query source with this index. */
  readonly topicOf?: (source: number) => PinnedTopic | undefined;
  /** Set if retention has overtaken the reading of a source at this offset. */
  readonly lossAt?: (source: number, partition: number, offset: number) => Refusal | undefined;
  /** Adds to a refusal of the process what only the node knows. */
  readonly explain?: (refusal: Refusal) => Refusal;
}

/** The options for running one request in a query process. */
export interface ProcessWork {
  readonly form: ReplyForm;
  readonly timeMsMax: number;
  /** Undefined: local, unless the node has lost its cluster. */
  readonly consistency: "local" | "linearizable" | undefined;
  /** Builds the request for the query process. Called once this node is known to be up to date. */
  readonly open: () => Result<ProcessRequest, Refusal> | Promise<Result<ProcessRequest, Refusal>>;
}

/** Runs a request in a query process. The HTTP reply starts only with the first result chunk, so an earlier error gets its own status. */
export function answerByProcess(
  services: HttpServices,
  call: Call,
  work: ProcessWork,
): Promise<Outcome> {
  const release = admit(services, call);
  if (!release.ok) return Promise.resolve(release);
  const scope = call.grant.scope;
  const reply = new ChunkedReply(services, scope, TYPES[work.form], work.form === "lines");
  answer(services, call, work, reply)
    .catch((error: unknown) => reply.reject(error))
    .finally(release.value);
  return reply.outcome;
}

/** Runs a request in a query process, and returns its whole reply. */
export async function runByProcess(
  services: HttpServices,
  call: Call,
  timeMsMax: number,
  request: ProcessRequest,
): Promise<Result<Uint8Array, Refusal>> {
  const release = admit(services, call);
  if (!release.ok) return release;
  const pieces: Uint8Array[] = [];
  const send = (piece: Uint8Array): Promise<boolean> => Promise.resolve(pieces.push(piece) > 0);
  const ending = await outsideStep(() =>
    run(services, call, { ...request, timeMsMax, send }).finally(release.value),
  );
  return ending.ok ? succeed(Buffer.concat([...pieces, ending.value.piece])) : ending;
}

/** Counts a running query, until the result is called. */
function admit({ runningQueries }: HttpServices, call: Call): Result<() => void, Refusal> {
  const { limit } = runningQueries;
  const scope = call.grant.scope;
  if (!limit.fits(scope))
    return fail(overloaded(limit, scope, `More than ${limit.table.max} queries are running`));
  runningQueries.add(scope, 1);
  return succeed(() => runningQueries.add(scope, -1));
}

async function answer(
  services: HttpServices,
  call: Call,
  { timeMsMax, consistency, open }: ProcessWork,
  reply: ChunkedReply,
): Promise<void> {
  if (consistency === "linearizable") {
    const confirmed = await services.broker.readBarrier(timeMsMax);
    if (!confirmed.ok) return reply.fail(confirmed.error);
  }
  const gate =
    readGate(services, consistency === "local") ??
    (consistency ? undefined : services.broker.staleGate());
  if (gate !== undefined) return reply.fail(gate);
  const opened = await resultOf(open);
  if (!opened.ok) return reply.fail(opened.error);
  const send: QueryHost["send"] = (piece, coverage) => reply.send(piece, headersOf(coverage));
  const { explain, ...request } = opened.value;
  const ending = await run(services, call, { ...request, timeMsMax, send });
  if (ending.ok) return reply.end(ending.value.piece, headersOf(ending.value));
  return reply.fail(explain?.(ending.error) ?? ending.error);
}

function run(
  services: HttpServices,
  { request: { signal }, grant }: Call,
  work: ProcessRequest & Pick<Query, "timeMsMax"> & Pick<QueryHost, "send">,
): ReturnType<HttpServices["queries"]["run"]> {
  const { topicOf, lossAt, tables = noTables, send, ...query } = work;
  let schemas: PinnedTopic | undefined;
  const host: QueryHost = {
    // A refusal, unlike an error, keeps the process, and reaches a client that already has a part of the reply.
    tables: (names) => resultOf(() => tables(names)),
    schemas: () => {
      const found = findSchemas(services, grant);
      if (!found.ok) return found;
      schemas = found.value;
      return succeed(schemasSourceOf(schemas));
    },
    records: async (wanted, into) => {
      const topic = wanted.source === SCHEMAS_SOURCE ? schemas : topicOf?.(wanted.source);
      if (topic === undefined) return undefined;
      const read = await outcomeOf(
        readChunk(services, topic, wanted, { into, put: putSlice }).then(() =>
          lossAt?.(wanted.source, wanted.partition, wanted.offset),
        ),
      );
      return read.ok ? read.value : read.error;
    },
    send,
  };
  const scope = services.shares.ownerOf(grant.scope);
  return services.queries.run({ ...query, host, scope, signal });
}

const noTables = () => Promise.resolve(fail(refuse("internal_error")));

/** Proxies allow 4 KiB for all headers of a reply. */
const WARNING_BYTES_MAX = 3000;

/** Each warning is a string of JSON in ASCII, so the header is the inside of a list. */
function headersOf({
  covers,
  skipped = 0,
  notes = [],
}: Parameters<QueryHost["send"]>[1]): Readonly<Record<string, string>> {
  let bytes = 0;
  const fitting = notes
    .map((note) =>
      JSON.stringify(note).replace(
        /[^ -~]/g,
        (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
      ),
    )
    .filter((text) => {
      bytes += text.length + 2;
      return bytes <= WARNING_BYTES_MAX;
    });
  if (fitting.length < notes.length)
    fitting.push(`"${notes.length - fitting.length} more: ask for JSON to see all"`);
  return {
    ...(covers && { "ayder-covers": covers }),
    ...(skipped > 0 && { "ayder-skipped": `${skipped}` }),
    ...(fitting.length > 0 && { "ayder-warning": fitting.join(", ") }),
  };
}
