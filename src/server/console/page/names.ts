// Sets names off from the sentences that they stand in. A sentence stays a string, in which two invisible characters enclose each name.

import type { Problem } from "../../http/schemas/reply-types.ts";

/** Unicode's isolates. They also keep a name in a right-to-left script from reordering its sentence. */
const [OPEN, CLOSE] = ["\u2068", "\u2069"];
/** Splits a sentence into plain parts and names, in turn. */
export const NAME = /\u2068([^\u2069]*)\u2069/;

/** A sentence without the marks of its names. */
export const unmarked = (text: string): string => text.replace(/[\u2068\u2069]/g, "");

/** A name for a sentence that `Words` shows. */
export const named = (name: string | null | undefined): string =>
  OPEN + (name ?? "").replace(/[\u2068\u2069]/g, "\ufffd") + CLOSE;

/** A text as a pattern that matches only itself. */
export const literal = (text: string): string => text.replace(/\W/g, "\\$&");

/** The words after which the node's sentences have a name. */
const LEADS =
  "[Nn]ode|[Tt]opic|[Gg]roup|[Qq]ueue|[Nn]amespace|schedule|scope|named|of|in|on|for|while";

/** Marks the given names in a sentence of the node. A name may be any word, so it counts only after a word that leads to one. */
export function withNames(sentence: string, names: readonly (string | undefined)[]): string {
  const known = names.flatMap((name) => (name ? literal(name) : []));
  if (known.length === 0 || sentence.includes(OPEN)) return sentence;
  const place = `(?<=\\b(?:${LEADS}) )(?:${known.join("|")})(?=[.,:]?(?: |$))`;
  return sentence.replace(new RegExp(place, "g"), named);
}

/** A problem's message with its names marked. */
export function sentenceOf({ message, node, topic, group, queue, scope }: Problem): string {
  const own = queue ?? group;
  // The node cuts long names, and has no field for those of schedules, transactions and hooks.
  const subject = `${own === undefined ? "" : `${literal(own)}|`}.+?`;
  const ends = `${topic === undefined ? "" : ` of ${literal(topic)} |`} has | reads, | falls `;
  const lead = new RegExp(`^(Queue|Group|Schedule|Transaction|Hook) (${subject})(?=${ends})`, "s");
  const [start = "", kind, name] = lead.exec(message) ?? [];
  const rest = withNames(message.slice(start.length), [topic, node, scope]);
  return start === "" ? rest : `${kind} ${named(name)}${rest}`;
}
