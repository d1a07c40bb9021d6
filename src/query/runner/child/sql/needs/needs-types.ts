// What a statement needs of a topic: its columns, the paths into its records, and how many records.

import type { Role } from "../roles.ts";
import type { Node } from "../tree.ts";

/** The keys and indexes that lead into a record. */
export type Path = readonly (string | number)[];

/** One place in a statement that names a column, or a field inside of one. */
export interface Use {
  readonly node: Node;
  /** As they are spelled, without the table. The first is empty if an expression precedes the second. */
  readonly steps: readonly string[];
  readonly role: Role;
  readonly parent: Node | undefined;
  /** Whether the select around it reads this topic itself, and whether it could also mean a column of a select further out. */
  readonly isDirect: boolean;
  readonly mayBeOuter: boolean;
}

/** `value->>'path'` with a constant path. */
export interface Arrow {
  readonly node: Node;
  readonly value: Node;
  readonly path: Path;
  readonly isCast: boolean;
  /** What it is compared with. */
  readonly bounds: readonly Node[];
}

/** What a statement needs of one topic. */
export interface Needs {
  /** As the statement spells it. */
  readonly name: string;
  readonly uses: Use[];
  readonly arrows: Arrow[];
  /** Whether `*` or the like stands for all its columns. */
  isAll: boolean;
  /** Whether all its columns go on into other expressions or selects, where they can have other names. */
  isPassedOn: boolean;
  /** How many records suffice. */
  rowsMax: number;
}
