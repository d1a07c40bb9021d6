// Sends the text of a reply to the node in chunks. The last chunk goes with the final message of the request.

import { encodeText } from "../../lib/bytes.ts";
import type { Coverage } from "../messages.ts";
import type { NodeChannel } from "./node-channel.ts";

/** Number of buffered characters at which a chunk of the reply is sent. */
const PART_CHARS = 65_536;

/** Buffers the text of one reply and sends it to the node in chunks. */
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

  /** Writes the remaining text into the body of the next message to the node. */
  end(): Coverage {
    this.#node.body.raw(encodeText(this.#text));
    this.#text = "";
    return this.#coverage;
  }
}
