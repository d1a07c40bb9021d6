// Checks that a stream of characters is JSON, without keeping its values.

/** Python writes the last two for numbers that JSON lacks. */
const WORD = /^(?:true|false|null|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?|NaN|-?Infinity)$/;
const WORD_CHARS_MAX = 1024;
const SPACE = " \t\r\n\ufeff";

/** The order of the tokens in a sequence of objects and arrays. Its user finds the strings, and matches the brackets. */
export class JsonGrammar {
  #expected: "value" | "name" | "colon" | "end" = "value";
  #isEmpty = false;
  #word = "";

  /**
   * Whether a character may follow. Of a string, it takes only the opening quote.
   * @param isList Whether the innermost open value is an array; undefined outside all values.
   */
  accepts(char: string, isList: boolean | undefined): boolean {
    const isSpace = SPACE.includes(char);
    if (isList === undefined) {
      this.#expected = "value";
      return isSpace || char === "," || ("[{".includes(char) && this.#takeSign(char, true));
    }
    if (!isSpace && !'{}[]:,"'.includes(char)) {
      this.#word += char;
      return this.#word.length <= WORD_CHARS_MAX;
    }
    return this.#endWord() && (isSpace || this.#takeSign(char, isList));
  }

  #endWord(): boolean {
    if (this.#word === "") return true;
    const isValid = this.#expected === "value" && WORD.test(this.#word);
    [this.#word, this.#expected] = ["", "end"];
    return isValid;
  }

  #takeSign(char: string, isList: boolean): boolean {
    const [expected, wasEmpty] = [this.#expected, this.#isEmpty];
    this.#isEmpty = char === "[" || char === "{";
    switch (char) {
      case '"':
        this.#expected = expected === "name" ? "colon" : "end";
        return expected === "name" || expected === "value";
      case ":":
        this.#expected = "value";
        return expected === "colon";
      case ",":
        this.#expected = isList ? "value" : "name";
        return expected === "end";
      case "[":
      case "{":
        this.#expected = char === "[" ? "value" : "name";
        return expected === "value";
      default:
        this.#expected = "end";
        return expected === "end" || wasEmpty;
    }
  }
}
