// Finds the id that a namespace had before it was removed. Changes of keys carry only the id, so a watch that resumes before
// a removal learns it from the `namespaceRemoved` command further on in the log. No node keeps removed names in memory.

import { COMMAND } from "../../../base/model/command-codec.ts";
import type { EntrySpan } from "../../log/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { ChangeRanges } from "./change-ranges.ts";
import { forEachCommand } from "./span-commands.ts";

/** The id under which `ChangeRanges` has the entries that remove any namespace. */
export const REMOVALS = 0;

/** A search for the first removal of a name from the index `from` on. It has read the log up to the index `to`. */
interface Search {
  readonly from: number;
  to: number;
  /** The id that the entry at `to` removes; undefined while none is found. */
  id: number | undefined;
}

/** A removed id; `none` if the name was not removed; `gone` if the log lacks the entries that would tell. */
export type FormerId = number | "none" | "gone";

/** Searches the log for removals of namespaces. */
export class FormerIds {
  readonly #replica: Replica;
  readonly #ranges: ChangeRanges;
  readonly #tuning: BrokerTuning;
  /** The last search for each name, so that a watch does not repeat it for each page. */
  readonly #searches = new Map<string, Search>();

  constructor(replica: Replica, ranges: ChangeRanges, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#ranges = ranges;
    this.#tuning = tuning;
  }

  /** The id in the first removal of `name` in the applied entries from `from` to `until`. */
  find(name: string, from: number, until: number): FormerId | Promise<FormerId> {
    const known = this.#searches.get(name);
    const isCovered = known !== undefined && known.from <= from && from <= known.to;
    const search = isCovered ? { ...known } : { from, to: from - 1, id: undefined };
    this.#searches.delete(name);
    this.#searches.set(name, search);
    const [oldest = name] = this.#searches.keys();
    if (this.#searches.size > this.#tuning.removalSearchesMax) this.#searches.delete(oldest);
    return this.#continue(name, search, until);
  }

  #continue(name: string, search: Search, until: number): FormerId | Promise<FormerId> {
    const { log } = this.#replica;
    while (search.id === undefined) {
      const [first, last] = this.#ranges.next(REMOVALS, search.to + 1) ?? [until + 1, 0];
      if (first > until) return "none";
      if (first < log.firstIndex) return "gone";
      const span = log.entries.read(first, Math.min(last, until), this.#tuning.keyChangesBytes);
      const take = (entries: EntrySpan): boolean => this.#take(name, search, entries) >= first;
      if (span instanceof Promise)
        return span.then((read) => (take(read) ? this.#continue(name, search, until) : "gone"));
      if (!take(span)) return "gone";
    }
    return search.id;
  }

  /** Advances a search over entries, and releases them. Returns the index up to which it has come. */
  #take(name: string, search: Search, span: EntrySpan): number {
    search.to = Math.max(search.to, span.lastIndex);
    forEachCommand(span, (item, index) => {
      if (item.kind !== COMMAND.namespaceRemoved || search.id !== undefined) return;
      const command = item.control();
      if (command?.kind !== "namespaceRemoved" || command.name !== name) return;
      search.id = command.namespaceId;
      search.to = index;
    });
    this.#replica.log.entries.release(span);
    return search.to;
  }
}
