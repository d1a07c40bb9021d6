// Building blocks for query and path parameters. Each parses the raw text of a URL into a checked value, and describes the
// accepted values in words for error messages and as a schema for the OpenAPI document.

import { isUtf8 } from "node:buffer";
import { isIPv6 } from "node:net";
import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { flagIn, wordIn } from "../../../base/lib/text/words.ts";
import { isLabel, isName, LABEL_RULE, NAME_RULE } from "../../../engine/topics/mod.ts";

/** The description of a URL parameter in the OpenAPI document. */
export interface ParameterSpec {
  readonly schema: Readonly<Record<string, unknown>>;
  /** Only for path parameters: Swagger UI sends every example, also an optional one. */
  readonly example?: string | number;
}

/** The schema of a URL parameter, which parses its raw text into a value. */
export type Parameter<Out> = v.GenericSchema<string | undefined, Out>;

const SEARCH_CHARS_MAX = 200;
const PERCENT = 37;
const PLUS = 43;
const SPACE = 32;

function hexDigit(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  const lower = code | 32;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}

/**
 * Decodes a raw query value into bytes: `%41` is one byte, and `+` is a space. Undefined when a `%` is not followed by two
 * hex digits.
 */
export function decodeBytes(raw: string): Uint8Array | undefined {
  const bytes = Buffer.from(raw, "utf8");
  let length = 0;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number;
    if (byte === PERCENT) {
      const high = hexDigit(bytes[i + 1] ?? 0);
      const low = hexDigit(bytes[i + 2] ?? 0);
      if (high < 0 || low < 0) return undefined;
      bytes[length++] = high * 16 + low;
      i += 2;
    } else {
      bytes[length++] = byte === PLUS ? SPACE : byte;
    }
  }
  return new Uint8Array(bytes.subarray(0, length));
}

/**
 * Decodes a raw path segment into bytes. Here `+` is an ordinary character. Undefined when a `%` is not followed by two hex
 * digits.
 */
export const decodePathBytes = (raw: string): Uint8Array | undefined =>
  decodeBytes(raw.replaceAll("+", "%2B"));

/** Decodes a raw query value into text; undefined when it is not percent-encoded UTF-8. */
export function decodeText(raw: string): string | undefined {
  if (!/[%+]/.test(raw)) return raw;
  const bytes = decodeBytes(raw);
  return bytes === undefined || !isUtf8(bytes) ? undefined : Buffer.from(bytes).toString("utf8");
}

/**
 * Decodes a raw path segment into text. Invalid input becomes the replacement character, which is not valid in any name.
 */
export const decodePathText = (raw: string): string =>
  decodeText(raw.replaceAll("+", "%2B")) ?? "\ufffd";

/** A rule as error messages state it, or a function that chooses it for the refused input. */
type Rule = v.ErrorMessage<v.RawTransformIssue<string>>;

const decoded = (message: Rule) =>
  v.pipe(
    v.string(),
    v.rawTransform<string, string>(({ dataset, addIssue, NEVER }) => {
      const text = decodeText(dataset.value);
      if (text !== undefined) return text;
      addIssue({ message });
      return NEVER;
    }),
  );

/** Makes a schema an optional URL parameter, and attaches its OpenAPI description. */
const optional = <Out>(
  schema: v.GenericSchema<string, Out>,
  description: string,
  spec: ParameterSpec,
): Parameter<Out | undefined> =>
  v.optional(
    v.pipe(schema, v.description(description), v.metadata({ ...spec })),
  ) as unknown as Parameter<Out | undefined>;

/** Makes a schema a required path parameter, and attaches its OpenAPI description. */
const required = <Out>(
  schema: v.GenericSchema<string, Out>,
  description: string,
  spec: ParameterSpec,
): v.GenericSchema<string, Out> =>
  v.pipe(schema, v.description(description), v.metadata({ ...spec }));

const integerOf = (minimum: number, maximum: number) => {
  const message = `must be a whole number from ${minimum} to ${maximum}`;
  return v.pipe(
    decoded(message),
    v.regex(/^-?\d+$/, message),
    // Adding 0 turns a parsed -0 into 0.
    v.transform((text) => Number(text) + 0),
    v.safeInteger(message),
    v.minValue(minimum, message),
    v.maxValue(maximum, message),
  );
};

/** Converts a parameter's sentinel value for "not given", such as -1 or 0, to undefined. */
const leftOutAs = (none: number) =>
  v.transform((value: number) => (value === none ? undefined : value));

/** A URL parameter with a whole number from `minimum` to `maximum`. Other values are refused, not rounded or clamped. */
export const integer = (
  minimum: number,
  maximum: number,
  description: string,
): Parameter<number | undefined> =>
  optional(integerOf(minimum, maximum), description, {
    schema: { type: "integer", minimum, maximum },
  });

