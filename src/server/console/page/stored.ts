// All that the browser keeps for a user. No other file stores anything, so `forgetUser` misses nothing.

const PREFIX = "ayder.";
/** The item in which Swagger UI keeps its token. */
const SWAGGER_ITEM = "authorized";

/** A text that `store` has kept. */
export const stored = (name: string): string | undefined =>
  localStorage.getItem(PREFIX + name) ?? undefined;

/** Keeps a text as long as the user's token. */
export const store = (name: string, text: string): void =>
  localStorage.setItem(PREFIX + name, text);

/** Removes what the node's pages have kept. Behind a proxy, other items may belong to other programs. */
export function forgetUser(): void {
  for (const storage of [localStorage, sessionStorage])
    for (const item of Object.keys(storage))
      if (item.startsWith(PREFIX) || item === SWAGGER_ITEM) storage.removeItem(item);
}
