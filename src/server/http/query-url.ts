// Parses the query of a request's URL. The rest comes from the header Host, which can be missing or invalid.

/** A URL that has only the query of `url`. */
export const queryUrlOf = (url: string): Pick<URL, "search" | "searchParams"> =>
  new URL(/\?.*/s.exec(url)?.[0] ?? "", "http://localhost");
