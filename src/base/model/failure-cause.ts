// Tells which failures belong together. A list and a redrive use the same rule, so that one takes what the other has shown.

const LINE_CHARS_MAX = 300;
/** The most characters of a cause, and of a header's value, that are shown and compared. */
const COMPARED_CHARS_MAX = 200;
/** A status such as `SMTP 550` is captured, because it tells causes apart. Any other match is a word. */
const WORDS =
  /(\b(?:HTTP|SMTP|status|code|errno|error)[:= ]{1,2}\d{1,3}\b(?![.-]?\w))|[\w@]+(?:[.+-][\w@]+)*/gi;
/** Ids, numbers and mail addresses, but not the name of an error. */
const isVariable = (word: string): boolean =>
  /[\d@]/.test(word) && !/(?:Error|Exception)$/.test(word);

/** The part of a text that is shown and compared. A missing one counts as empty. */
export const comparedOf = (text = ""): string => text.slice(0, COMPARED_CHARS_MAX).toWellFormed();

/** The first line of a reason, with `*` for what differs from job to job. */
export function causeOf(reason = ""): string {
  const [line = ""] = reason
    .trimStart()
    .slice(0, LINE_CHARS_MAX)
    .split(/[\r\n]/, 1);
  const general = line.replace(WORDS, (word, status) => (!status && isVariable(word) ? "*" : word));
  return comparedOf(general) || "No reason given";
}
