// The parts of `ayder restore` and `ayder verify` that use a bucket. They are loaded only when a command needs one.

import { openBucket } from "../../adapters/s3/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import {
  type BackupLocation,
  type Bucket,
  type Contents,
  contentsOf,
  findMissingPacks,
  foldersOf,
  isReplaced,
  listClusters,
  type NamedPacks,
  namesPacks,
  ownerOf,
  planTakeOver,
  rangesOf,
  rangeText,
  readHeirs,
  rehearseTakeOver,
  restoreFrom,
  summaryOf,
  type Target,
  takeOver,
  verifyBucket,
} from "../../engine/bucket/mod.ts";
import type { Files } from "../../engine/log/mod.ts";
import {
  type ClusterInfo,
  detailsOf,
  type Folders,
  factLines,
  folderLines,
} from "./cluster-text.ts";
import { reportFailure } from "./failure.ts";
import { missingDetails, missingLines } from "./missing-records.ts";
import { patient } from "./patient-bucket.ts";
import type { Output } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

type Env = Readonly<Record<string, string | undefined>>;

/** The backup of one cluster. */
export interface Opened {
  readonly place: BackupLocation;
  readonly contents: Contents;
}

/** The backups under an `s3://` address. All methods throw `FatalError` if the bucket does not answer. */
export class BucketBackup {
  readonly #url: string;
  readonly #ports: Omit<BackupLocation, "clusterId">;
  readonly #output: Output;

  constructor(url: string, env: Env, output: Output) {
    const opened = openBucket(url, env);
    if (!opened.ok) throw new FatalError("invalid_arguments", opened.error);
    this.#url = url;
    this.#ports = { zstd: opened.value.zstd, bucket: patient(opened.value.bucket, output) };
    this.#output = output;
  }

  /** Prints what each cluster is, and what it can restore. */
  async list(cluster: string | undefined, asJson: boolean): Promise<number> {
    const clusters = [];
    const wanted = await this.#clusters(cluster);
    const heirs = await readHeirs(this.#ports.bucket);
    for (const clusterId of wanted) {
      const { place, contents } = await this.#read(clusterId);
      const details = detailsOf(clusterId, await summaryOf(place, contents), heirs);
      clusters.push({ ...details, ranges: rangesOf(contents) });
    }
    this.#output.progress("");
    if (asJson) this.#output.print(JSON.stringify(inSnakeCase({ ok: true, clusters })));
    else
      for (const details of clusters) {
        this.#printRanges(details.clusterId, details.ranges);
        for (const line of factLines(details)) this.#output.print(line);
      }
    return EXIT_CODES.ok;
  }

  /** Reads all objects of a cluster. Returns the exit status. */
  async verify(cluster: string | undefined, asJson: boolean): Promise<number> {
    const { place, contents } = await this.#open(cluster);
    const { packs, problems, missing } = await verifyBucket(place, contents);
    const { clusterId } = place;
    const ranges = rangesOf(contents);
    const counts = {
      checkpoints: contents.checkpoints.length,
      logObjects: contents.log.length,
      packs,
    };
    const details = {
      ...inSnakeCase({ clusterId, ...counts, ranges, problems }),
      missing: missingDetails(missing),
    };
    this.#output.progress("");
    if (problems.length > 0)
      return reportFailure(
        new FatalError("backup_damaged", problems.join("\n")),
        asJson,
        this.#output,
        details,
      );
    if (asJson) this.#output.print(JSON.stringify({ ok: true, ...details }));
    else {
      this.#printRanges(clusterId, ranges);
      this.#output.print(
        `Verified checkpoints: ${counts.checkpoints}, log objects: ${counts.logObjects}, packs: ${packs}`,
      );
      for (const line of missingLines(missing)) this.#output.complain(line);
    }
    return missing.length === 0 ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
  }

  /** Lists a backup, and names the checkpoints that a restore cannot use. */
  async openToRestore(cluster: string | undefined): Promise<Opened> {
    const opened = await this.#open(cluster);
    for (const problem of opened.contents.problems) this.#onDamage(problem);
    return opened;
  }

  /** Whether a restore will name packs, and so needs `--borrow` or `--take-over`. Throws if the target cannot be restored. */
  namesPacks({ place, contents }: Opened, target: Target): Promise<boolean> {
    return namesPacks(place, contents, target);
  }

