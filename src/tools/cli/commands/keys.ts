// `ayder kv`: reads, writes, lists and watches keys.

import { isUtf8 } from "node:buffer";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import { ageText, printBytes } from "../terminal.ts";
import { followEvents } from "./events.ts";
import {
  fromBase64,
  needed,
  type Plan,
  printOutcome,
  printRows,
  queryOf,
  type Session,
  sendForJson,
} from "./plan.ts";
import { durationOption } from "./topics.ts";

type Content = { readonly value: string } | { readonly value_b64: string };

/** Converts the base64 value of a key to text for printing, or keeps the base64 when the value is not text. */
function contentOf(base64: string): Content {
  const bytes = Buffer.from(base64, "base64");
  return isUtf8(bytes) ? { value: bytes.toString() } : { value_b64: base64 };
}

/** Decodes a key that is given as base64: no argument can contain NUL. */
function keyFromBase64(text: string): string {
  const bytes = fromBase64("<key>", text);
  if (isUtf8(bytes)) return decodeText(bytes);
  throw new FatalError("invalid_arguments", `<key> ${text}: must be the base64 of a text in UTF-8`);
}

/** Builds the request of `ayder kv`, and the function that runs the command. */
export function keys({ values, words }: Given<"kv">): Plan {
  const [action, namespace = "", text, value] = words;
  const name = values.b64 && text !== undefined ? keyFromBase64(text) : text;
  const space = `/kv/${encodeURIComponent(namespace)}`;
  if (action === "list") return list(namespace, space, name);
  if (action === "watch") return watch(namespace, space, name);
  const key = needed("kv", "<key>", name);
  // A URL resolves these names, even if they are percent-encoded.
  if ([namespace, key].some((part) => part === "." || part === ".."))
    throw new FatalError("invalid_arguments", "A namespace or a key cannot be . or ..");
  const path = `${space}/${encodeURIComponent(key)}`;
  const what = `${namespace}/${key}`;
  const { cas, raw: isRaw } = values;
  if (action === "get") return get(what, path, isRaw);
  if (action === "delete") {
    const request = {
      act: `delete the key ${what}`,
      method: "DELETE",
      path: path + queryOf({ cas }),
    } as const;
    return {
      request,
      run: async (session) => {
        const reply = await sendForJson<Wire.KeyDeleted>(session, request);
        printOutcome(session, reply, reply.deleted ? `Deleted ${what}` : `${what} has no value`);
      },
    };
  }
  const bytes = value === undefined ? undefined : Buffer.from(value);
  const ttlMs = durationOption("ttl", values.ttl);
  const request = {
    act: `write the key ${what}`,
    method: "PUT",
    path: path + queryOf({ cas, ttl_ms: ttlMs }),
    body: bytes ?? "stdin",
  } as const;
  return {
    request,
    run: async (session) => {
      const body = bytes ?? (await Bun.stdin.bytes());
      const reply = await sendForJson<Wire.KeyPut>(session, { ...request, body });
      printOutcome(session, reply, `Stored ${what} with cas ${reply.cas}`);
    },
  };
}

function get(what: string, path: string, isRaw: boolean): Plan {
  const request = { act: `read the key ${what}`, path };
  return {
    request,
    run: async (session) => {
      const { value, cas } = await sendForJson<Wire.KeyValue>(session, request);
      if (isRaw) printBytes(session.output, Buffer.from(value, "base64"), "");
      else {
        const shown = contentOf(value);
        const text = "value" in shown ? shown.value : shown.value_b64;
        printOutcome(session, { ...shown, cas }, text);
      }
    },
  };
}

function list(namespace: string, space: string, prefix: string | undefined): Plan {
  const requestAfter = (after: string | undefined) => ({
    act: `list the keys of ${namespace}`,
    path: `${space}${queryOf({ prefix, limit: 1000, values: 1, after })}`,
  });
  return {
    request: requestAfter(undefined),
    run: async (session) => {
      const found: (Omit<Wire.KeyEntry, "value"> & Content)[] = [];
      for (let after: string | undefined; ; ) {
        const page = await sendForJson<Wire.KeyEntryPage>(session, requestAfter(after));
        for (const { value, ...rest } of page.keys) found.push({ ...rest, ...contentOf(value) });
        if (page.next_after === null) break;
        after = page.next_after;
      }
      printRows(session, found, ["KEY", "CAS", "EXPIRES", "VALUE"], (row) => [
        row.key,
        row.cas,
        row.ttl_ms === 0 ? "-" : `in ${ageText(row.ttl_ms)}`,
        "value" in row ? row.value : row.value_b64,
      ]);
    },
  };
}

function watch(namespace: string, space: string, prefix: string | undefined): Plan {
  const request = {
    act: `watch the keys of ${namespace}`,
    path: `${space}${queryOf({ watch: 1, prefix })}`,
    accept: "text/event-stream",
  };
  return {
    request,
    run: (session) =>
      followEvents(session, request, ({ name, data }) => printChange(session, name, data)),
  };
}

function printChange({ output, isJson }: Session, name: string, data: string): void {
  const { value, ...rest } = JSON.parse(data) as Partial<Wire.KeyEntry>;
  const shown = value === undefined ? {} : contentOf(value);
  if (isJson) {
    output.print(JSON.stringify({ event: name, ...rest, ...shown }));
    return;
  }
  const text = "value" in shown ? shown.value : "value_b64" in shown ? shown.value_b64 : "";
  output.print(
    `${output.style.dim(name.padEnd(7))}  ${output.style.bold(String(rest.key))}  ${text}`,
  );
}
