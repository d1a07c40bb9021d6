// Reads the XML in which S3 and STS answer.

/** A service's name for an error or a storage class; empty if it is anything else, which must not reach a message. */
export const nameOf = (value: unknown): string =>
  /^[\w.]{1,64}$/.exec(String(value ?? ""))?.[0] ?? "";

/** The content of a document's root: an element is a text or an object, and a repeated one a list. Undefined if it is no XML. */
export function xmlOf(text: string): ReturnType<typeof JSON.parse> {
  try {
    return Object.values(Bun.XML.parse(text))[0];
  } catch {
    return undefined;
  }
}
