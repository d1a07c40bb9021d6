// The kinds of settings in the configuration schema. Each kind parses a text into a value and describes its range in words.

import * as v from "valibot";
import type { LogLevel } from "../lib/runtime/logger.ts";
import { durationMs } from "../lib/text/duration.ts";
import { sizeBytes } from "../lib/text/size.ts";
import { NAME, NAME_RULE } from "./tables.ts";
import { parseTokens, type Token } from "./tokens.ts";

/** The metadata of a setting: its accepted values, its flag, and how error messages show its value. */
export interface FieldSpec {
  /** The setting's accepted values, in words. Error messages and the configuration reference show this text. */
  readonly range: string;
  /** The command-line flag that also sets this setting. */
  readonly flag?: string;
  /** Set if the setting is a secret: its value is never shown, not even when it is invalid. */
  readonly isSecret?: boolean;
  /** Set if the setting names a file or a directory. */
  readonly isPath?: boolean;
  /** Set if the setting's value has several parts, and the error message names the invalid part. */
  readonly isExplained?: boolean;
}

/** The schema of one setting, which parses an optional text into a value. */
export type Field<Out> = v.GenericSchema<string | undefined, Out>;

/** Defines a setting from its parser, description, metadata and default value. */
export const field = <Out>(
  schema: v.GenericSchema<string, Out>,
  description: string,
  spec: FieldSpec,
  fallback?: string,
): Field<Out> => {
  const described = v.pipe(schema, v.description(description), v.metadata({ ...spec }));
  return v.optional(described, fallback) as unknown as Field<Out>;
};

const withFlag = (range: string, flag: string | undefined): FieldSpec =>
  flag === undefined ? { range } : { range, flag };

/** Makes a kind of setting with a whole number, which `parse` may also read from a text with a unit. */
const numberKind =
  (parse: (text: string) => number | undefined, units: string) =>
  <Fallback extends number | undefined>(
    fallback: Fallback,
    minimum: number,
    maximum: number,
    description: string,
    flag?: string,
  ): Field<number | (Fallback extends undefined ? undefined : never)> =>
    field(
      v.pipe(
        v.string(),
        v.transform((text) => (/^\d+$/.test(text) ? Number(text) : (parse(text) ?? Number.NaN))),
        v.safeInteger(),
        v.minValue(minimum),
        v.maxValue(maximum),
      ),
      description,
      withFlag(`a whole number from ${minimum} to ${maximum}${units}`, flag),
      fallback === undefined ? undefined : String(fallback),
    );

/** A setting with a whole number from `minimum` to `maximum`. Without `fallback` the setting is optional. */
export const wholeNumber = numberKind(() => undefined, "");

/** Like `wholeNumber`, for bytes: it also takes `64MiB`. */
export const size = numberKind(
  sizeBytes,
  ", or such a size in KiB, MiB, GiB (steps of 1024) or kB, MB, GB (steps of 1000)",
);

/** Like an optional `size`, or `off`. */
export const sizeOrOff = (
  minimum: number,
  description: string,
): Field<number | "off" | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.transform((text) =>
        /^(off|false)$/i.test(text) ? "off" : (sizeBytes(text) ?? Number(text)),
      ),
      v.check((value) => value === "off" || (Number.isSafeInteger(value) && value >= minimum)),
    ),
    description,
    { range: `off, or a size of at least ${minimum} bytes, such as 512MiB` },
  );

/** Like `wholeNumber`, for milliseconds: it also takes `1h30m`. */
export const duration = numberKind(durationMs, ", or such a duration in ms, s, m, h or d");

const YES = ["1", "true", "yes", "on"];
const NO = ["0", "false", "no", "off"];

/** A setting with a whole number from 0 to `maximum`, or `auto`. */
export const countOrAuto = (maximum: number, description: string): Field<number | "auto"> =>
  field(
    v.pipe(
      v.string(),
      v.toLowerCase(),
      v.regex(/^(\d{1,3}|auto)$/),
      v.transform((text) => (text === "auto" ? text : Number(text))),
      v.check((value) => value === "auto" || value <= maximum),
    ),
    description,
    { range: `auto, or a whole number from 0 to ${maximum}` },
    "auto",
  );

/** A boolean setting: `1` or `0`, or a word for one of them. */
export const onOff = <Fallback extends boolean | undefined>(
  fallback: Fallback,
  description: string,
): Field<boolean | Fallback> =>
  field(
    v.pipe(
      v.string(),
      v.toLowerCase(),
      v.picklist([...YES, ...NO]),
      v.transform((word) => YES.includes(word)),
    ),
    description,
    { range: "0 or 1, also no or yes, false or true, off or on" },
    fallback === undefined ? undefined : `${Number(fallback)}`,
  );

/** A switch that is off by default, and has the third value `always`. */
export const onOffAlways = (description: string): Field<boolean | "always"> =>
  field(
    v.pipe(
      v.string(),
      v.toLowerCase(),
      v.picklist([...YES, ...NO, "always"]),
      v.transform((word) => (word === "always" ? word : YES.includes(word))),
    ),
    description,
    { range: "0, 1 or always" },
    "0",
  );

