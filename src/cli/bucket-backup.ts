// The parts of `ayder restore` and `ayder verify` that use a bucket. They are loaded only when a command needs one.

import {
  type BackupPlace,
  type Bucket,
  BucketError,
  type Contents,
  contentsOf,
  findMissingPacks,
  foldersOf,
  listClusters,
  type NamedPacks,
  planTakeOver,
  rangesOf,
  rangeText,
  restoreFrom,
  type Target,
  takeOver,
  verifyBucket,
} from "../bucket/mod.ts";
import { EXIT_CODES, FatalError } from "../lib/fatal.ts";
import type { Files } from "../log/mod.ts";
import { openBucket } from "../s3/mod.ts";
import { reportFailure } from "./failure.ts";
import type { Voice } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** The pauses before a request is repeated. A restore makes thousands of requests, and one failure must not end it. */
const PAUSES_MS = [200, 1000, 4000];

type Env = Readonly<Record<string, string | undefined>>;

/** The backups under an `s3://` address. All methods throw `FatalError` if the bucket does not answer. */
export class BucketBackup {
  readonly #url: string;
  readonly #ports: Omit<BackupPlace, "clusterId">;
  readonly #voice: Voice;

  constructor(url: string, env: Env, voice: Voice) {
    const opened = openBucket(url, env);
    if (!opened.ok) throw new FatalError("invalid_arguments", opened.error);
    this.#url = url;
    this.#ports = { zstd: opened.value.zstd, bucket: patient(opened.value.bucket, voice) };
    this.#voice = voice;
  }

  /** Prints what each cluster can restore. */
  async list(cluster: string | undefined, asJson: boolean): Promise<number> {
    const clusters = [];
    for (const clusterId of await this.#clusters(cluster))
      clusters.push({
        clusterId,
        ranges: rangesOf(await contentsOf({ ...this.#ports, clusterId })),
      });
    if (asJson) this.#voice.print(JSON.stringify(inSnakeCase({ ok: true, clusters })));
    else for (const { clusterId, ranges } of clusters) this.#printRanges(clusterId, ranges);
    return EXIT_CODES.ok;
  }

  /** Reads all objects of a cluster. Returns the exit status. */
  async verify(cluster: string | undefined, asJson: boolean): Promise<number> {
    const { place, contents } = await this.#open(cluster);
    const { packs, problems } = await verifyBucket(place, contents);
    const { clusterId } = place;
    const ranges = rangesOf(contents);
    const counts = {
      checkpoints: contents.checkpoints.length,
      logObjects: contents.log.length,
      packs,
    };
    const facts = inSnakeCase({ clusterId, ...counts, ranges, problems });
    this.#voice.progress("");
    if (problems.length > 0)
      return reportFailure(
        new FatalError("backup_damaged", problems.join("\n")),
        asJson,
        this.#voice,
        facts,
      );
    if (asJson) this.#voice.print(JSON.stringify({ ok: true, ...facts }));
    else {
      this.#printRanges(clusterId, ranges);
      this.#voice.print(
        `Verified checkpoints: ${counts.checkpoints}, log objects: ${counts.logObjects}, packs: ${packs}`,
      );
    }
    return EXIT_CODES.ok;
  }

  /** Writes the files of a data directory. */
  async restore(
    cluster: string | undefined,
    into: {
      readonly files: Files;
      readonly nodeId: string;
      readonly randomId: () => string;
      readonly target: Target;
    },
  ) {
    const { place, contents } = await this.#open(cluster);
    const onDamage = (message: string): void =>
      this.#voice.complain(`${message}. Continuing without it`);
    for (const problem of contents.problems) onDamage(problem);
    const restored = await restoreFrom(place, contents, { ...into, onDamage });
    this.#voice.progress("");
    return { ...restored, sourceId: place.clusterId };
  }

  /** Names the packs that a restored state needs and the bucket lacks. Returns their number. */
  async checkPacks(packs: NamedPacks): Promise<number> {
    const { count, keys } = await findMissingPacks(this.#ports.bucket, packs);
    for (const key of keys) this.#voice.complain(`Missing from ${this.#url}: ${key}`);
    if (count > keys.length) this.#voice.complain(`And ${count - keys.length} more packs`);
    return count;
  }

  /** Makes a restored cluster the heir of its source. */
  async takeOver(
    packs: NamedPacks,
    { sourceId, clusterId }: { readonly sourceId: string; readonly clusterId: string },
    insteadOf: string | undefined,
  ): Promise<void> {
    const { bucket } = this.#ports;
    const known = await listClusters(this.#ports.bucket);
    const absent = [...foldersOf(packs)].find((folder) => !known.includes(folder));
    if (absent !== undefined)
      throw new FatalError(
        "data_unusable",
        `Cannot take over the packs of cluster ${absent}: ${this.#url} has no folder of it`,
      );
    await takeOver(bucket, await planTakeOver(bucket, sourceId, insteadOf), clusterId);
  }

  #printRanges(clusterId: string, ranges: ReturnType<typeof rangesOf>): void {
    if (ranges.length === 0) this.#voice.print(`Cluster ${clusterId}: no complete checkpoint`);
    for (const range of ranges) this.#voice.print(`Cluster ${clusterId}: ${rangeText(range)}`);
  }

  async #clusters(wanted: string | undefined): Promise<readonly string[]> {
    const all = await listClusters(this.#ports.bucket);
    if (all.length === 0)
      throw new FatalError("data_unusable", `Cannot find a backup in ${this.#url}`);
    if (wanted === undefined) return all;
    if (all.includes(wanted.toLowerCase())) return [wanted.toLowerCase()];
    throw new FatalError(
      "invalid_arguments",
      `--cluster ${wanted}: ${this.#url} has only ${all.join(", ")}`,
    );
  }

  async #open(
    wanted: string | undefined,
  ): Promise<{ readonly place: BackupPlace; readonly contents: Contents }> {
    const [clusterId = "", ...others] = await this.#clusters(wanted);
    if (others.length > 0)
      throw new FatalError(
        "invalid_arguments",
        `${this.#url} has several clusters: ${[clusterId, ...others].join(", ")}. Choose one with --cluster; ayder restore ${this.#url} --list shows their times`,
      );
    const place = { ...this.#ports, clusterId };
    return { place, contents: await contentsOf(place) };
  }
}

/** A bucket that repeats requests for a while, and shows the bytes read. */
function patient(bucket: Bucket, voice: Voice): Bucket {
  let readBytes = 0;
  const repeat = async <T>(ask: () => Promise<T>): Promise<T> => {
    for (let tries = 0; ; tries++) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof BucketError) || error.kind === "missing" || error.kind === "damaged")
          throw error;
        const pauseMs = error.kind === "unavailable" ? PAUSES_MS[tries] : undefined;
        if (pauseMs === undefined)
          throw new FatalError("bucket_unavailable", error.message, { cause: error });
        await Bun.sleep(pauseMs);
      }
    }
  };
  return {
    put: (key, bytes) => repeat(() => bucket.put(key, bytes.slice())),
    list: (prefix, options) => repeat(() => bucket.list(prefix, options)),
    delete: (key) => repeat(() => bucket.delete(key)),
    async get(key, range) {
      const bytes = await repeat(() => bucket.get(key, range));
      readBytes += bytes.length;
      voice.progress(`${(readBytes / 1e6).toFixed(0)} MB read`);
      return bytes;
    },
  };
}