/** A query parameter with the partition number of a write; -1 means the same as no value. */
export const partitionInQuery = (description: string): Parameter<number | undefined> =>
  optional(v.pipe(integerOf(-1, Number.MAX_SAFE_INTEGER), leftOutAs(-1)), description, {
    schema: { type: "integer", minimum: -1 },
  });

/** A URL parameter that limits the size of a reply: 0 means the same as no value, and larger values are reduced to `maximum`. */
export const atMost = (maximum: number, description: string): Parameter<number | undefined> => {
  const message = "must be a whole number from 0";
  const size = v.pipe(
    decoded(message),
    v.regex(/^\d+$/, message),
    v.transform((text) => Math.min(Number(text), maximum)),
    leftOutAs(0),
  );
  return optional(size, description, { schema: { type: "integer", minimum: 0 } });
};

/** A URL parameter with the timeout of a read in milliseconds, up to `maximum`; 0 means the same as no value. */
export const readTimeout = (maximum: number, description: string): Parameter<number | undefined> =>
  optional(v.pipe(integerOf(0, maximum), leftOutAs(0)), description, {
    schema: { type: "integer", minimum: 0, maximum },
  });

/** Schema of a partition number in the URL path. */
export const partitionInPath = (): v.GenericSchema<string, number> =>
  required(integerOf(0, Number.MAX_SAFE_INTEGER), "Number of the partition, from 0.", {
    schema: { type: "integer", minimum: 0 },
    example: 0,
  });

/** Schema of an offset in the URL path. */
export const offsetInPath = (): v.GenericSchema<string, number> =>
  required(integerOf(0, Number.MAX_SAFE_INTEGER), "Offset of the record.", {
    schema: { type: "integer", minimum: 0 },
    example: 0,
  });

/** A URL parameter with a custom parser; `parse` returns undefined for invalid text. */
export const parsed = <Out>(
  parse: (text: string) => Out | undefined,
  rule: Rule,
  description: string,
  example: string | ParameterSpec,
): Parameter<Out | undefined> => {
  const read = v.rawTransform<string, Out>(({ dataset, addIssue, NEVER }) => {
    const value = parse(dataset.value);
    if (value !== undefined) return value;
    addIssue({ message: rule });
    return NEVER;
  });
  const schema = v.pipe(decoded(rule), read);
  return typeof example === "string"
    ? optional(schema, `${description} Example: \`${example}\`.`, { schema: { type: "string" } })
    : optional(schema, description, example);
};

const OFFSETS_RULE = "must be pairs of partition and offset, like 0:5,3:1";

/** Parses a text like `0:5,3:1` into offsets by partition; undefined when the text is malformed. */
export function offsetsIn(text: string): ReadonlyMap<number, number> | undefined {
  const pairs = text.split(",");
  if (!pairs.every((pair) => /^\d{1,3}:\d{1,15}$/.test(pair))) return undefined;
  const offsets = new Map(
    pairs.map((pair): [number, number] => {
      const [partition, offset] = pair.split(":");
      return [Number(partition), Number(offset)];
    }),
  );
  return offsets.size === pairs.length ? offsets : undefined;
}

/** A URL parameter with offsets by partition, written like `0:5,3:1`. */
export const offsetsByPartition = (
  description: string,
): Parameter<ReadonlyMap<number, number> | undefined> =>
  parsed(offsetsIn, OFFSETS_RULE, description, "0:5,3:1");

/** A URL parameter with a pagination cursor: the `next_after` of the previous page. */
export const pageMark = (description: string): Parameter<string | undefined> =>
  parsed(
    (text) => (text.includes("/") ? text : undefined),
    "must be the next_after of a reply",
    description,
    "orders/billing",
  );

/** A URL parameter that is a batch id (log index) or the word `start`. */
export const batchOrStart = (description: string): Parameter<number | "start" | undefined> =>
  parsed(
    (text) => (/^\d{1,15}$/.test(text) ? Number(text) : wordIn(["start"], text)),
    "must be a batch_id or start",
    description,
    "start",
  );

/** The URL parameter with a short-lived token, for event streams. `access.ts` reads the token. */
export const tokenInUrl = (): Parameter<string | undefined> =>
  optional(
    v.string(),
    "Only for streams: a token from `POST /auth/token`, for browsers, which cannot send headers there.",
    { schema: { type: "string" } },
  );

/** The URL parameter with the id at which a stream resumes. */
export const lastEventId = (): Parameter<string | undefined> =>
  optional(
    decoded("must be the id of an event"),
    "Only for streams: continue after the event with this id, as with the header `Last-Event-ID`, which overrides it.",
    { schema: { type: "string" } },
  );

