// `ayder import`: checks all files, and then previews their rows or stores them.

import { limits } from "../../../base/config/mod.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { encodingNamed } from "../../../base/lib/text/user-text.ts";
import { isName, NAME_RULE } from "../../../engine/topics/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { type Plan, printOutcome, type Session, sendForJson } from "../commands/plan.ts";
import type { Ask } from "../connection.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { BadInput, shown } from "./bad-input.ts";
import type { Decimal } from "./csv-column.ts";
import type { TableOptions } from "./csv-rows.ts";
import { Destination } from "./destination.ts";
import { jsonRows } from "./json-rows.ts";
import { forgetRows, type Load, progressIn, storedRowsOf, storeRows } from "./load.ts";
import { Reporter } from "./reporter.ts";
import type { Rows } from "./rows.ts";
import { type Listener, openSource, type Source } from "./source.ts";

type Values = Given<"import">["values"];

/** The text from which the format, the separator and the header are detected. */
const HEAD_CHARS = 262_144;
const PREVIEW_ROWS = 10;
/** The options that mean nothing for JSON. */
const TABLE_OPTIONS = [
  "separator",
  "header-line",
  "columns",
  "decimal",
  "text",
  "number",
  "boolean",
  "null",
  "short-rows",
  "keep-headers",
  "no-trim",
  "no-quotes",
  "quotes",
  "keep-total",
];

/** A file whose rows have been checked. */
interface Checked {
  readonly source: Source;
  readonly rows: Rows;
  readonly reporter: Reporter;
}

const NOTHING_STORED = "Nothing was stored";

/** Builds a representative request of `ayder import`, and the function that runs the command. */
export function importFiles(given: Given<"import">): Plan {
  const {
    values,
    named,
    words: [topic = "", ...names],
  } = given;
  const act = `import into ${topic}`;
  const table = tableOptionsOf(values);
  const encoding = encodingOf(values.encoding);
  return {
    request: {
      act,
      method: "POST",
      path: "/broker/txn",
      body: { produce: [{ topic, value: {} }] },
    },
    run: async (session) => {
      using sources = new DisposableStack();
      const files: Checked[] = [];
      for (const name of names) {
        const reporter = new Reporter(name, session.output);
        const file = await reporter.during("checking", NOTHING_STORED, async () => {
          const source = sources.use(await openSource(name, encoding, reporter));
          return { source, reporter, rows: await rowsOf(source, given, table, reporter) };
        });
        const twin = files.find(({ source }) => source.hash === file.source.hash);
        if (twin === undefined) files.push(file);
        else reporter.note(`The file is left out: it is the same as ${twin.reporter.name}`);
      }
      checkTypes(files);
      if (values["dry-run"]) {
        if (!isName(topic))
          throw new NodeUnavailable(`${shown(topic)}: the name of a topic ${NAME_RULE}`, false);
        const isChecked =
          named.has("url") && (await checkAtNode(session, files, { ...values, topic }));
        if (!isChecked) for (const file of files) checkDefaultSize(file);
        for (const file of files) await preview(session, file);
      } else {
        const destination = new Destination(session.connection.asking(act), topic);
        await store(session, destination, files, given);
      }
    },
  };
}

