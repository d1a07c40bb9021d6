// Reads the settings that are tables by name, such as `[users.NAME]`, and the secrets in them. No problem shows a value.

import * as v from "valibot";
import { bareValue, UNICODE } from "../lib/text/user-text.ts";
import type { Findings } from "./findings.ts";

/** The name of a table, which is also that of a topic. */
export const NAME = /^(?!\.\.?$)[\w.-]{1,249}$/;
/** Says what `NAME` takes. */
export const NAME_RULE = "must be 1 to 249 characters of A-Z a-z 0-9 . _ -";

const TEXTS_RULE = "must be a text or a list of texts";
/** A text or a list of texts, as a list. */
export const TextList = v.pipe(
  v.union([v.string(), v.array(v.string(TEXTS_RULE))], TEXTS_RULE),
  v.transform((texts) => [texts].flat()),
);
/** The same, and empty by default. */
export const Texts = v.optional(TextList, []);

/** The settings that are tables by name. */
export const TABLE_VARIABLES: ReadonlySet<string> = new Set([
  "RF_HOOKS",
  "RF_LISTENERS",
  "RF_USERS",
]);

/** One setting of `TABLE_VARIABLES`. */
export class Tables {
  readonly #variable: string;
  /** Such as `hooks`. */
  readonly #section: string;
  readonly #found: Findings;

  constructor(variable: string, found: Findings) {
    this.#variable = variable;
    this.#section = variable.slice("RF_".length).toLowerCase();
    this.#found = found;
  }

  /** Notes a problem. */
  readonly wrong = (why: string): [] => {
    const range = `valid ${this.#section} (${why})`;
    this.#found.problems.push({ variable: this.#variable, value: "(not shown)", range });
    return [];
  };

  /** The valid tables of a JSON object, with their names. */
  parse<Table>(
    json: string | undefined,
    schema: v.GenericSchema<unknown, Table>,
    countMax: number,
  ): (readonly [name: string, table: Table])[] {
    const [section, all] = [this.#section, objectOf(json ?? "{}")];
    if (all === undefined)
      return this.wrong(`they must be tables [${section}.NAME], or a JSON object by name`);
    if (Object.keys(all).length > countMax) return this.wrong(`at most ${countMax} are allowed`);
    return Object.entries(all).flatMap(([name, table], i) => {
      if (!NAME.test(name))
        return this.wrong(`the name of ${section.slice(0, -1)} ${i + 1} ${NAME_RULE}`);
      if (!isTable(table))
        return this.wrong(`${section}.${name} must be a table, as in [${section}.NAME]`);
      const parsed = v.safeParse(schema, table);
      if (parsed.success) return [[name, parsed.output] as const];
      return parsed.issues.flatMap((issue) =>
        this.wrong(`${section}.${name}.${v.getDotPath(issue)} ${issue.message}`),
      );
    });
  }

  /** The secrets of a table, also those in files; undefined if a file cannot be read. */
  secretsOf(
    name: string,
    table: { readonly secret: readonly string[]; readonly secret_file: readonly string[] },
    readFile: (path: string) => string | undefined,
  ): string[] | undefined {
    const contents = table.secret_file.flatMap((path) => readFile(path) ?? []);
    if (contents.length === table.secret_file.length)
      return [...table.secret, ...contents.map((content) => bareValue(content))];
    // The path is not shown: it may be a secret in the wrong place.
    this.wrong(`${this.#section}.${name}.secret_file must be a readable file in ${UNICODE}`);
    return undefined;
  }
}

const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function objectOf(json: string): Record<string, unknown> | undefined {
  try {
    const parsed: unknown = JSON.parse(json);
    return isTable(parsed) ? parsed : undefined;
  } catch {
    return undefined;
  }
}
