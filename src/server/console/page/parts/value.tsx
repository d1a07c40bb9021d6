// Shows keys and values: JSON in colours with its exact numbers, text as it is, and bytes. All of it stays text.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { indented, isJson } from "../exact-json.ts";
import { size } from "../format.ts";
import { literal } from "../names.ts";

/** Characters of a value in one line of a list. */
const PREVIEW_CHARS = 240;
/** A match after so many characters may be out of sight, so its line begins shortly before it. */
const [LATE_CHARS, LEAD_CHARS] = [32, 10];
/** Characters or bytes that are shown at first, and more with each click. A megabyte at once would hold up the page. */
const STEP_CHARS = 20_000;
const STEP_BYTES = 4096;
const ROW_BYTES = 16;

const TOKEN = /("(?:[^"\\]|\\.)*"?)(\s*:)?|-?\d[\d.eE+-]*|\b(?:true|false|null)\b/g;

/** Decodes base64; null stays null. */
export const bytesOf = (base64: string | null): Uint8Array | null =>
  base64 === null ? null : Uint8Array.fromBase64(base64);

/** The text of bytes; undefined if they are not UTF-8 or have control characters. @param isCut Their end may lie inside a character. */
export function textOf(bytes: Uint8Array, isCut = false): string | undefined {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, {
      stream: isCut,
    });
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

function coloured(json: string): ComponentChildren[] {
  const parts: ComponentChildren[] = [];
  let from = 0;
  for (const { 0: token, 1: text, 2: colon, index } of json.matchAll(TOKEN)) {
    const kind =
      text === undefined ? (/^[-\d]/.test(token) ? "number" : "word") : colon ? "name" : "text";
    parts.push(json.slice(from, index), <span class={`json-${kind}`}>{text ?? token}</span>);
    from = index + (text ?? token).length;
  }
  return [...parts, json.slice(from)];
}

const hex = (bytes: Uint8Array): string => bytes.toHex().replace(/..(?!$)/g, "$& ");

function dump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += ROW_BYTES) {
    const row = bytes.subarray(at, at + ROW_BYTES);
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, "·");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(row).padEnd(3 * ROW_BYTES)} ${letters}`);
  }
  return lines.join("\n");
}

/** A key or a value. */
interface Content {
  readonly bytes: Uint8Array | null;
  /** The JSON text that a schema makes of the bytes. */
  readonly decoded?: string | undefined;
}

/** The line around a search's match; undefined if the beginning of the text shows it, or if it has none. */
function excerptOf({ bytes, decoded }: Content, sought: string): VNode | undefined {
  const text = decoded ?? (bytes && textOf(bytes, true)) ?? "";
  const at = text.search(new RegExp(literal(sought), "i"));
  if (at < LATE_CHARS) return undefined;
  const end = at + sought.length;
  return (
    <code>
      …{text.slice(at - LEAD_CHARS, at)}
      <mark>{text.slice(at, end)}</mark>
      {text.slice(end, end + PREVIEW_CHARS)}
    </code>
  );
}

/** The beginning of a key or a value, in one line. @param sought The text of a search, which the line shows. */
export function Preview({
  bytes,
  decoded,
  sought,
}: Content & { readonly sought?: string | undefined }): VNode {
  const excerpt = sought && excerptOf({ bytes, decoded }, sought);
  if (excerpt) return excerpt;
  if (decoded !== undefined) return <code>{coloured(decoded.slice(0, PREVIEW_CHARS))}</code>;
  if (bytes === null || bytes.length === 0)
    return <i class="quiet">{bytes === null ? "null" : "empty"}</i>;
  const text = textOf(bytes.subarray(0, PREVIEW_CHARS), bytes.length > PREVIEW_CHARS);
  if (text === undefined)
    return <code class="quiet">{hex(bytes.subarray(0, PREVIEW_CHARS / 3))}</code>;
  return <code>{/^\s*[[{]/.test(text) ? coloured(text) : text}</code>;
}

type Form = "Decoded" | "JSON" | "Text" | "Bytes";

/** A whole value, in the form that fits it or that the user chooses. */
export function ValueView({ bytes, decoded }: Content): VNode {
  const [chosen, choose] = useState<Form>();
  const [steps, setSteps] = useState(1);
  const texts = useMemo((): Partial<Record<Form, string>> => {
    if (decoded !== undefined) return { Decoded: indented(decoded) };
    const text = bytes === null ? undefined : textOf(bytes);
    return text === undefined ? {} : { ...(isJson(text) && { JSON: indented(text) }), Text: text };
  }, [bytes, decoded]);
  if (bytes === null || bytes.length === 0) return <Preview bytes={bytes} />;
  const forms = [...(Object.keys(texts) as Form[]), "Bytes" as const];
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : (forms[0] ?? "Bytes");
  const text = texts[form];
  const shown = text?.slice(0, steps * STEP_CHARS) ?? dump(bytes.subarray(0, steps * STEP_BYTES));
  const hasMore =
    text === undefined ? bytes.length > steps * STEP_BYTES : text.length > shown.length;
  return (
    <div class="value">
      <div class="forms">
        {forms.map((one) => (
          <button key={one} type="button" aria-pressed={one === form} onClick={() => choose(one)}>
            {one}
          </button>
        ))}
        <span class="quiet">{size(bytes.length)}</span>
      </div>
      <pre class={form === "Bytes" ? "" : "wrapped"}>
        {form === "JSON" || form === "Decoded" ? coloured(shown) : shown}
      </pre>
      {hasMore && (
        <button type="button" onClick={() => setSteps(2 * steps)}>
          Show more
        </button>
      )}
    </div>
  );
}
