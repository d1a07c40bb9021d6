// A prefix in a MinIO bucket with a directory for data, and the commands that tests run on them.

import { listAll } from "../../../src/engine/bucket/port.ts";
import { temporaryDirectory } from "../disk/real-disk.ts";
import type { Minio } from "./minio.ts";
import { runCommand, startNode, waitUntil } from "./node.ts";
import { call } from "./node-client.ts";

const QUICK = { RF_BACKUP_INTERVAL_MS: "100" };

/** The fields that these tests read from the output of the commands. */
interface Printed {
  readonly applied_index: number;
  readonly state_hash: string;
  readonly cluster_id: string;
  readonly missing_packs: number;
  readonly packs: number;
  readonly problems: readonly string[];
  readonly clusters?: readonly {
    readonly cluster_id: string;
    readonly ranges: readonly {
      readonly to: { readonly index: number; readonly time_ms: number };
    }[];
  }[];
}

/** A prefix in the bucket and a directory, for one test. */
export function bucketPlace(minio: Minio, name: string) {
  const { path, clean } = temporaryDirectory();
  const url = `${minio.url}/${name}`;
  const env = { ...minio.env, RF_BUCKET: url };
  const run = async (...argv: readonly string[]) => {
    const { code, out, err } = await runCommand([...argv, "--json"], { env });
    return { code, err, json: JSON.parse(out) as Printed };
  };
  const clusters = async () => (await run("restore", url, "--list")).json.clusters ?? [];
  return {
    path,
    url,
    env,
    run,
    clusters,
    restore: (to: string, ...more: readonly string[]) =>
      run("restore", url, `${path}/${to}`, ...more),
    start: (
      directory: string,
      more: Readonly<Record<string, string>> = {},
      program?: readonly string[],
    ) =>
      startNode({ dataDir: `${path}/${directory}`, env: { ...env, ...QUICK, ...more }, program }),
    /** The keys with a prefix, as the nodes name them. */
    keys: async (prefix = "") =>
      (await Array.fromAsync(listAll(minio.bucket, `${name}/${prefix}`))).map(({ key }) =>
        key.slice(name.length + 1),
      ),
    /** Waits until the only cluster of the prefix can be restored to a node's present state, and returns that state. */
    async shipped(node: string) {
      const state = (await (await call(node, "/admin/state-hash")).json()) as {
        readonly applied_index: number;
        readonly hash: string;
      };
      const index = state.applied_index;
      return waitUntil(`the bucket has entry ${index}`, async () => {
        const [cluster] = await clusters();
        const to = cluster?.ranges.at(-1)?.to;
        return cluster && to && to.index >= index
          ? { index, hash: state.hash, timeMs: to.time_ms, clusterId: cluster.cluster_id }
          : undefined;
      });
    },
    [Symbol.dispose]: clean,
  };
}