/** A URL parameter with search terms. */
export const searchWords = (description: string): Parameter<string | undefined> => {
  const message = `must have at most ${SEARCH_CHARS_MAX} characters, percent-encoded`;
  return optional(v.pipe(decoded(message), v.maxLength(SEARCH_CHARS_MAX, message)), description, {
    schema: { type: "string", maxLength: SEARCH_CHARS_MAX },
  });
};

/**
 * Lets a schema of fixed words in lower case accept them in any letter case. A pipe with a transformation would do the
 * same, but the OpenAPI document would lose the list of words.
 */
export function anyCase<
  Schema extends v.GenericSchema &
    ({ readonly options: readonly string[] } | { readonly literal: string }),
>(schema: Schema): Schema {
  const words = "options" in schema ? schema.options : [schema.literal];
  const run: v.GenericSchema["~run"] = (dataset, config) => {
    const { value } = dataset;
    if (typeof value === "string") dataset.value = wordIn(words, value) ?? value;
    return schema["~run"](dataset, config);
  };
  return { ...schema, "~run": run };
}

/** A URL parameter that must be one of a fixed list of words, in any letter case. */
export const word = <const Word extends string>(
  words: readonly Word[],
  description: string,
): Parameter<Word | undefined> => {
  const message = `must be one of ${words.join(", ")}`;
  return optional(v.pipe(decoded(message), anyCase(v.picklist(words, message))), description, {
    schema: { type: "string", enum: [...words] },
  });
};

/** A boolean URL parameter: `1`, `true` or `yes` enables an option; `0`, `false` or `no` means the same as no value. */
export const flag = (description: string): Parameter<boolean | undefined> =>
  parsed(flagIn, "must be 0 or 1, true or false, yes or no", description, {
    schema: { type: "string", enum: ["0", "1"] },
  });

/** A URL parameter with arbitrary bytes, percent-encoded where necessary. */
export const bytes = (
  minimum: number,
  maximum: number,
  description: string,
): Parameter<Uint8Array | undefined> => {
  const message = `must have ${minimum} to ${maximum} bytes, percent-encoded`;
  const read = v.rawTransform<string, Uint8Array>(({ dataset, addIssue, NEVER }) => {
    const value = decodeBytes(dataset.value);
    if (value !== undefined && value.length >= minimum && value.length <= maximum) return value;
    addIssue({ message });
    return NEVER;
  });
  return optional(v.pipe(v.string(), read), description, {
    schema: { type: "string", minLength: minimum },
  });
};

const NAME_PATTERN = `^[A-Za-z0-9._-]{1,${limits.NAME_CHARS_MAX}}$`;
const NAME = new RegExp(NAME_PATTERN);

/** A name, such as a topic's, in the URL path. Elysia has decoded it; bad encoding leaves characters that no name may have. */
export const nameInPath = (description: string, example: string): v.GenericSchema<string, string> =>
  required(v.pipe(v.string(), v.check(isName, NAME_RULE)), description, {
    schema: { type: "string", pattern: NAME_PATTERN },
    example,
  });

/** Schema of the name of a consumer group or a key-value namespace in the URL path, percent-encoded where necessary. */
export const labelInPath = (
  description: string,
  example: string,
): v.GenericSchema<string, string> =>
  required(v.pipe(v.string(), v.check(isLabel, LABEL_RULE)), description, {
    schema: LABEL_SCHEMA,
    example,
  });

/** Schema of a consumer group's name in the query string. */
export const labelInQuery = (description: string): Parameter<string | undefined> =>
  optional(v.pipe(decoded(LABEL_RULE), v.check(isLabel, LABEL_RULE)), description, {
    schema: LABEL_SCHEMA,
  });

/** Schema of a consumer group's name in a JSON body. */
export const labelInBody = (description: string) =>
  v.pipe(v.string(LABEL_RULE), v.check(isLabel, LABEL_RULE), v.description(description));

const LABEL_SCHEMA = { type: "string", minLength: 1, maxLength: limits.LABEL_CHARS_MAX };

/**
 * Schema of a key-value key in the URL path. Routes parse the key from the raw URL, because the decoded path no longer
 * shows which characters were escaped.
 */
export const keyInPath = (description: string, example: string): v.GenericSchema<string, string> =>
  required(v.string(), description, { schema: { type: "string", minLength: 1 }, example });

/** Schema of a name, such as a topic's, in the query string. */
export const nameInQuery = (description: string): Parameter<string | undefined> =>
  optional(v.pipe(decoded(NAME_RULE), v.check(isName, NAME_RULE)), description, {
    schema: { type: "string", pattern: NAME_PATTERN },
  });

