// `ayder consume` and `ayder tail`: print the records of a topic.

import { isUtf8 } from "node:buffer";
import type { WireMessage } from "../../../client/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { DECODE_PATH, type DecodedMessage, Decoding, type PartName } from "../decoding.ts";
import type { Given } from "../parse.ts";
import { inOneWrite, type Output, outputTaken, printBytes } from "../terminal.ts";
import { NO_GROUP, TopicOrigin } from "../topic-origin.ts";
import { followBatches } from "./events.ts";
import { noteMissingTopic } from "./lookups.ts";
import { checkSince, type Plan, queryOf, type Session, sendForJson } from "./plan.ts";

/** The page of one partition has `next_offset`, and that of a topic `next_offsets`. */
type Page = Partial<Wire.PartitionRecords & Wire.TopicRecords> &
  Pick<Wire.TopicRecords, "messages" | "truncated">;

/** A record whose key and value may have been decoded. One that is no text is undefined. */
interface Shown extends Omit<Wire.Message, PartName> {
  readonly key?: string | undefined;
  readonly value?: string | null | undefined;
}

const PAGE_RECORDS = 1000;

/** Prints one record. With `raw`, prints only the bytes of its value. */
function printMessage(
  { output, isJson }: Pick<Session, "output" | "isJson">,
  message: Wire.Message,
  { raw, b64 }: Form,
): void {
  if (raw) printBytes(output, Uint8Array.fromBase64(message.value_b64 ?? ""), "\n");
  else output.print(isJson ? JSON.stringify(message) : messageText(message, output, b64));
}

/** @param isBase64 Whether the user has asked for base64. If not, it is marked, because it could pass for text. */
function messageText(message: Shown, { style }: Output, isBase64: boolean): string {
  const time = new Date(message.timestamp_ms).toISOString().replace("T", " ").slice(0, 23);
  const place = `${message.partition}:${message.offset}`;
  const marked = (base64: string | null | undefined): string | null | undefined =>
    base64 && !isBase64 ? `${style.dim("(base64)")} ${base64}` : base64;
  const name = message.key ?? marked(message.key_b64) ?? undefined;
  const key = name === undefined ? "" : `${style.bold(name)}  `;
  return `${style.dim(`${time}  ${place}`)}  ${key}${message.value ?? marked(message.value_b64) ?? style.dim("(null)")}`;
}

/** The options that say how records are printed. */
type Form = Pick<Given<"tail">["values"], "raw" | "b64" | "decode" | "context">;

/** The URL parameters that a consume and a tail share. */
const optionsOf = (values: Form & Pick<Given<"tail">["values"], "skip-deleted">) => ({
  encoding: values.raw || values.b64 || values.decode ? "b64" : undefined,
  strict: values["skip-deleted"] ? 0 : undefined,
});

/** The members that show a key or a value under `--decode`, each with its JSON text. */
function membersOf(
  { message, ...parts }: DecodedMessage,
  name: PartName,
  isBase64: boolean,
): readonly (readonly [string, string])[] {
  const base64 = message[`${name}_b64`] ?? null;
  const { json, schema_id: id, subject, version, type, error } = parts[name] ?? {};
  const member = (end: string, value: unknown) => [name + end, JSON.stringify(value)] as const;
  if (json !== undefined) return [[name, json], member("_schema", { id, subject, version, type })];
  if (error !== undefined) return [member("_b64", base64), member("_error", error)];
  const text = isBase64 ? undefined : base64 && textOf(base64);
  return [text === undefined ? member("_b64", base64) : member("", text)];
}

/** Undefined if the bytes are not UTF-8. */
function textOf(base64: string): string | undefined {
  const bytes = Buffer.from(base64, "base64");
  return isUtf8(bytes) ? bytes.toString() : undefined;
}

function printDecoded({ output, isJson }: Session, decoded: DecodedMessage, form: Form): void {
  const { message, value } = decoded;
  if (form.raw) {
    const json = value?.json;
    const bytes =
      json === undefined ? Buffer.from(message.value_b64 ?? "", "base64") : Buffer.from(json);
    printBytes(output, bytes, "\n");
  } else if (isJson) {
    const members = Object.entries(message).flatMap(([name, content]) =>
      name === "key_b64" || name === "value_b64"
        ? membersOf(decoded, name === "key_b64" ? "key" : "value", form.b64)
        : [[name, JSON.stringify(content)] as const],
    );
    output.print(`{${members.map(([name, json]) => `"${name}":${json}`)}}`);
  } else {
    const shown = (name: PartName, base64: string): string | undefined =>
      decoded[name]?.json ?? (form.b64 || decoded[name] ? base64 : textOf(base64));
    const { key_b64: key, value_b64: bytes } = message;
    const texts = {
      ...(key !== undefined && { key: shown("key", key) }),
      value: bytes && shown("value", bytes),
    };
    output.print(messageText({ ...message, ...texts }, output, form.b64));
  }
}

