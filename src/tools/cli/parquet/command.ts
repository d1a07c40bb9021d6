// `ayder export <url>`: a consumer that writes a topic as Parquet files. A file is named after the group's position at which it
// begins, and the group is committed after it, so a run after a crash replaces the file instead of repeating its records.

import { EXIT_CODES, FatalError } from "../../../base/lib/fatal.ts";
import { DURATION_RULE, durationMs } from "../../../base/lib/text/duration.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { needed } from "../commands/plan.ts";
import { awaitReady, Connection, staleText } from "../connection.ts";
import { Decoding } from "../decoding.ts";
import { usageOf } from "../help.ts";
import { readAuthorities } from "../node-client.ts";
import { type Given, nodesIn } from "../parse.ts";
import type { Output } from "../terminal.ts";
import { tokenOf } from "../token.ts";
import { type Destination, destinationOf } from "./destination.ts";
import { COLUMNS, type ColumnTypes } from "./file.ts";
import { adoptOldFolder, OLD_COLUMNS } from "./legacy.ts";
import { type Draft, TopicReader } from "./reader.ts";

const NAME = /^\d{16}\.parquet$/;
const nameOf = (position: number): string => `${String(position).padStart(16, "0")}.parquet`;
/** A file with this name and the id of a topic says whose records a folder has. */
const OWNER = ".topic-";
/** The end of the owner's name in a decoded export. Versions that cannot decode take it for another topic, and so refuse the folder. */
const DECODED = ".decoded";
/** The end of the owner's name in an export without a leader. No group knows its files, so no export may continue them. */
const LOCAL = ".local";
/** A folder with an owner and without this file has `OLD_COLUMNS`. */
const VERSION_2 = ".columns-2";
/** The content of these marks. Most query engines pass over a name with a leading dot, but polars only over an empty file. */
const MARK = new Uint8Array(0);

const folderOf = (partition: number): string => `partition=${partition}`;

/** What one pass over the partitions has done. */
interface Progress {
  records: number;
  files: number;
  /** Offsets that the topic had deleted before the export read them. */
  passedOver: number;
}

/** Exports a topic, once or until the process is stopped. Returns the exit status. */
export async function exportParquet(
  { values, words: [url = ""] }: Given<"export">,
  env: Readonly<Record<string, string | undefined>>,
  output: Output,
): Promise<number> {
  const urls = nodesIn(url);
  if (urls === undefined)
    throw new FatalError(
      "invalid_arguments",
      `<url> ${url}: must be an http or https address\n${usageOf("export")}`,
    );
  const everyMs = durationMs(values.every);
  if (everyMs === undefined)
    throw new FatalError("invalid_arguments", `--every ${values.every}: ${DURATION_RULE}`);
  const topic = needed("export", "--topic TOPIC", values.topic);
  const to = needed("export", "--to PLACE", values.to);
  const access = await awaitReady({
    urls,
    token: tokenOf(values),
    ca: readAuthorities(values.ca),
  });
  // Following needs commits, and decoding needs the newest schemas, so both wait for a leader.
  const isLocal = access.isStale && !values.follow && !values.decode;
  const connection = new Connection(isLocal ? { ...access, urls: [access.urls[0]] } : access);
  if (isLocal)
    output.complain(
      `${staleText(access)}: the export may lack the newest records, and leaves the group ${values.group} as it is`,
    );
  const decoding = values.decode
    ? new Decoding(connection, topic, { wantsJson: true, context: values.context })
    : undefined;
  const job = new Export(
    connection,
    destinationOf(to, env),
    topic,
    values.group,
    decoding,
    isLocal,
  );
  for (;;) {
    const startMs = performance.now();
    let undecoded: number | undefined;
    const { records, files, passedOver } = await job
      .catchUp(output, values["skip-deleted"])
      .finally(() => {
        undecoded = decoding?.report(output);
      });
    if (files > 0 || passedOver > 0 || !values.follow)
      output.print(
        values.json
          ? JSON.stringify({ ok: !isLocal, records, files, passed_over: passedOver, undecoded })
          : `Exported ${records} new records of ${topic} in ${files} files to ${to}`,
      );
    if (!values.follow) return isLocal ? EXIT_CODES.log_corrupt : EXIT_CODES.ok;
    await Bun.sleep(Math.max(0, startMs + everyMs - performance.now()));
  }
}

