// Finds the message type of a Protobuf record in Confluent's wire format. Its frame is followed by message indexes: the
// path to a possibly nested type. Some writers, such as the registry client of KafkaJS, leave them out.

import type { DescMessage } from "@bufbuild/protobuf";
import type { Tap } from "./avro-tap.ts";
import { DecodeError } from "./decoder.ts";
import { impliedEntries } from "./proto-parse.ts";
import { isEntryOf } from "./proto-values.ts";
import { fitsExactly } from "./proto-wire.ts";

/** Finds the nested type that an index names. */
export type NestedAt = (outer: DescMessage, index: number) => DescMessage | undefined;

/** A message begins with a tag, which is at least this. As a count of indexes it means a type that is nested four deep. */
const TAG_MIN = 8;
/** A record without indexes is tried with each type of its schema, if that has at most this many. */
const TRIED_MAX = 200;
const UNINDEXED = "It has no message indexes";

/** All message types of a `.proto` file. Nested messages follow the message that contains them. */
export const withNested = (messages: readonly DescMessage[]): DescMessage[] =>
  messages.flatMap((message) => [message, ...withNested(message.nestedMessages)]);

/**
 * Confluent's indexes count the hidden entry types of maps. Its Java client leaves them out if it normalizes schemas, which
 * shows only when the index would name such a type.
 */
export const nestedAt: NestedAt = ({ proto, nestedMessages }, index) => {
  const counted = proto.nestedType[index];
  return nestedMessages.find((nested) => nested.proto === counted) ?? nestedMessages[index];
};

/**
 * Registries print fields before nested messages, so the text does not tell how many entry types of maps the writer counted
 * before a message. A guess would give a sibling's fields without an error.
 */
export const storedNestedAt: NestedAt = (outer, index) => {
  const maps = outer.proto.nestedType.filter((type) => impliedEntries.has(type)).length;
  if (maps === 0) return nestedAt(outer, index);
  const [only, other] = outer.nestedMessages.filter((_, at) => at <= index && index <= at + maps);
  if (other === undefined) return only;
  throw new DecodeError(
    `Its index can mean ${only?.name} or ${other.name}, because ${outer.name} has map fields`,
  );
};

/** Finds the types of the records of one schema. */
export class TypeFinder {
  readonly #messages: readonly DescMessage[];
  readonly #inside: NestedAt;
  #writable: readonly DescMessage[] | undefined;

  constructor(messages: readonly DescMessage[], inside: NestedAt) {
    this.#messages = messages;
    this.#inside = inside;
  }

  /** Moves the tap from the end of the frame to the message. @throws DecodeError unless the record has exactly one reading. */
  find(tap: Tap): DescMessage {
    const start = tap.at;
    if ((tap.bytes[start] ?? TAG_MIN) < TAG_MIN) {
      const type = this.#indexed(tap);
      if (type === undefined) throw new DecodeError("Its schema has no message at this position");
      return type;
    }
    const deep = this.#indexed(tap);
    const [only, other] = this.#fitting(tap.bytes.subarray(start), deep !== undefined);
    if (deep !== undefined) {
      if (only === undefined) return deep;
      if (fitsExactly(deep, tap.bytes.subarray(tap.at)))
        throw new DecodeError(
          `It fits ${deep.name} with message indexes, and ${only.name} without`,
        );
    }
    if (only === undefined)
      throw new DecodeError(`${UNINDEXED}, and fits no message of its schema`);
    if (other !== undefined)
      throw new DecodeError(`${UNINDEXED}, and fits both ${only.name} and ${other.name}`);
    tap.at = start;
    return only;
  }

  /** Undefined: the bytes are not the path to a type. An empty path means the first one. */
  #indexed(tap: Tap): DescMessage | undefined {
    const length = index(tap);
    if (length < 0) return undefined;
    let found = this.#messages[length > 0 ? index(tap) : 0];
    for (let i = 1; i < length && found !== undefined; i++) {
      const at = index(tap);
      found = at < 0 ? undefined : this.#inside(found, at);
    }
    return found;
  }

  #fitting(message: Uint8Array, mayBeIndexed: boolean): readonly DescMessage[] {
    this.#writable ??= withNested(this.#messages).filter(
      (type) => !type.parent?.fields.some((field) => field.message === type && isEntryOf(field)),
    );
    if (this.#writable.length <= TRIED_MAX)
      return this.#writable.filter((type) => fitsExactly(type, message));
    if (mayBeIndexed) return [];
    throw new DecodeError(`${UNINDEXED}, and its schema has over ${TRIED_MAX} messages`);
  }
}

/** Reads a zigzag varint of up to four bytes. Negative: there is none. */
function index(tap: Tap): number {
  let zigzag = 0;
  for (let shift = 0; shift < 28 && !tap.isAtEnd; shift += 7) {
    const byte = tap.byte();
    zigzag |= (byte & 127) << shift;
    if (byte < 128) return zigzag % 2 === 0 ? zigzag / 2 : -1;
  }
  return -1;
}
