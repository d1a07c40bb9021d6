// Says the node's refusal of a parameter in the words and units of a form.

import { AyderError } from "../../../client/mod.ts";
import { inWords } from "./format.ts";
import { codeOf, wordsOf } from "./node.ts";

/** The labels of a form's fields, by the parameters that they fill. */
export type Labels = Readonly<Record<string, string>>;

const RANGE = /(?:a whole number )?from (\d+) to (\d+)/;

const bound = (ms: string): string => (ms === "0" ? ms : inWords(Number(ms)));

/** The message of an error, which names a field instead of its parameter. */
export function refusalOf(error: unknown, labels: Labels = {}): string {
  // The node may speak of a read, with which the change begins.
  if (codeOf(error) === "no_quorum" || codeOf(error) === "not_leader")
    return "A change needs a leader with a majority of the nodes, and this node reaches none";
  const words = wordsOf(error);
  const path = error instanceof AyderError ? String(error.reply["parameter"]) : "";
  // The items of a list have one field.
  const parameter = path.replace(/(\.\d+|\[\d+\])$/, "");
  const [label, rule] = [labels[parameter], /^Parameter .*: it (.*)/s.exec(words)?.[1]];
  if (label === undefined || rule === undefined) return words;
  const inUnits = parameter.endsWith("_ms")
    ? rule.replace(RANGE, (_, least, most) => `from ${bound(least)} to ${bound(most)}`)
    : rule;
  return `${label} ${inUnits.replace(/\b[a-z]+_[a-z_]+\b/g, (other) => labels[other]?.toLowerCase() ?? other)}`;
}

/** The message of an action that has failed. It tells if the action may have happened. */
export function failureOf(error: unknown, labels?: Labels): string {
  const words = refusalOf(error, labels);
  return error instanceof AyderError && error.isOutcomeUnknown
    ? `${words.replace(/\.$/, "")}. The action may have happened all the same.`
    : words;
}