class Export {
  readonly #connection: Connection;
  readonly #destination: Destination;
  readonly #topic: string;
  readonly #group: string;
  readonly #decoding: Decoding | undefined;
  /** Whether it writes all that one node has into an empty destination, without the group. */
  readonly #isLocal: boolean;
  /** The number of folders that this run has marked as decoded. */
  #marked = 0;
  /** By partition: the position after the last file of this run. */
  readonly #positions = new Map<number, number>();
  /** The id of the topic at the start of this run. A topic that is deleted and created again has another. */
  #topicId: number | undefined;
  /** A destination keeps its column types, because readers refuse a mixture. */
  #columns: ColumnTypes | undefined;
  /** By partition: the offset up to which this run has reported deleted records. */
  readonly #reported = new Map<number, number>();

  constructor(
    connection: Connection,
    destination: Destination,
    topic: string,
    group: string,
    decoding: Decoding | undefined,
    isLocal: boolean,
  ) {
    this.#connection = connection;
    this.#destination = destination;
    this.#topic = topic;
    this.#group = group;
    this.#decoding = decoding;
    this.#isLocal = isLocal;
  }

  /** Exports at least the records that the topic has now. */
  async catchUp(output: Output, skipsDeleted: boolean): Promise<Progress> {
    const partitions = await this.#lookUp();
    if (this.#isLocal) await this.#checkEmpty(partitions.length);
    if (this.#decoding === undefined) this.#columns ??= await this.#findColumns(partitions.length);
    else {
      // Without a readable registry, the destination stays as it is.
      await this.#decoding.decode([]);
      await this.#markDecoded(partitions.length);
    }
    const done = { records: 0, files: 0, passedOver: 0 };
    const reader = new TopicReader({
      ask: this.#connection.asking(`export ${this.#topic}`),
      topic: this.#topic,
      group: this.#group,
      decoding: this.#decoding,
      skipsDeleted,
      store: async (draft) => {
        const { records, passedOver } = await this.#writeFile(draft);
        if (passedOver > 0)
          output.complain(
            `Passed over ${passedOver} offsets of partition ${draft.bounds.partition}: the topic deleted them before the export read them`,
          );
        done.passedOver += passedOver;
        done.records += records;
        if (records > 0) done.files += 1;
      },
    });
    await (this.#isLocal ? reader.readLocal(partitions) : reader.readAll(partitions));
    return done;
  }

  /** The name of the mark that ties a folder to this topic and to this kind of export. */
  get #owner(): string {
    const kind = this.#isLocal ? LOCAL : this.#decoding === undefined ? "" : DECODED;
    return `${OWNER}${this.#topicId}${kind}`;
  }

  /** A node without a leader may be behind the files of an earlier run, and would replace one with a shorter one. */
  async #checkEmpty(partitions: number): Promise<void> {
    for (let partition = 0; partition < partitions; partition++) {
      const names = await this.#destination.namesAfter(folderOf(partition), OWNER);
      if (names.length > 0)
        throw new FatalError(
          "node_unavailable",
          `${folderOf(partition)} has files, which cannot be continued without a leader. Wait for one, or use an empty destination`,
        );
    }
  }

  /** Marks the folders of empty partitions too, so that no export without decoding begins there. */
  async #markDecoded(partitions: number): Promise<void> {
    const unmarked: string[] = [];
    for (let partition = this.#marked; partition < partitions; partition++) {
      const folder = folderOf(partition);
      const names = await this.#destination.namesAfter(folder, OWNER);
      if (!this.#isOwned(folder, names)) unmarked.push(folder);
    }
    for (const folder of unmarked) await this.#destination.write(folder, this.#owner, MARK);
    this.#marked = partitions;
  }

  /** Whether a folder with these files has this export's mark. Throws if it belongs to another export. */
  #isOwned(folder: string, names: readonly string[]): boolean {
    this.#checkKind(folder, names);
    const owner = names.find((name) => name.startsWith(OWNER));
    if (owner === undefined || owner === this.#owner) return owner !== undefined;
    throw new FatalError(
      "invalid_arguments",
      `${folder} has the files of another topic, or of a deleted one with this name. Use an empty destination`,
    );
  }

  /** Refuses a folder that was begun the other way, because readers refuse a mixture of columns. */
  #checkKind(folder: string, names: readonly string[]): void {
    const owners = names.filter((name) => name.startsWith(OWNER));
    if (owners.length === 0 && !names.some((name) => NAME.test(name))) return;
    if (!this.#isLocal && owners.some((name) => name.endsWith(LOCAL)))
      throw new FatalError(
        "invalid_arguments",
        `${folder} was written without a leader, and cannot be continued. Use an empty destination`,
      );
    const isDecoded = owners.some((name) => name.endsWith(DECODED));
    if (isDecoded !== (this.#decoding !== undefined))
      throw new FatalError(
        "invalid_arguments",
        `${folder} was begun ${isDecoded ? "with" : "without"} --decode. Continue it that way, or use an empty destination and another --group`,
      );
  }

  /** Returns the column types that the destination has, or gets. */
  async #findColumns(partitions: number): Promise<ColumnTypes> {
    const own = this.#owner;
    let columns = COLUMNS;
    for (let partition = 0; partition < partitions; partition++) {
      const names = await this.#destination.namesAfter(folderOf(partition), VERSION_2.slice(0, -1));
      this.#checkKind(folderOf(partition), names);
      if (names.includes(VERSION_2)) break;
      if (!names.includes(own)) continue;
      columns = OLD_COLUMNS;
      await adoptOldFolder(this.#destination, folderOf(partition), own);
    }
    return columns;
  }

  /** Returns the partitions of the topic. Throws if its name now belongs to another topic. */
  async #lookUp(): Promise<readonly Wire.Partition[]> {
    const ask = this.#connection.asking(`export ${this.#topic}`);
    // The ends that a node behind its leader shows would end the export early.
    const query = `consistency=${this.#isLocal ? "local" : "linearizable"}`;
    const shown = await ask<Wire.Topic>(
      `/broker/topics/${encodeURIComponent(this.#topic)}?${query}`,
    );
    this.#topicId ??= shown.topic_id;
    if (shown.topic_id !== this.#topicId)
      throw new FatalError(
        "check_failed",
        `The topic ${this.#topic} was deleted during the export`,
      );
    return shown.partition_details;
  }

  /** Writes and commits the next file of a partition. */
  async #writeFile({
    bounds,
    file,
    position,
    nextOffset,
  }: Draft): Promise<Omit<Progress, "files">> {
    const { partition } = bounds;
    const { records } = file;
    const { start_offset: startOffset } =
      (records > 0 && (await this.#lookUp())[partition]) || bounds;
    // Gaps at or after the start offset are those of compaction and transactions.
    const from = Math.max(position, this.#reported.get(partition) ?? 0);
    const end = Math.max(from, records > 0 ? Math.min(startOffset, nextOffset) : startOffset);
    const passedOver = end - from - (file.recordsBelow(end) - file.recordsBelow(from));
    this.#reported.set(partition, end);
    if (records === 0) {
      // The group moves past its loss, which would otherwise stop the next export.
      if (position > 0 && passedOver > 0) await this.#commit(partition, end);
      return { records, passedOver };
    }
    const folder = folderOf(partition);
    if (this.#positions.get(partition) !== position)
      await this.#check(folder, position, startOffset);
    await this.#destination.write(folder, nameOf(position), file.encode(this.#columns ?? COLUMNS));
    await this.#commit(partition, nextOffset);
    this.#positions.set(partition, nextOffset);
    return { records, passedOver };
  }

  async #commit(partition: number, nextOffset: number): Promise<void> {
    if (this.#isLocal) return;
    // A commit names the topic, and would make the group skip the records of a new one.
    await this.#lookUp();
    await this.#connection.asking(`commit the group ${this.#group}`)("/broker/commit", {
      topic: this.#topic,
      group: this.#group,
      offsets: { [partition]: nextOffset - 1 },
    });
  }

  /** Refuses to write among files that are ahead of the group, or of another topic: their records would be there twice, or be replaced. */
  async #check(folder: string, position: number, startOffset: number): Promise<void> {
    const next = nameOf(position);
    const names = await this.#destination.namesAfter(folder, next.slice(0, -1));
    const ahead = names.find((name) => NAME.test(name) && name !== next);
    if (ahead !== undefined)
      throw new FatalError(
        "invalid_arguments",
        `${folder}/${ahead} is ahead of the group ${this.#group}, so another group or topic has written it. Use an empty destination`,
      );
    if (!this.#isOwned(folder, await this.#destination.namesAfter(folder, OWNER))) {
      if (this.#columns === COLUMNS) await this.#destination.write(folder, VERSION_2, MARK);
      await this.#destination.write(folder, this.#owner, MARK);
    }
    if (names.includes(next) && startOffset > position)
      throw new FatalError(
        "invalid_arguments",
        `${folder}/${next} may have records that the topic has deleted, so it is not replaced. Move it away, or reset the group ${this.#group} to the offset after its last record`,
      );
  }
}
