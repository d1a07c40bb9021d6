// Reads and checks the JSON lines of `ayder reload`: topics, records and changes of keys.

import { isUtf8 } from "node:buffer";
import { withDueTime } from "../../../base/model/due-time.ts";
import { type CopiedRecord, parseHeaderList } from "../../../base/model/header-list.ts";
import { KV_KEY_BYTES_MAX } from "../../../base/model/kv.ts";
import { EVENT_TIME_MS_MAX } from "../../../base/model/record.ts";
import {
  isLabel,
  isName,
  PARTITIONERS,
  type Partitioner,
  UNNAMED_PARTITIONER,
} from "../../../engine/topics/mod.ts";
import type { Fields } from "../commands/plan.ts";
import { BadInput } from "../import/bad-input.ts";
import type { Source } from "../import/source.ts";

const PARTITIONS_MAX = 256;

/** What a line says about its topic. */
export interface SavedTopic {
  readonly topic: string;
  /** The topic has at least so many. */
  readonly partitions: number;
  readonly partitioner: Partitioner;
}

/** A record, and where it belongs. */
export interface SavedRecord extends CopiedRecord, SavedTopic {
  readonly partition: number;
  /** -1 once the topic has refused the time. */
  eventTimeMs: number;
}

/** A key that was set, or without a value, deleted. */
export interface SavedKey {
  readonly namespace: string;
  readonly key: string;
  readonly value: Buffer | undefined;
  readonly expiresMs: number | undefined;
}

type Saved = SavedTopic | SavedRecord | SavedKey;

/** Yields each line that is not blank, with its number. Throws `BadInput`. */
export async function* savedIn(source: Source): AsyncGenerator<readonly [number, Saved]> {
  async function* ended(): AsyncGenerator<string> {
    yield* source.read();
    yield "\n";
  }
  let [rest, line] = ["", 0];
  for await (const piece of ended()) {
    const texts = piece.split("\n");
    texts[0] = rest + texts[0];
    rest = texts.pop() ?? "";
    for (const text of texts) {
      line += 1;
      if (text.trim() !== "") yield [line, savedOf(text, line)];
    }
  }
}

function savedOf(text: string, line: number): Saved {
  const fields = objectOf(text, line);
  const bad = (name: string): never => {
    throw new BadInput(`has no valid ${name}`, line);
  };
  const whole = (name: string, min = Number.MIN_SAFE_INTEGER, max = Infinity): number => {
    const given = fields[name] as number;
    return Number.isSafeInteger(given) && given >= min && given <= max ? given : bad(name);
  };
  const optional = (name: string) => (name in fields ? whole(name) : undefined);
  const nameOf = (name: string, isValid: (text: string) => boolean): string => {
    const given = `${name}_id` in fields ? `recovered-${whole(`${name}_id`, 0)}` : undefined;
    const chosen = fields[name] ?? given;
    return typeof chosen === "string" && isValid(chosen) ? chosen : bad(name);
  };
  const bytesOf = (name: string): Buffer | undefined => {
    const { [name]: plain, [`${name}_b64`]: base64 } = fields;
    if (base64 === undefined && plain === undefined) return undefined;
    if (base64 === undefined) return typeof plain === "string" ? Buffer.from(plain) : bad(name);
    try {
      return Buffer.from(Uint8Array.fromBase64(base64 as string).buffer);
    } catch {
      return bad(`${name}_b64`);
    }
  };
  const key = bytesOf("key");
  if ("namespace" in fields || "namespace_id" in fields) {
    const name = key && isUtf8(key) && key.length <= KV_KEY_BYTES_MAX ? key.toString() : "";
    return {
      namespace: nameOf("namespace", isLabel),
      key: /^$|(^|\/)meta$/.test(name) ? bad("key") : name,
      value: fields["deleted"] === true ? undefined : (bytesOf("value") ?? bad("value")),
      expiresMs: optional("expires_ms"),
    };
  }
  const topic = nameOf("topic", isName);
  const { partitioner: hash = UNNAMED_PARTITIONER } = fields;
  const partitioner = PARTITIONERS.find((one) => one === hash) ?? bad("partitioner");
  if (!("offset" in fields || "partition" in fields))
    return { topic, partitioner, partitions: whole("partitions", 1, PARTITIONS_MAX) };
  const partition = whole("partition", 0, PARTITIONS_MAX - 1);
  const partitions = "partitions" in fields ? whole("partitions", 1, PARTITIONS_MAX) : 1;
  const { headers = {}, header_list: list } = fields;
  if (typeof headers !== "object" || headers === null) return bad("headers");
  const listed = list ?? Object.entries(headers).map(([name, value]) => ({ name, value }));
  const parsed = parseHeaderList(listed) ?? bad("headers");
  const appendedMs = fields["timestamp_ms"];
  const isNull = fields["value"] === null;
  return {
    topic,
    partitioner,
    partitions: Math.max(partitions, partition + 1),
    partition,
    key,
    headers: Number.isSafeInteger(appendedMs) ? withDueTime(parsed, Number(appendedMs)) : parsed,
    value: isNull ? new Uint8Array(0) : (bytesOf("value") ?? bad("value")),
    isNull,
    eventTimeMs: storable(optional("event_time_ms") ?? optional("timestamp_ms") ?? -1),
  };
}

function objectOf(text: string, line: number): Fields {
  try {
    if (text.trimStart().startsWith("{")) return JSON.parse(text);
  } catch {
    // Reported below.
  }
  throw new BadInput("is not a JSON object", line);
}

/** A time that a record cannot hold is dropped, like one that its topic refuses. */
const storable = (timeMs: number): number => (Math.abs(timeMs) <= EVENT_TIME_MS_MAX ? timeMs : -1);
