// The lists of routes, settings, commands and Kafka's requests, for the reference.

import { describeSettings } from "../../src/base/config/mod.ts";
import { ALL_APIS } from "../../src/server/kafka/protocol.ts";
import { COMMAND_LIST } from "../../src/tools/cli/table.ts";
import { paragraphs, table } from "./markdown.ts";

interface Operation {
  readonly summary: string;
  readonly tags: readonly string[];
}

interface OpenApi {
  readonly tags: readonly { readonly name: string; readonly description: string }[];
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

/** One table for each tag of the OpenAPI document, except that of the node's own pages. */
export function routes(document: string): string {
  const { tags, paths } = JSON.parse(document) as OpenApi;
  const all = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { summary, tags }]) => ({
      tags,
      row: [`\`${method.toUpperCase()} ${path}\``, summary],
    })),
  );
  return paragraphs(
    tags
      .filter(({ name }) => name !== "docs")
      .flatMap(({ name }) => [
        `### Routes: ${name}`,
        table(
          ["route", "purpose"],
          all.filter((route) => route.tags.includes(name)).map(({ row }) => row),
        ),
      ]),
  );
}

/** A range without the spellings of units and switches, which the head of the page gives once. */
const shortRange = (range: string): string =>
  range
    .replace(/^a whole number from /, "")
    .replace(/, or such a size .*/, " bytes")
    .replace(/, or such a duration .*/, " ms")
    .replace(/^0 or 1, also .*/, "0 or 1");

/** One section for each setting. */
export const settings = (): string =>
  paragraphs(
    describeSettings().flatMap(({ variable, description, range, fallback, flag }) => {
      const details = [`Range: ${shortRange(range)}.`];
      if (fallback !== undefined) details.push(`Default: \`${fallback}\`.`);
      if (flag !== undefined) details.push(`Flag: \`${flag}\`.`);
      return [`## ${variable}`, description, details.join(" ")];
    }),
  );

/** One section for each command, with its examples. */
export const commands = (): string =>
  paragraphs(
    COMMAND_LIST.flatMap(([name, { summary, examples }]) => [
      `## ayder ${name}`,
      summary,
      ["```sh", ...examples, "```"].join("\n"),
    ]),
  );

/** The requests and versions of the Kafka listener. */
export const kafkaRequests = (): string =>
  table(
    ["key", "request", "versions"],
    ALL_APIS.map(({ key, name, versions: [from, to] }) => [
      key,
      name,
      from === to ? from : `${from} to ${to}`,
    ]),
  );
