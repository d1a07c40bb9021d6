// Where an export puts its files: a directory, or a folder of a bucket.

import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { attempt, platform } from "../../../adapters/io/mod.ts";
import { openBucket } from "../../../adapters/s3/mod.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { listAll } from "../../../engine/bucket/mod.ts";

/** A place for the files of an export. Names sort by offset. */
export interface Destination {
  /** Stores a whole file durably, in place of one of that name. Readers never see a part of it. */
  write(folder: string, name: string, bytes: Uint8Array): Promise<void>;
  /** The names of some files of a folder that sort after `name`; empty if there are none. */
  namesAfter(folder: string, name: string): Promise<readonly string[]>;
  /** All names in a folder that begin with a dot. */
  marks(folder: string): Promise<readonly string[]>;
  remove(folder: string, name: string): Promise<void>;
}

/** Opens the destination that `--to` names. */
export function destinationOf(
  to: string,
  env: Readonly<Record<string, string | undefined>>,
): Destination {
  if (!/^\w+:\/\//.test(to)) return inDirectory(resolve(to));
  const opened = openBucket(to, env);
  if (!opened.ok) throw new FatalError("invalid_arguments", opened.error);
  const { bucket } = opened.value;
  return {
    write: (folder, name, bytes) => patiently(() => bucket.put(`${folder}/${name}`, bytes.slice())),
    namesAfter: (folder, name) =>
      patiently(async () => {
        const { objects } = await bucket.list(`${folder}/`, { after: `${folder}/${name}` });
        return objects.map(({ key }) => key.slice(folder.length + 1));
      }),
    marks: (folder) =>
      patiently(async () => {
        const names: string[] = [];
        // MinIO refuses a prefix that ends with a lone dot. The marks sort before all files of records.
        for await (const { key } of listAll(bucket, `${folder}/`)) {
          const name = key.slice(folder.length + 1);
          if (name >= "0") break;
          if (name.startsWith(".")) names.push(name);
        }
        return names;
      }),
    remove: (folder, name) => patiently(() => bucket.delete(`${folder}/${name}`)),
  };
}

const PAUSES_MS = [500, 2000, 8000];

/** Repeats a request that the bucket did not answer. */
async function patiently<T>(request: () => Promise<T>): Promise<T> {
  for (let attempts = 0; ; attempts++) {
    try {
      return await request();
    } catch (cause) {
      const { kind, message } = cause as { readonly kind?: string; readonly message: string };
      const pauseMs = PAUSES_MS[attempts];
      if (kind !== "unavailable" || pauseMs === undefined)
        throw new FatalError("node_unavailable", message, { cause });
      await Bun.sleep(pauseMs);
    }
  }
}

function inDirectory(root: string): Destination {
  attempt(`create ${root}`, () => mkdirSync(root, { recursive: true }));
  const namesIn = (folder: string): readonly string[] =>
    attempt(`list ${root}`, () =>
      readdirSync(root).includes(folder) ? readdirSync(join(root, folder)) : [],
    );
  return {
    write: async (folder, name, bytes) =>
      attempt(`write ${join(root, folder, name)}`, () => {
        // Query engines pass over names that begin with a dot.
        const partial = join(root, folder, ".partial");
        mkdirSync(dirname(partial), { recursive: true });
        writeFileSync(partial, bytes);
        sync(partial);
        renameSync(partial, join(root, folder, name));
        for (const directory of [dirname(partial), root, dirname(root)]) sync(directory);
      }),
    namesAfter: async (folder, name) => namesIn(folder).filter((other) => other > name),
    marks: async (folder) => namesIn(folder).filter((name) => name.startsWith(".")),
    remove: async (folder, name) =>
      attempt(`remove ${join(root, folder, name)}`, () =>
        rmSync(join(root, folder, name), { force: true }),
      ),
  };
}

function sync(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    platform.sync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
