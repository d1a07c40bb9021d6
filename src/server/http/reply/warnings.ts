// Warnings in replies: what the node accepted although the client may have meant something else.

import { isStreamed } from "./streamed-reply.ts";

/** The member `warnings` as text that continues a JSON object; empty if there are none. */
export const warningsMember = (warnings: readonly string[] = []): string =>
  warnings.length === 0 ? "" : `,"warnings":${JSON.stringify(warnings)}`;

/** Adds to the `warnings` of a JSON reply. Any other reply, and one that is sent in pieces, gets them as the header `Ayder-Warning`. */
export async function withWarnings(
  reply: Response,
  warnings: readonly string[],
): Promise<Response> {
  const isJson = reply.headers.get("content-type")?.startsWith("application/json") === true;
  if (!isJson || isStreamed(reply)) {
    for (const warning of warnings)
      reply.headers.append("ayder-warning", warning.replace(/[^ -~]/g, "?"));
    return reply;
  }
  // Edit the text: numbers beyond 2^53 would not survive parsing.
  const text = (await reply.text()).trimEnd();
  const { warnings: own = [] } = JSON.parse(text) as { readonly warnings?: readonly string[] };
  const member = warningsMember(own);
  const at = member === "" ? text.length - 1 : text.lastIndexOf(member);
  const all = warningsMember([...own, ...warnings]);
  reply.headers.delete("content-length");
  return new Response(`${text.slice(0, at)}${all}${text.slice(at + member.length)}\n`, reply);
}
