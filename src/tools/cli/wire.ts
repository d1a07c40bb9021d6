// Converts field names to the snake_case of the HTTP API, for commands with `--json`.

/** Returns the same object with all field names in snake_case, at every level. */
export const inSnakeCase = (details: object): object =>
  Array.isArray(details)
    ? details.map(converted)
    : Object.fromEntries(
        Object.entries(details).map(([name, value]) => [
          name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
          converted(value),
        ]),
      );

const converted = (value: unknown): unknown =>
  typeof value === "object" && value !== null ? inSnakeCase(value) : value;
