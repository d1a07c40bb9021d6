// Words what the tables of an SQL statement could not decode, for the command line and the headers of a reply.

/** The statistics of one table in the reply to a statement. */
export interface TableSkips {
  readonly skipped?: number | undefined;
  readonly first_skipped?:
    | { readonly partition: number; readonly offset: number; readonly reason: string }
    | undefined;
  readonly undecoded_keys?: number | undefined;
}

/** One sentence for the records, and one for the keys, of each table that has undecodable ones. */
export function skippedNotes(tables: Readonly<Record<string, TableSkips>>): readonly string[] {
  return Object.entries(tables).flatMap(([name, table]) => {
    const { skipped, first_skipped: first, undecoded_keys: keys = 0 } = table;
    const notes: string[] = [];
    if (first !== undefined)
      notes.push(
        `Not decoded: ${skipped} ${skipped === 1 ? `record of ${name} is` : `records of ${name} are`} left out. The first is at offset ${first.offset} of partition ${first.partition}: ${first.reason}`,
      );
    if (keys > 0)
      notes.push(
        `Not decoded: ${keys} ${keys === 1 ? `key of ${name} keeps its` : `keys of ${name} keep their`} bytes`,
      );
    return notes;
  });
}