/** A setting that is one of several words, with a default. */
export const oneOf = <const Word extends string>(
  fallback: Word,
  words: readonly Word[],
  description: string,
  flag?: string,
): Field<Word> =>
  field(
    v.pipe(v.string(), v.toLowerCase(), v.picklist(words)),
    description,
    withFlag(words.join(", "), flag),
    fallback,
  );

/** A setting that is one of several words, without a default. */
export const optionalWord = <const Word extends string>(
  words: readonly Word[],
  description: string,
): Field<Word | undefined> =>
  field(v.pipe(v.string(), v.toLowerCase(), v.picklist(words)), description, {
    range: words.join(", "),
  });

/** A setting with the path of a directory. */
export const directory = (fallback: string, description: string, flag?: string): Field<string> =>
  field(
    v.pipe(v.string(), v.nonEmpty()),
    description,
    { ...withFlag("text, not empty", flag), isPath: true },
    fallback,
  );

/** A setting with the name of a topic. */
export const topicName = (fallback: string, description: string): Field<string> =>
  field(
    v.pipe(v.string(), v.regex(NAME, NAME_RULE)),
    description,
    { range: "the name of a topic" },
    fallback,
  );

/** A setting with an optional file path. */
export const optionalPath = (description: string): Field<string | undefined> =>
  field(v.pipe(v.string(), v.nonEmpty()), description, {
    range: "a path to a readable file",
    isPath: true,
  });

/** A host and port to listen on. A part that is not given is undefined. */
export interface Address {
  readonly host: string | undefined;
  readonly port: number | undefined;
}

/** Parses `host`, `host:port`, `:port`, `port`, `[v6]` or `[v6]:port`. Undefined when the text has none of these forms. */
export function parseAddress(text: string): Address | undefined {
  if (/^\s*\d+\s*$/.test(text)) return parseAddress(`:${text.trim()}`);
  const match = /^(?:\[([0-9A-Fa-f:.%]+)\]|([^\s:[\]]*))(?::(\d{1,5}))?$/.exec(text.trim());
  if (match === null) return undefined;
  const host = match[1] ?? match[2] ?? "";
  const port = match[3] === undefined ? undefined : Number(match[3]);
  if (port !== undefined && port > 65_535) return undefined;
  if (host === "" && port === undefined) return undefined;
  return { host: host === "" ? undefined : host, port };
}

const ADDRESS = v.pipe(
  v.string(),
  v.rawTransform<string, Address>(({ dataset, addIssue, NEVER }) => {
    const parsed = parseAddress(dataset.value);
    if (parsed !== undefined) return parsed;
    addIssue({ message: "no address" });
    return NEVER;
  }),
);
const ADDRESS_RANGE = "host, host:port, port or [v6]:port";

/** A setting with the address on which the node listens for HTTP. */
export const address = (description: string, flag: string): Field<Address> =>
  field(ADDRESS, description, { range: ADDRESS_RANGE, flag }, ":1109");

/** A setting with an optional address to listen on. */
export const optionalAddress = (description: string, flag?: string): Field<Address | undefined> =>
  field(ADDRESS, description, { range: ADDRESS_RANGE, ...(flag !== undefined && { flag }) });

/** A setting with a list of bearer tokens; undefined when it is not set. */
export const tokenList = (description: string): Field<readonly Token[] | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.rawTransform(({ dataset, addIssue, NEVER }) => {
        const parsed = parseTokens(dataset.value);
        if (parsed.ok) return parsed.value;
        addIssue({ message: parsed.error });
        return NEVER;
      }),
    ),
    description,
    {
      range:
        "token, token@scope, token@rps:burst:daily or token@scope@rps:burst:daily, separated by : or ,",
      isSecret: true,
      isExplained: true,
    },
  );

/** A setting with the base URL of web pages, or their path on the node, without a trailing slash. */
export const webAddress = (fallback: string, description: string): Field<string> =>
  field(
    v.pipe(
      v.string(),
      v.trim(),
      v.check(
        (url) => /^(\/[\w.~-]+)+\/*$/.test(url) || (/^https?:/.test(url) && URL.canParse(url)),
      ),
      v.transform((url) => url.replace(/\/+$/, "")),
    ),
    description,
    { range: "an http or https address, or a path" },
    fallback,
  );

/** A setting with a list of CORS origins, or `*`; empty by default. */
export const originList = (description: string): Field<readonly string[] | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.transform((list) => list.split(",").map((one) => one.trim())),
      v.check((origins) => origins.every((one) => one === "*" || URL.parse(one)?.origin === one)),
    ),
    description,
    { range: "origins like https://shop.example, separated by commas, or *" },
  );

/** The log levels, from the most to the least verbose. */
export const LOG_LEVELS: readonly LogLevel[] = ["debug", "info", "warn", "error"];
