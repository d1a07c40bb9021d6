// A model of the webhook events in a committed log. It learns of an event from its record, and finds its period by itself.

import { decodeText, encodeText, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { COMMAND, CommandCursor } from "../../../src/base/model/command-codec.ts";
import { KEYED_TABLE } from "../../../src/base/model/keyed-commands.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, type EntryHeader } from "../../../src/engine/log/mod.ts";
import { HOOK_KEY_FIXED_BYTES } from "../../../src/engine/topics/hook-events.ts";
import type { EventLocation, TopicsState } from "../../../src/engine/topics/mod.ts";
import { claim } from "../shadow.ts";

/** The topics that get events. */
export const HOOKED_TOPICS: readonly string[] = ["hooked-a", "hooked-b"];

/** One delivery of an event. The value of its record begins with its number. */
export interface Copy {
  readonly event: string;
  readonly rememberMs: number;
  isRefused: boolean;
  isStored: boolean;
}

/** The record of an event. */
export interface Stored extends EventLocation {
  readonly topicId: number;
  readonly copy: Copy;
  readonly term: number;
  readonly untilMs: number;
  /** The index of the entry that ends the memory of it. */
  forgottenAt: number;
}

/** The digest that all copies of an event have. */
export const digestOf = (event: string): Uint8Array =>
  encodeText(event.padEnd(HOOK_KEY_FIXED_BYTES));

/** The events after the last committed entry. */
export class HookLedger {
  /** What the log has reached: records, those of an event that had expired, and events forgotten by time or with their topic. */
  readonly counts = { stored: 0, storedAgain: 0, expired: 0, gone: 0 };
  /** All deliveries, by number. */
  readonly copies: Copy[] = [];
  readonly remembered = new Set<Stored>();
  /** The timestamp of the last entry. */
  timeMs = 0;
  readonly #records = new Map<string, Stored[]>();
  readonly #hookedIds = new Set<number>();

  /** All records of an event in a topic, from the oldest. */
  recordsOf(topicId: number, event: string): readonly Stored[] {
    return this.#records.get(`${topicId} ${event}`) ?? [];
  }

  /** Judges the next entry, and the state after it. */
  take(header: EntryHeader, bytes: Uint8Array, state: TopicsState): void {
    this.timeMs = header.timestampMs;
    if (header.kind === ENTRY_KIND.commands) this.#read(header, bytes);
    const size = [...state.hookEvents.values()].reduce((sum, events) => sum + events.size, 0);
    const where = `Entry ${header.index}`;
    claim(
      size === this.remembered.size,
      `${where} leaves ${size} events, not ${this.remembered.size}`,
    );
    for (const { topicId, copy, partition, offset } of this.remembered) {
      const found = state.hookEvents.get(topicId)?.find(digestOf(copy.event));
      const isThere = found?.partition === partition && found.offset === offset;
      claim(
        isThere,
        `${where} does not remember ${copy.event} at ${offset} of ${topicId}/${partition}`,
      );
    }
  }

  #read(header: EntryHeader, bytes: Uint8Array): void {
    const start = ENTRY_HEADER_BYTES + header.dataBytes;
    const end = start + header.commandBytes;
    const commands = new CommandCursor().reset(bytes, viewOf(bytes), start, end);
    for (let data = ENTRY_HEADER_BYTES; commands.next(); ) {
      if (commands.kind === COMMAND.chunk) {
        const { partition, topicId, chunkDataBytes, chunkBaseOffset } = commands;
        const cursor = new RecordCursor().reset(
          bytes,
          data,
          data + chunkDataBytes,
          chunkBaseOffset,
        );
        data += chunkDataBytes;
        while (this.#hookedIds.has(topicId) && cursor.next())
          this.#stored(header, topicId, partition, cursor);
        continue;
      }
      const command = commands.control();
      if (command?.kind === "topicCreated" && HOOKED_TOPICS.includes(command.name))
        this.#hookedIds.add(command.topicId);
      else if (command?.kind === "topicDeleted") {
        for (const one of this.remembered)
          if (one.topicId === command.topicId) this.#forget(one, header, "gone");
      } else if (command?.kind === "keyedRemoved" && command.table === KEYED_TABLE.hookEvent) {
        const last = this.recordsOf(command.topicId, decodeText(command.key).trim()).at(-1);
        if (last !== undefined) this.#forget(last, header, "expired");
      }
    }
  }

  #forget(one: Stored, { index }: EntryHeader, why: "gone" | "expired"): void {
    if (!this.remembered.delete(one)) return;
    one.forgottenAt = index;
    this.counts[why] += 1;
  }

  #stored(header: EntryHeader, topicId: number, partition: number, cursor: RecordCursor): void {
    const { index, term, timestampMs } = header;
    const value = decodeText(cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd));
    const copy = this.copies[Number.parseInt(value, 10)];
    claim(copy?.isRefused === false, `Entry ${index} has an event that was refused or not sent`);
    const earlier = this.recordsOf(topicId, copy.event);
    const last = earlier.at(-1);
    claim(
      last === undefined || (last.untilMs <= timestampMs && !this.remembered.has(last)),
      `Entry ${index} at ${timestampMs} stores ${copy.event} again, whose period ends at ${last?.untilMs}`,
    );
    const untilMs = timestampMs + copy.rememberMs;
    const forgottenAt = Number.POSITIVE_INFINITY;
    const stored = { topicId, partition, offset: cursor.offset, copy, term, untilMs, forgottenAt };
    copy.isStored = true;
    this.#records.set(`${topicId} ${copy.event}`, [...earlier, stored]);
    this.remembered.add(stored);
    this.counts[last === undefined ? "stored" : "storedAgain"] += 1;
  }
}
