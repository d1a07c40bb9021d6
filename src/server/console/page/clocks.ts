// The two time zones in which the console shows times: the browser's, and UTC for the results of SQL.

/** Writes the times of one zone. */
export class Clock {
  /** Undefined: the browser's zone. */
  readonly timeZone: string | undefined;

  constructor(timeZone?: string) {
    this.timeZone = timeZone;
  }

  /** A moment with its milliseconds: 2026-01-31 14:05:09.250. */
  exact(timeMs: number): string {
    const text = new Date(timeMs).toLocaleString("sv-SE", { timeZone: this.timeZone });
    return `${text}.${String(new Date(timeMs).getUTCMilliseconds()).padStart(3, "0")}`;
  }

  /** A moment with the name of its zone, and with milliseconds if it has any: 2026-01-31 14:05:09 UTC. */
  named(timeMs: number): string {
    const zone = new Intl.DateTimeFormat("en-GB", {
      timeZone: this.timeZone,
      timeZoneName: "short",
    })
      .formatToParts(timeMs)
      .find(({ type }) => type === "timeZoneName");
    return `${this.exact(timeMs).replace(/\.000$/, "")} ${zone?.value}`;
  }
}

/** The clock of the browser. */
export const LOCAL = new Clock();

/** The clock of SQL. */
export const UTC = new Clock("UTC");
