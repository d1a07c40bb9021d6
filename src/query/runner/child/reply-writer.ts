// Sends the text of a query's reply from the query process to the node in chunks. The last chunk goes with the query's final message.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Coverage } from "../messages.ts";
import type { NodeChannel } from "./node-channel.ts";

/** Number of buffered characters at which the query process sends a chunk of its reply to the node. */
const PART_CHARS = 65_536;

/** Buffers the text of one query's reply, and sends it to the node in chunks. */
export class ReplyWriter {
  readonly #node: NodeChannel;
  readonly #coverage: Coverage;
  #text = "";

  constructor(node: NodeChannel, coverage: Coverage = {}) {
    this.#node = node;
    this.#coverage = coverage;
  }

  write(text: string): void {
    this.#text += text;
    if (this.#text.length < PART_CHARS) return;
    this.end();
    this.#node.ask({ ask: "send", ...this.#coverage });
  }

  /** Writes the remaining text of a query's reply into the body of the next message to the node. */
  end(): Coverage {
    this.#node.body.raw(encodeText(this.#text));
    this.#text = "";
    return this.#coverage;
  }
}
