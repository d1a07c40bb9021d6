// Tells which failures belong together. A list and a redrive use the same rule, so that one takes what the other has shown.

const READ_CHARS_MAX = 500;
/** The most characters of a cause, and of a header's value, that are shown and compared. */
const COMPARED_CHARS_MAX = 200;
/** A status such as `SMTP 550` is captured, because it tells causes apart. Any other match is a word. */
const WORDS =
  /(^(?:[\w.]+: )?\(?[45]\d\d(?=[ ,])|\b(?:HTTP|SMTP|status|code|errno|error)[:= ]{1,2}\d{1,3}\b(?![.-]?\w))|[\w@]+(?:[.+-][\w@]+)*/gi;
const COLOURS = /\p{Cc}\[[\d;]*m/gu;
/** A line that ends like `Error:` or `[` has not said its error yet. */
const LINE_END = /(?<=[^\s:,([{])[ \t]*[\r\n]/;
/** Ids, numbers and mail addresses, but not the name of an error. */
const isVariable = (word: string): boolean =>
  /[\d@]/.test(word) && !/(?:Error|Exception)$/.test(word);

/** The part of a text that is shown and compared. A missing one counts as empty. */
export const comparedOf = (text = ""): string => text.slice(0, COMPARED_CHARS_MAX).toWellFormed();

/** The first line of a reason, with `*` for what differs from job to job. */
export function causeOf(reason = ""): string {
  const [first = ""] = reason.slice(0, READ_CHARS_MAX).replace(COLOURS, "").split(LINE_END, 1);
  const line = first.replace(/[\s\p{Cc}\p{Cf}]+/gu, " ").trim();
  const general = line.replace(WORDS, (word, status) => (!status && isVariable(word) ? "*" : word));
  return comparedOf(general).trim() || "No reason given";
}
