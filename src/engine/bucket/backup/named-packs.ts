// Compares the packs in a bucket with those that a state names.

import { type PackName, packFolder, packKey, parsePackKey } from "../layout.ts";
import { type Bucket, listAll } from "../port.ts";
import { foldersOf, type NamedPacks, otherIdsOf, type TopicPacks } from "./catalog.ts";

/** A report names at most this many missing packs. */
const NAMED_MAX = 100;

/**
 * What a state says about a pack. `condemned`: its topic is deleted, its number is dropped, or another writer's pack has its
 * number; no later state can name it. `unknown`: a later state may name it.
 */
type Verdict = "named" | "condemned" | "unknown";

/** Returns the function that classifies the packs in the folder of a cluster. */
export function classifyPacks(named: NamedPacks, folder: string): (pack: PackName) => Verdict {
  const { topicIdMax, topics } = named;
  // Made only if the bucket has a pack of another topic, which is rare.
  let others: ReadonlySet<number> | undefined;
  const byId = new Map<number, TopicPacks>(topics.map((topic) => [topic.topicId, topic]));
  return ({ topicId, number, writer }) => {
    const topic = byId.get(topicId);
    if (topic === undefined) {
      others ??= new Set(otherIdsOf(named));
      return topicId <= topicIdMax && !others.has(topicId) ? "condemned" : "unknown";
    }
    if (number < topic.firstKept) return "condemned";
    const series = topic.series.find(({ last }) => number <= last);
    if (series === undefined || number < series.first) return "unknown";
    return series.writer === writer && series.clusterId === folder ? "named" : "condemned";
  };
}

/** Packs that a state names and the bucket lacks. */
export interface MissingPacks {
  readonly count: number;
  /** The keys of the first of them. */
  readonly keys: readonly string[];
  /** The number of those that are there but cannot be read at once, by storage class. */
  readonly archived: ReadonlyMap<string, number>;
}

/** Lists every folder that a state names, and finds the packs that are not there. */
export async function findMissingPacks(bucket: Bucket, named: NamedPacks): Promise<MissingPacks> {
  const keys: string[] = [];
  const archived = new Map<string, number>();
  let count = 0;
  for (const folder of foldersOf(named)) {
    // Both sequences are in the order of the keys. The key of a successor begins with that of its pack.
    const listing = listAll(bucket, packFolder(folder));
    let listed = await listing.next();
    for (const key of keysIn(named, folder)) {
      while (!listed.done && listed.value.key < key) listed = await listing.next();
      if (listed.value?.key.startsWith(key)) {
        const { archive } = listed.value;
        if (archive !== undefined) archived.set(archive, (archived.get(archive) ?? 0) + 1);
        continue;
      }
      count += 1;
      if (keys.length < NAMED_MAX) keys.push(key);
    }
  }
  return { count, keys, archived };
}

function* keysIn({ topics }: NamedPacks, folder: string): Generator<string> {
  for (const { topicId, series } of topics.toSorted((left, right) => left.topicId - right.topicId))
    for (const { first, last, writer, clusterId } of series)
      for (let number = first; clusterId === folder && number <= last; number++)
        yield packKey(folder, topicId, number, writer);
}

/** Iterates over the packs in the folder of a cluster. */
export async function* listPacks(
  bucket: Bucket,
  folder: string,
): AsyncGenerator<PackName & { readonly key: string; readonly bytes: number }> {
  for await (const listed of listAll(bucket, packFolder(folder))) {
    const name = parsePackKey(listed.key);
    if (name !== undefined) yield { ...name, ...listed };
  }
}