function tableOptionsOf(values: Values): TableOptions {
  const { separator: typed = values.format === "tsv" ? "tab" : undefined } = values;
  const separator = /^(tab|\\t)$/i.test(typed ?? "") ? "\t" : typed;
  if (separator !== undefined && !/^[^"\r\n\ufeff]$/.test(separator))
    throw new BadInput(`--separator ${typed}: must be one character, or tab`);
  if (values.quotes && values["no-quotes"])
    throw new BadInput("Give either --quotes or --no-quotes");
  const listOf = (text: string | undefined) => text?.split(",").map((name) => name.trim());
  return {
    separator,
    hasQuotes: !values["no-quotes"],
    trustsQuotes: values.quotes,
    keepsTotal: values["keep-total"],
    headerLine: values["header-line"],
    names: listOf(values.columns),
    decimal: values.decimal as Decimal | undefined,
    texts: listOf(values.text) ?? [],
    numbers: listOf(values.number) ?? [],
    booleans: listOf(values.boolean),
    mayTrim: !values["no-trim"],
    keepsHeaders: values["keep-headers"],
    nulls: values.null,
    takesShortRows: values["short-rows"],
    key: values.key,
  };
}

function encodingOf(label: string | undefined): string | undefined {
  const encoding = label === undefined ? undefined : encodingNamed(label);
  if (label === undefined || encoding !== undefined) return encoding;
  throw new BadInput(
    `--encoding ${label}: must be an encoding like utf-8, windows-1252 or shift_jis`,
  );
}

/** Detects the format of a file, and checks all its rows. */
async function rowsOf(
  source: Source,
  { values: { format, key, items }, named }: Given<"import">,
  table: TableOptions,
  listener: Listener,
): Promise<Rows> {
  let head = "";
  for await (const piece of source.read()) {
    head += piece;
    if (head.length >= HEAD_CHARS) break;
  }
  // A header can start with a bracket too, as in `[id],[name]`.
  const looksLikeJson =
    /^\s*(\{|\[\s*[[\]{"\d])/.test(head) || /\.(nd)?jsonl?(\.\w+)?$/i.test(source.path ?? "");
  const isJson =
    format === undefined
      ? looksLikeJson && !/\.[ct]sv$/i.test(source.path ?? "")
      : format.endsWith("json");
  const isLines = format === "ndjson" || /\.(ndjson|jsonl)(\.\w+)?$/i.test(source.path ?? "");
  for (const option of isJson ? TABLE_OPTIONS : ["items"])
    if (named.has(option))
      listener.note(`--${option} is ignored: the file is read as ${isJson ? "JSON" : "a table"}`);
  // Only a table loads the CSV parser.
  const rows = isJson
    ? await jsonRows(source, { key, items, isLines }, listener)
    : await (await import("./csv-rows.ts")).csvRows(source, head, table, listener);
  if (rows.count === 0) listener.note("The file has no rows");
  else if (rows.keyless === rows.count) throw new BadInput(`--key ${key}: no row has this field`);
  else if (rows.keyless > 0) listener.note(`${rows.keyless} rows have no ${key}, and get no key`);
  return rows;
}

/** Throws `FatalError` if a column has another type than in the first file with that column. */
function checkTypes(files: readonly Checked[]): void {
  const firsts = new Map<string, { readonly type: string; readonly file: string }>();
  for (const { rows, reporter } of files.filter((file) => file.rows.count > 0))
    for (const [name, type] of Object.entries(rows.details.columns ?? {})) {
      const first = firsts.getOrInsert(name, { type, file: reporter.name });
      if (first.type !== type)
        throw reporter.failure(
          new BadInput(
            `The column ${shown(name)} has the type ${type}, but ${first.type} in ${first.file}: --number or --text decides for all files`,
          ),
          NOTHING_STORED,
        );
    }
}

/** Makes the checks of an import that need a node, and changes nothing. Returns false if the node does not answer. */
async function checkAtNode(
  session: Session,
  files: readonly Checked[],
  options: Values & { readonly topic: string },
): Promise<boolean> {
  const { topic: name, partition = 0 } = options;
  const act = `check the import into ${name}`;
  const ask: Ask = (path, body) =>
    sendForJson(session, { act, path, ...(body !== undefined && { method: "POST", body }) });
  const destination = new Destination(ask, name);
  let topic: Wire.Topic | undefined;
  try {
    topic = await destination.find();
    if (topic !== undefined) await compare(destination, files, destination.usable(topic), options);
    else
      for (const { rows, reporter } of files)
        await reporter.during("comparing", NOTHING_STORED, () =>
          destination.checkSize(rows, false),
        );
  } catch (error) {
    const cause = error instanceof FatalError ? (error.cause ?? error) : error;
    if (!(cause instanceof NodeUnavailable && isSilence(cause))) throw error;
    session.output.complain(`${cause.message}; the dry run uses the default limits`);
    return false;
  }
  if (topic === undefined)
    session.output.complain(
      `The topic ${name} does not exist: the import creates it, if the token may`,
    );
  const partitions = topic?.partitions ?? limits.TOPIC_PARTITIONS_DEFAULT;
  if (partition < partitions) return true;
  throw new NodeUnavailable(
    `--partition ${partition}: the topic ${name} has ${partitions} partitions, from 0`,
    false,
  );
}

const isSilence = ({ isPassing, refusal }: NodeUnavailable): boolean =>
  isPassing || refusal["error"] === undefined;

/** Throws `FatalError` if a node with default settings would refuse a row. */
function checkDefaultSize({ rows: { longest, advice = "" }, reporter }: Checked): void {
  const bytes = Buffer.byteLength(longest?.value ?? "");
  if (bytes <= limits.RECORD_BYTES_DEFAULT) return;
  const cause = `is too long: it has ${bytes} bytes, and the default limit is ${limits.RECORD_BYTES_DEFAULT} (--url checks a node's own)${advice}`;
  throw reporter.failure(new BadInput(cause, longest?.line), NOTHING_STORED);
}

async function preview(
  { output, isJson }: Session,
  { rows, reporter, source }: Checked,
): Promise<void> {
  const { details, count } = rows;
  let left = PREVIEW_ROWS;
  for await (const some of rows.read()) {
    output.progress("");
    for (const { key, value } of some.slice(0, left)) {
      const name = key === undefined ? undefined : JSON.stringify(key);
      if (isJson) output.print(`{${name === undefined ? "" : `"key":${name},`}"value":${value}}`);
      else output.print(name === undefined ? value : `${output.style.bold(name)}  ${value}`);
    }
    left -= some.length;
    if (left <= 0) break;
  }
  output.progress("");
  const summary = {
    ok: true,
    dry_run: true,
    file: reporter.name,
    rows: count,
    encoding: source.encoding,
    ...details,
  };
  const sentence = `${reporter.name}: ${count} rows of ${details.format.toUpperCase()}. ${NOTHING_STORED}`;
  output.print(isJson ? JSON.stringify(summary) : sentence);
}

/** A file, and how many of its rows are in the topic already. */
type Compared = Load & Checked & { skipped: number };

/** Compares the files with the node's limits and with earlier imports. Changes nothing. */
async function compare(
  destination: Destination,
  files: readonly Checked[],
  topic: Wire.Topic,
  { partition, again: isAgain, items }: Values,
): Promise<{ readonly loads: readonly Compared[]; readonly startsOver: boolean }> {
  const loads: Compared[] = [];
  for (const file of files) {
    const marks = await destination.marksOf(
      file.source,
      file.rows.details.format === "json" ? items : undefined,
    );
    loads.push({ ...file, marks, topic, partition, isAgain, skipped: 0 });
  }
  // A run with --again that was interrupted continues like any other.
  const isUnderWay = ({ marks: [mark] }: Load): boolean => {
    const progress = progressIn(mark, topic);
    return progress?.again === true && progress.stored < progress.rows;
  };
  // One that has stored no row may not have set the progress of all files back.
  const first = loads.find(({ rows }) => rows.count > 0);
  const hasBegun = (load: Load): boolean => (progressIn(load.marks[0], topic)?.stored ?? 0) > 0;
  const continues = loads.some(
    (load) => isUnderWay(load) && (hasBegun(load) || (first !== undefined && hasBegun(first))),
  );
  const startsOver = isAgain && !continues;
  for (const load of loads) {
    await load.reporter.during("comparing", NOTHING_STORED, async () => {
      await destination.checkSize(load.rows);
      if (!startsOver) load.skipped = await storedRowsOf(load, load.reporter);
    });
  }
  return { loads, startsOver };
}

async function store(
  session: Session,
  destination: Destination,
  files: readonly Checked[],
  given: Given<"import">,
): Promise<void> {
  const [name = ""] = given.words;
  const topic = await destination.open(() => {
    if (!session.isJson) session.output.complain(`Created the topic ${name}`);
  });
  const { loads, startsOver } = await compare(destination, files, topic, given.values);
  if (startsOver) for (const load of loads) await forgetRows(destination, load);
  for (const load of loads) {
    const { rows, reporter, skipped } = load;
    const stored = rows.count - skipped;
    const found = await reporter.during(
      "storing",
      "Run the same command again to store the rest",
      async () => {
        if (stored > 0) await storeRows(destination, load, skipped);
        return await destination.find();
      },
    );
    if (found?.topic_id !== topic.topic_id)
      throw new FatalError(
        "check_failed",
        `${reporter.name}: The topic ${name} was deleted during the import\nA new topic of that name may have some of the rows: delete it before you run the command again`,
      );
    const cure = stored === 0 ? "; --again stores them once more" : "";
    const before = skipped === 0 ? "" : `, ${skipped} were there already${cure}`;
    printOutcome(
      session,
      {
        ok: true,
        file: reporter.name,
        topic: name,
        rows: rows.count,
        stored,
        already_stored: skipped,
      },
      `${reporter.name}: ${stored} rows stored in ${name}${before}`,
    );
  }
}