  /** Writes the files of a data directory. */
  async restore(
    { place, contents }: Opened,
    into: {
      readonly files: Files;
      readonly nodeId: string;
      readonly randomId: () => string;
      readonly target: Target;
      readonly compresses: boolean;
      readonly keeping: (bucket: Bucket) => Bucket;
    },
  ) {
    const bucket = into.keeping(place.bucket);
    const restored = await restoreFrom({ ...place, bucket }, contents, {
      ...into,
      onDamage: this.#onDamage,
    });
    this.#output.progress("");
    return { ...restored, sourceId: place.clusterId };
  }

  /** Names the packs that a restored state needs and the bucket lacks. Returns their number. */
  async checkPacks(packs: NamedPacks): Promise<number> {
    const { count, keys, archived } = await findMissingPacks(this.#ports.bucket, packs);
    for (const key of keys) this.#output.complain(`Missing from ${this.#url}: ${key}`);
    if (count > keys.length) this.#output.complain(`And ${count - keys.length} more packs`);
    for (const [name, number] of archived)
      this.#output.complain(
        `${number} packs are in the storage class ${name}, which cannot be read at once`,
      );
    return count;
  }

  /** Says which clusters a take-over will replace, and returns them. Throws if it is refused, or if the credentials cannot write it. */
  async announceTakeOver(
    sourceId: string,
    insteadOf: string | undefined,
    opened: Opened | undefined,
  ): Promise<readonly ClusterInfo[]> {
    const { bucket } = this.#ports;
    const plan = await planTakeOver(bucket, sourceId, insteadOf);
    await rehearseTakeOver(bucket, plan);
    const replaced = [];
    for (const id of plan.clusters) {
      if (id !== sourceId && !plan.heirs.has(id)) continue;
      const { place, contents } = (id === sourceId && opened) || (await this.#read(id));
      const details = detailsOf(id, await summaryOf(place, contents), plan.heirs);
      this.#output.progress("");
      for (const line of [`Taking over cluster ${id}`, ...factLines(details)])
        this.#output.complain(line);
      replaced.push(details);
    }
    return replaced;
  }

  /** Makes a restored cluster the heir of its source. Returns the folders that it then uses, also as text. */
  async takeOver(
    packs: NamedPacks,
    { sourceId, clusterId }: { readonly sourceId: string; readonly clusterId: string },
    insteadOf: string | undefined,
  ): Promise<{ readonly folders: Folders; readonly lines: readonly string[] }> {
    const { bucket } = this.#ports;
    const known = await listClusters(this.#ports.bucket);
    const absent = [...foldersOf(packs)].find((folder) => !known.includes(folder));
    if (absent !== undefined)
      throw new FatalError(
        "data_unusable",
        `Cannot take over the packs of cluster ${absent}: ${this.#url} has no folder of it`,
      );
    // Another take-over may have happened during the download.
    await takeOver(bucket, await planTakeOver(bucket, sourceId, insteadOf), clusterId);
    const heirs = await readHeirs(bucket);
    const taken = [...heirs.keys()].filter((folder) => ownerOf(heirs, folder).id === clusterId);
    const folders = {
      owns: taken.filter((folder) => ownerOf(heirs, folder).isClear),
      borrows: [...foldersOf(packs)].filter((folder) => !taken.includes(folder)),
      unclear: taken.filter((folder) => !ownerOf(heirs, folder).isClear),
    };
    const heading = `Cluster ${clusterId} has taken over cluster ${sourceId}`;
    return { folders, lines: [heading, ...folderLines(folders)] };
  }

  readonly #onDamage = (message: string): void =>
    this.#output.complain(`${message}. Continuing without it`);

  #printRanges(clusterId: string, ranges: ReturnType<typeof rangesOf>): void {
    if (ranges.length === 0) this.#output.print(`Cluster ${clusterId}: no complete checkpoint`);
    for (const range of ranges) this.#output.print(`Cluster ${clusterId}: ${rangeText(range)}`);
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

  /** Lists the backup of the wanted cluster, or else of the only one that has not been taken over. */
  async #open(wanted: string | undefined): Promise<Opened> {
    const all = await this.#clusters(wanted);
    if (all.length === 1) return this.#read(all[0] ?? "");
    const heirs = await readHeirs(this.#ports.bucket);
    const [clusterId, ...others] = all.filter((id) => !isReplaced(heirs, id));
    if (clusterId === undefined || others.length > 0)
      throw new FatalError(
        "invalid_arguments",
        `${this.#url} has several clusters: ${all.join(", ")}. Choose one with --cluster; ayder restore ${this.#url} --list shows their topics and times`,
      );
    this.#output.complain(`Using cluster ${clusterId}: the others have been taken over`);
    return this.#read(clusterId);
  }

  async #read(clusterId: string): Promise<Opened> {
    const place = { ...this.#ports, clusterId };
    return { place, contents: await contentsOf(place) };
  }
}
