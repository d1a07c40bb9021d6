// Finds schemas in the topic of a schema registry, as Confluent's, Karapace and Redpanda's write it. It keeps only where each
// schema lies, so a large registry takes little memory.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";

/** Where a record lies in the registry's topic. */
export interface SchemaLocation {
  readonly partition: number;
  readonly offset: number;
}

/** One version of a subject. */
export interface Version extends SchemaLocation {
  readonly id: number;
  readonly subject: string;
  readonly version: number;
}

/** Registries write the id before the schema, so the long rest of a value need not be parsed. */
const EARLY_ID = /^\{[^{]*?"id":\s*(\d+)\s*[,}]/;
const EARLY_BYTES = 512;
/** In a reference: the newest version. */
const LATEST = -1;

/** The versions of a registry, by subject and by id. Soft-deleted ones stay: their records still exist. */
export class RegistryIndex {
  readonly #subjects = new Map<string, Map<number, Version>>();
  readonly #ids = new Map<number, Set<Version>>();
  /** The prefixes of all contexts that have had a schema, and the default one. */
  readonly contexts = new Set([""]);
  #sequence = -1;

  /** Takes the next record of the topic. One that is no schema is passed over. @param stored null: a tombstone. */
  take(key: Uint8Array, stored: Uint8Array | null, { partition, offset }: SchemaLocation): void {
    // Karapace's tombstones are empty.
    const value = stored?.length === 0 ? null : stored;
    const { keytype, subject, version, seq } = objectIn(key);
    if (typeof seq === "number" && value !== null) {
      // Redpanda's writers guess their offset, and the loser of a race is void. A mirror changes offsets, but not the order.
      if (seq !== offset && seq <= this.#sequence) return;
      this.#sequence = seq;
    }
    if (keytype !== "SCHEMA" || typeof subject !== "string" || typeof version !== "number") return;
    const id = value === null ? null : idIn(value);
    if (id === undefined) return;
    const versions = this.#subjects.get(subject) ?? new Map<number, Version>();
    const former = versions.get(version);
    if (former !== undefined) this.#ids.get(former.id)?.delete(former);
    versions.delete(version);
    if (id === null) return;
    const found = { id, subject, version, partition, offset };
    this.#subjects.set(subject, versions.set(version, found));
    this.contexts.add(contextOf(found));
    this.#ids.set(id, (this.#ids.get(id) ?? new Set<Version>()).add(found));
  }

  /** The versions that have an id, the last written first. */
  withId(id: number): readonly Version[] {
    return [...(this.#ids.get(id) ?? [])].reverse();
  }

  /** The contexts that have a subject, or had it until it was deleted. */
  contextsOf(subject: string): readonly string[] {
    return [...this.contexts].filter((context) => this.#subjects.has(context + subject));
  }

  /** The version that a reference names. A subject without a context is in that of the schema that refers to it. */
  referred(from: Version, subject: string, version: number): Version | undefined {
    const full = subject.startsWith(":.") ? subject : contextOf(from) + subject;
    const versions = this.#subjects.get(full.replace(/^:\.:/, ""));
    if (version !== LATEST) return versions?.get(version);
    return versions?.get(versions.keys().reduce((one, other) => Math.max(one, other), 0));
  }
}

/** The prefix of a subject that names its context; empty for the default one. Each context counts its own ids. */
export const contextOf = ({ subject }: Version): string => /^:\.[^:]*:/.exec(subject)?.[0] ?? "";

/** The prefix of a context that is given as `shop`, `.shop` or `:.shop:`. The default one is `.`. */
export function contextNamed(name: string): string {
  const bare = name.replace(/^:(.*):$/, "$1").replace(/^\./, "");
  return bare === "" ? "" : `:.${bare}:`;
}

const NAMED_MAX = 3;

/** The first few contexts, by the names that registries give them. */
export function namesOf(contexts: Iterable<string>): string {
  const names = [...new Set(contexts)].map((prefix) => `"${prefix.slice(1, -1) || "."}"`).sort();
  return names.slice(0, NAMED_MAX).join(", ") + (names.length > NAMED_MAX ? " and more" : "");
}

function idIn(value: Uint8Array): number | undefined {
  const early = EARLY_ID.exec(decodeText(value.subarray(0, EARLY_BYTES)))?.[1];
  const { id } = early === undefined ? objectIn(value) : { id: Number(early) };
  return typeof id === "number" ? id : undefined;
}

/** The fields of a JSON object; none if the bytes are something else. */
export function objectIn(bytes: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(decodeText(bytes)));
  } catch {
    return {};
  }
}