/** Prints records in their order. */
interface Printer {
  readonly print: (messages: readonly Wire.Message[]) => Promise<void>;
  /** Names the records that could not be decoded since the last call. */
  readonly report: () => void;
}

function printerOf(session: Session, topic: string, form: Form, isEndless: boolean): Printer {
  const options = { context: form.context, skipsKeys: form.raw, isEndless };
  const decoding = form.decode ? new Decoding(session.connection, topic, options) : undefined;
  return {
    print: async (messages) => {
      const decoded = await decoding?.decode(messages as readonly WireMessage[]);
      inOneWrite(() => {
        if (decoded === undefined) for (const one of messages) printMessage(session, one, form);
        else for (const one of decoded) printDecoded(session, one, form);
      });
    },
    report: () => decoding?.report(session.output),
  };
}

/** What `--curl` prints besides the request that reads. */
const sequelOf = (topic: string, { decode, context }: Form): Plan["sequel"] =>
  decode
    ? {
        note: 'The framed keys and values are then sent in "records", each as key_b64 or value_b64:',
        request: {
          act: "decode",
          method: "POST",
          path: DECODE_PATH,
          body: { topic, context, records: [] },
        },
      }
    : undefined;

/** Builds the request of `ayder consume`, and the function that runs the command. */
export function consume({ values, words: [topic = "", group] }: Given<"consume">): Plan {
  const { partition, since, limit = Number.POSITIVE_INFINITY } = values;
  checkSince(since);
  const name = encodeURIComponent(group ?? NO_GROUP);
  const place = partition === undefined ? "" : `/${partition}`;
  const path = `/broker/consume/${encodeURIComponent(topic)}/${name}${place}`;
  const act = `consume ${topic}`;
  const requestOf = (records: number, start: Readonly<Record<string, string | undefined>>) => ({
    act,
    path: `${path}${queryOf({
      ...start,
      limit: Math.min(PAGE_RECORDS, records),
      ...optionsOf(values),
    })}`,
  });
  const first = since === undefined ? { offset: group === undefined ? "0" : undefined } : { since };
  const readAll = async (session: Session, { print }: Printer): Promise<void> => {
    const origin = new TopicOrigin(session.connection, topic);
    const next = new Map<string, number>();
    let start: Readonly<Record<string, string | undefined>> = first;
    let hasRecords = false;
    for (let left = limit; left > 0; ) {
      const page = await origin.page(sendForJson<Page>(session, requestOf(left, start)));
      const { next_offsets: moved = { [`${partition}`]: page.next_offset ?? 0 } } = page;
      await print(page.messages);
      if (group !== undefined) {
        const note = `Waiting for the reader of the output: the group ${group} commits only what has been read`;
        if (!(await outputTaken(() => session.output.complain(note)))) return;
        await origin.confirm((path) => sendForJson(session, { act, path }));
        await commit(session, topic, group, moved);
      }
      for (const [at, offset] of Object.entries(moved)) next.set(at, offset);
      start =
        partition === undefined
          ? { offsets: Array.from(next, ([at, offset]) => `${at}:${offset}`).join() }
          : { offset: String(page.next_offset) };
      left -= page.messages.length;
      hasRecords ||= page.messages.length > 0;
      if (page.truncated) continue;
      if (!hasRecords) await noteMissingTopic(session, topic);
      return;
    }
  };
  return {
    request: requestOf(limit, first),
    sequel: sequelOf(topic, values),
    run: (session) => {
      const printer = printerOf(session, topic, values, false);
      return readAll(session, printer).finally(printer.report);
    },
  };
}

/** Commits a consumer group's offsets. `next` has the next offset to read in each partition. */
async function commit(
  session: Session,
  topic: string,
  group: string,
  next: Readonly<Record<string, number>>,
): Promise<void> {
  const offsets = Object.fromEntries(
    Object.entries(next).flatMap(([at, offset]) => (offset > 0 ? [[at, offset - 1]] : [])),
  );
  const body = { topic, group, offsets };
  await sendForJson(session, {
    act: `commit the group ${group} of ${topic}`,
    method: "POST",
    path: "/broker/commit",
    body,
    isRepeatable: true,
  });
}

/** Builds the request of `ayder tail`, and the function that runs the command. */
export function tail({ values, words: [topic = ""] }: Given<"tail">): Plan {
  const { partition, since } = values;
  checkSince(since);
  const place = partition === undefined ? "" : `/${partition}`;
  const query = queryOf({ since, ...optionsOf(values) });
  const request = {
    act: `tail ${topic}`,
    path: `/broker/tail/${encodeURIComponent(topic)}${place}${query}`,
    accept: "text/event-stream",
  };
  return {
    request,
    sequel: sequelOf(topic, values),
    run: (session) => {
      const { print, report } = printerOf(session, topic, values, true);
      let isFirst = true;
      return followBatches(session, request, async (events) => {
        if (isFirst && events.length === 0)
          await noteMissingTopic(session, topic, " yet: waiting for it");
        isFirst = false;
        await print(events.map(({ data }) => JSON.parse(data) as Wire.Message));
        report();
      });
    },
  };
}
