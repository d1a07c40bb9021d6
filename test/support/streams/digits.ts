// Reads JSON so that tests compare the digits of its numbers, where `JSON.parse` would round them to doubles.

/** A number in a spelling that depends only on its value: `1.50` and `15e-1` are equal, and so are `0` and `-0`. */
export class Digits {
  readonly text: string;

  /** Throws if `number` is no number in decimal notation. */
  constructor(number: string) {
    const parts = /^(-?)(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i.exec(number);
    if (parts === null) throw new Error(`${number} is no number`);
    const [, sign, whole, fraction = "", exponent = "0"] = parts;
    const all = `${whole}${fraction}`.replace(/^0+/, "");
    const digits = all.replace(/0+$/, "");
    const power = Number(exponent) - fraction.length + all.length - digits.length;
    this.text = digits === "" ? "0" : `${sign}${digits}${power === 0 ? "" : `e${power}`}`;
  }
}

/** Parses JSON, with `Digits` for its numbers. */
export const parseDigits = (json: string): unknown =>
  JSON.parse(json, (_, value, context?: { readonly source?: string }) =>
    typeof value === "number" ? new Digits(context?.source ?? "") : value,
  );