const NODE_ID_RULE = "must be 1 to 120 characters of A-Z a-z 0-9 . _ - and neither . nor ..";

/** Schema of a node's id in a JSON body. */
export const nodeIdInBody = () =>
  v.pipe(
    v.string(NODE_ID_RULE),
    v.regex(/^[A-Za-z0-9._-]{1,120}$/, NODE_ID_RULE),
    v.check(isName, NODE_ID_RULE),
    v.description("Id of the node."),
  );

/** Schema of a topic's name in a JSON body. */
export const nameInBody = (description: string) =>
  v.pipe(
    v.string(NAME_RULE),
    v.regex(NAME, NAME_RULE),
    v.check(isName, NAME_RULE),
    v.description(description),
  );

/** Schema of a whole number from `minimum` to `maximum` in a JSON body. */
export const integerInBody = (minimum: number, maximum: number, description: string) => {
  const message = `must be a whole number from ${minimum} to ${maximum}`;
  return v.pipe(
    v.number(message),
    v.safeInteger(message),
    v.minValue(minimum, message),
    v.maxValue(maximum, message),
    v.description(description),
  );
};

/** Schema of an optional partition number in a JSON body; -1 means the same as no value. */
export const partitionInBody = (description: string) => {
  const partition = v.pipe(integerInBody(-1, Number.MAX_SAFE_INTEGER, description), leftOutAs(-1));
  return v.optional(partition);
};

/** Schema of a limit in a JSON body: 0 means the same as no value, and larger values are reduced to `maximum`. */
export const atMostInBody = (maximum: number, description: string) =>
  v.pipe(
    integerInBody(0, Number.MAX_SAFE_INTEGER, description),
    v.transform((size) => (size === 0 ? undefined : Math.min(size, maximum))),
  );

/**
 * Splits an address into host and port; undefined when it is invalid. IPv6 must be in brackets, and the port is required.
 */
export function splitHostPort(
  text: string,
): { readonly host: string; readonly port: number } | undefined {
  const match = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]{1,253}):(\d{1,5})$/.exec(text);
  const [, host = "", digits = ""] = match ?? [];
  const port = Number(digits);
  if (match === null || port < 1 || port > 65_535) return undefined;
  if (host.startsWith("[") && !isIPv6(host.slice(1, -1))) return undefined;
  return { host, port };
}

const HOST_PORT_RULE = "must be host:port, with IPv6 in brackets and a port from 1 to 65535";

/** Schema of a node's `host:port` address in a JSON body. */
export const hostPortInBody = (description: string) =>
  v.pipe(
    v.string(HOST_PORT_RULE),
    v.check((text) => splitHostPort(text) !== undefined, HOST_PORT_RULE),
    v.description(description),
  );

/**
 * The base URL of an HTTP address, without a slash at the end; undefined when it is invalid. `host:port` means plain HTTP.
 */
export function baseUrl(text: string): string | undefined {
  if (!text.includes("://")) return splitHostPort(text) && `http://${text}`;
  const url = URL.parse(text);
  if (url === null || !/^https?:$/.test(url.protocol) || url.hostname === "") return undefined;
  // Request paths are appended to a node's base URL, so the URL must not have a path, a query or credentials.
  return url.href === `${url.origin}/` ? url.origin : undefined;
}

const BASE_URL_RULE = "must be http://host:port or https://host:port, without a path";

/** Schema of the base URL of a node's HTTP API in a JSON body. */
export const baseUrlInBody = (description: string) =>
  v.pipe(
    v.string(BASE_URL_RULE),
    v.check((text) => baseUrl(text) !== undefined, BASE_URL_RULE),
    v.transform((text) => baseUrl(text) ?? text),
    v.description(description),
  );

/** URL parameters for the consistency of a read. The read is linearizable unless the request says otherwise. */
export const consistency = {
  consistency: word(
    ["linearizable", "local"],
    "`linearizable` is the default: any node can answer, after it has confirmed with a majority that it is up to date. `local` returns what this node has applied, which may be stale.",
  ),
  timeout_ms: readTimeout(
    limits.WRITE_TIMEOUT_MS_MAX,
    "Milliseconds that a `linearizable` read waits for a majority.",
  ),
};

/** The consistency of a read that needs no majority unless the request says so. */
export const localByDefault = word(
  ["local", "linearizable"],
  "`linearizable`: any node can answer, after it has confirmed with a majority that it is up to date. `local`: also a node that has lost its cluster answers, from data that may be stale. By default a node answers from its own data, unless it has lost its cluster.",
);
