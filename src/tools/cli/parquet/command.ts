// `ayder export <url>`: writes a topic as Parquet files. A file is named after its folder's position, and the mark of the
// position moves after it, so a run after a crash replaces the file instead of repeating its records.

import { assert } from "../../../base/lib/assert.ts";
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
import { TopicOrigin } from "../topic-origin.ts";
import { type Destination, destinationOf } from "./destination.ts";
import { checkPosition, DECODED, type Folders, LOCAL, openFolders } from "./folders.ts";
import type { Folder } from "./marks.ts";
import { type Draft, TopicReader } from "./reader.ts";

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
  // Following needs the newest records, and decoding needs the newest schemas, so both wait for a leader.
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
  /** Whether it writes all that one node has into an empty destination, which gets no position. */
  readonly #isLocal: boolean;
  readonly #origin: TopicOrigin;
  #folders: Folders | undefined;
  /** The folders in which this run has found no file ahead of the position. */
  readonly #checked = new Set<Folder>();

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
    this.#origin = new TopicOrigin(connection, topic);
  }

  get #consistency(): "local" | "linearizable" {
    // The ends that a node behind its leader shows would end the export early.
    return this.#isLocal ? "local" : "linearizable";
  }

  /** Exports at least the records that the topic has now. */
  async catchUp(output: Output, skipsDeleted: boolean): Promise<Progress> {
    const { topic_id: topicId, partition_details: partitions } = await this.#lookUp();
    // Without a readable registry, the destination stays as it is.
    await this.#decoding?.decode([]);
    const done = { records: 0, files: 0, passedOver: 0 };
    const reader: TopicReader = new TopicReader({
      ask: this.#connection.asking(`export ${this.#topic}`),
      topic: this.#topic,
      origin: this.#origin,
      consistency: this.#consistency,
      decoding: this.#decoding,
      skipsDeleted,
      store: async (draft) => {
        const { partition } = draft.bounds;
        const passedOver = await this.#store(folders, draft, skipsDeleted ? undefined : reader);
        if (passedOver > 0)
          output.complain(
            `Passed over ${passedOver} offsets of partition ${partition}: the topic deleted them before the export read them`,
          );
        done.passedOver += passedOver;
        done.records += draft.file.records;
        if (draft.file.records > 0) done.files += 1;
      },
    });
    if (this.#folders?.all.length !== partitions.length) {
      await this.#confirm();
      this.#folders = await openFolders(this.#destination, {
        topicId,
        partitions,
        kind: this.#isLocal ? LOCAL : this.#decoding === undefined ? "" : DECODED,
        group: this.#group,
        reader,
      });
      if (this.#folders.note !== undefined) output.complain(this.#folders.note);
    } else {
      // Between two passes, a node may come back on an older copy of its data directory, which has the same log id.
      for (const bounds of partitions) {
        const folder = this.#folders.all[bounds.partition];
        if (folder !== undefined && folder.position?.next !== bounds.next_offset)
          await checkPosition(folder, bounds, reader);
      }
    }
    const folders = this.#folders;
    const positions = folders.all.map(({ position }) => position?.next ?? 0);
    await reader.readAll(partitions, positions);
    return done;
  }

  /** Throws if the topic's name now belongs to another topic. */
  async #lookUp(): Promise<Wire.Topic> {
    const shown = await this.#connection.asking(`export ${this.#topic}`)<Wire.Topic>(
      `/broker/topics/${encodeURIComponent(this.#topic)}?consistency=${this.#consistency}`,
    );
    this.#origin.checkTopic(shown.topic_id);
    return shown;
  }

  #confirm(): Promise<void> {
    const ask = this.#connection.asking(`export ${this.#topic}`);
    return this.#origin.confirm(ask, `&consistency=${this.#consistency}`);
  }

  /**
   * Writes the next file of a partition, and moves its position. Returns the number of offsets that were deleted before it.
   * @param strict Set if such a loss stops the export.
   */
  async #store(
    { all, columns, hasGroup }: Folders,
    { bounds, file, position, nextOffset }: Draft,
    strict: TopicReader | undefined,
  ): Promise<number> {
    const { partition } = bounds;
    const { records } = file;
    const folder = all[partition];
    assert(folder !== undefined, "Each partition must have a folder");
    const known = folder.position;
    const { start_offset: startOffset } =
      (records > 0 && (await this.#lookUp()).partition_details[partition]) || bounds;
    // Gaps at or after the start offset are those of compaction and transactions.
    const end = Math.max(position, records > 0 ? Math.min(startOffset, nextOffset) : startOffset);
    const passedOver = end - position - file.recordsBelow(end);
    if (passedOver > 0 && known?.next === 0) await strict?.checkWhole(partition);
    if (records > 0) {
      if (!this.#checked.has(folder)) await folder.checkFree(position, startOffset);
      this.#checked.add(folder);
      await folder.write(position, file.encode(columns));
    }
    const next = records > 0 ? nextOffset : end;
    if (this.#isLocal || next === known?.next) return passedOver;
    await folder.moveTo({ next, last: file.last ?? known?.last });
    if (hasGroup && (records > 0 || position > 0)) await this.#commit(partition, next);
    return passedOver;
  }

  async #commit(partition: number, nextOffset: number): Promise<void> {
    await this.#confirm();
    await this.#connection.asking(`commit the group ${this.#group}`)("/broker/commit", {
      topic: this.#topic,
      group: this.#group,
      offsets: { [partition]: nextOffset - 1 },
    });
  }
}
