// `ayder produce`: writes the lines of standard input as records.

import { limits } from "../../../base/config/mod.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { BadInput } from "../import/bad-input.ts";
import { inputLines } from "../import/input-lines.ts";
import type { Located } from "../import/json-values.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { fromBase64, type Plan, queryOf } from "./plan.ts";

/** Maximum body size of one produce request in bytes. A longer line is sent in a request of its own. */
const REQUEST_BYTES = 1 << 20;

/** Builds the request of `ayder produce`, and the function that runs the command. */
export function produce({ values, words: [topic = ""] }: Given<"produce">): Plan {
  const { partition, headers, b64: isBase64 } = values;
  const key = isBase64 && values.key !== undefined ? fromBase64("--key", values.key) : values.key;
  const asked = { key, partition, headers, encoding: isBase64 ? "b64" : undefined };
  const path = `/broker/topics/${encodeURIComponent(topic)}/produce-ndjson`;
  const act = `write to ${topic}`;
  return {
    request: { act, method: "POST", path: path + queryOf(asked), body: "stdin" },
    run: async ({ output, connection, isJson }) => {
      const ask = connection.asking(act);
      if (process.stdin.isTTY) output.complain("Type one record per line. Ctrl-D ends the command");
      let stored = 0;
      const warned = new Set<string>();
      const store = async (lines: readonly Located[]): Promise<void> => {
        // Each request has its own idempotency key, so it can be retried when its reply is lost.
        const query = queryOf({ ...asked, idempotency_key: crypto.randomUUID() });
        const body = Buffer.from(`${lines.map(({ text }) => text).join("\n")}\n`, "latin1");
        const reply = await ask<Wire.Produced>(path + query, body);
        stored += reply.count;
        if (reply.created === true && !isJson) output.complain(`Created the topic ${topic}`);
        for (const warning of reply.warnings ?? []) {
          // Requests differ in the lines and counts that their warnings name.
          const kind = warning.replaceAll(/\d+/g, "");
          if (warned.has(kind)) continue;
          warned.add(kind);
          output.progress("");
          output.complain(warning);
        }
        if (isJson) output.print(JSON.stringify(reply));
        else output.progress(`${stored} records stored`);
      };
      try {
        for await (const lines of inputLines(process.stdin, (warning) => output.complain(warning)))
          for (const request of requestsOf(lines)) await storeUpToTooLong(request, store);
      } catch (cause) {
        if (!(cause instanceof BadInput)) throw cause;
        const message = `${cause.message}\n${stored} records before it are stored in ${topic}`;
        throw new FatalError("check_failed", message, { cause });
      }
      output.progress("");
      if (!isJson) output.print(`${stored} records stored in ${topic}`);
    },
  };
}

/** Groups lines into requests of limited size. */
function* requestsOf(lines: readonly Located[]): Generator<readonly Located[]> {
  let [start, bytes] = [0, 0];
  for (const [at, { text }] of lines.entries()) {
    const isFull = bytes + text.length >= REQUEST_BYTES || at - start === limits.NDJSON_RECORDS_MAX;
    if (isFull && at > start) {
      yield lines.slice(start, at);
      [start, bytes] = [at, 0];
    }
    bytes += text.length + 1;
  }
  if (start < lines.length) yield lines.slice(start);
}

/** Stores lines. If the node finds them too large, halves them, until it throws `BadInput` for the one line that is. */
async function storeUpToTooLong(
  lines: readonly Located[],
  store: (lines: readonly Located[]) => Promise<void>,
): Promise<void> {
  try {
    await store(lines);
  } catch (error) {
    if (!(error instanceof NodeUnavailable)) throw error;
    const { error: code, message } = error.refusal;
    if (code !== "payload_too_large") throw error;
    if (lines.length === 1)
      throw new BadInput(`is too long: 413 ${code} ${message}`, lines[0]?.line);
    await storeUpToTooLong(lines.slice(0, lines.length >> 1), store);
    await storeUpToTooLong(lines.slice(lines.length >> 1), store);
  }
}
