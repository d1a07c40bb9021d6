// Tells a mistyped variable of the node from those of other software, which uses the prefix `RF_` too.

import { nearestOf } from "../lib/text/nearest.ts";
import { VARIABLES } from "./schema.ts";

/** A name may have one wrong letter for this many letters, and `SLIPS_MAX` at most. */
const LETTERS_PER_SLIP = 4;
const SLIPS_MAX = 2;

const SERVICE_VARIABLE = /_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_[A-Z]+)?)$/;

/** Whether Kubernetes has added a variable for a service. One named `rf-http` even gets `RF_HTTP_PORT`. */
export const isOfService = (name: string, value: string): boolean =>
  SERVICE_VARIABLE.test(name) || (name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value));

const wordsOf = (name: string): readonly string[] => name.split(/[_.-]+/).slice(1);

/**
 * The setting that an unknown name evidently means: one with nearly the same letters, or with the same words but one.
 * @param name In upper case, with `RF_`.
 */
export function settingNear(name: string): string | undefined {
  const words = wordsOf(name);
  const letters = words.join("");
  const byLetters = new Map(VARIABLES.map((known) => [wordsOf(known).join(""), known]));
  byLetters.delete("");
  const slips = Math.min(SLIPS_MAX, Math.floor(letters.length / LETTERS_PER_SLIP));
  const alike = byLetters.get(nearestOf(letters, byLetters.keys(), slips));
  if (alike !== undefined) return alike;
  const related = [...byLetters.values()].filter((known) => sharesWords(words, wordsOf(known)));
  return nearestOf(name, related) || undefined;
}

function sharesWords(given: readonly string[], known: readonly string[]): boolean {
  // A single word, as in RF_TOKEN, says too little.
  if (given.length < 2 || Math.abs(given.length - known.length) > 1) return false;
  // The settings abbreviate words, such as CERT and DIR.
  const shared = known.filter((word) => given.some((one) => one.startsWith(word)));
  return shared.length >= Math.min(given.length, known.length);
}
