// Walks over the commands of entries that were read from the log.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { CommandCursor } from "../../../base/model/command-codec.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntrySpan,
  newEntryHeader,
  readEntryHeader,
} from "../../log/mod.ts";

/** Calls `visit` for each command in log order, with the index of its entry. */
export function forEachCommand(
  span: EntrySpan,
  visit: (command: CommandCursor, index: number) => void,
): void {
  const header = newEntryHeader();
  const commands = new CommandCursor();
  for (const { bytes, start, end } of span.slices) {
    const view = viewOf(bytes);
    for (let at = start; at < end && readEntryHeader(view, at, header); at += header.bytes) {
      const from = at + ENTRY_HEADER_BYTES + header.dataBytes;
      commands.reset(bytes, view, from, from + header.commandBytes);
      while (commands.next()) visit(commands, header.index);
    }
  }
}
