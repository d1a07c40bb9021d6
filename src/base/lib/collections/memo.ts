// Shares one result among the many callers that ask for the same text.

/** Returns `make` with a memory of up to `max` results. Nobody may change a result. */
export function memoized<T>(max: number, make: (text: string) => T): (text: string) => T {
  const made = new Map<string, T>();
  return (text) => {
    const known = made.get(text);
    if (known !== undefined) return known;
    if (made.size >= max) made.clear();
    const result = make(text);
    made.set(text, result);
    return result;
  };
}
