// The connection of a query process to its node: standard input and output. Reads and writes block, because the process has
// nothing else to do meanwhile.

import { readSync, writeSync } from "node:fs";
import {
  type Instruction,
  type Message,
  MessageReader,
  MessageWriter,
  type Question,
} from "../messages.ts";

const STDIN = 0;
const STDOUT = 1;

/** Thrown in a query process to abandon a request that the node has cancelled. */
export class Dropped extends Error {}

/** The query process's end of its connection to the node: receives requests, and asks the node for data. */
export class NodeChannel {
  readonly #reader = new MessageReader<Instruction>();
  readonly #writer = new MessageWriter<Question>();

  /** The buffer for the body of the query process's next message to the node. */
  get body(): MessageWriter<Question>["bytes"] {
    return this.#writer.bytes;
  }

  /** Waits for a message from the node. Exits the query process when the node has closed the connection. */
  receive(): Message<Instruction> {
    for (;;) {
      const message = this.#reader.take();
      if (message !== undefined) return message;
      const { free } = this.#reader;
      const count = readSync(STDIN, free, 0, free.length, null);
      if (count === 0) process.exit(0);
      this.#reader.received(count);
    }
  }

  /** Sends the final message of a failed query to the node, and discards the message body written so far. */
  fail(question: Question): void {
    this.#writer.discard();
    this.send(question);
  }

  send(question: Question): void {
    const message = this.#writer.end(question);
    for (let at = 0; at < message.length; ) at += writeSync(STDOUT, message, at);
  }

  /** Sends a message from the query process to the node, and returns the answer. Throws `Dropped` when the node cancels the query. */
  ask(question: Question): { readonly answer: unknown; readonly body: Uint8Array } {
    this.send(question);
    const { head, body } = this.receive();
    if (!("answer" in head)) throw new Dropped();
    return { answer: head.answer, body };
  }
}
