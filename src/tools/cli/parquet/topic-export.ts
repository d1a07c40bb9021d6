// Exports a topic to a destination, pass by pass. Each partition has a folder, with a mark of its *position*: the next offset to
// export (`marks.ts`). `reader.ts` cuts the records into files, and each is stored in three steps. For the offsets 100 to 149:
//
// 1. The file is written, and is named after the position, 100.
// 2. The mark moves to 150.
// 3. If the export has a group, that commits 149.
//
// After a crash between 1 and 2 the position is still 100, so the next run replaces the file instead of repeating its records.

import { assert } from "../../../base/lib/assert.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Connection } from "../connection.ts";
import type { Decoding } from "../decoding.ts";
import type { Output } from "../terminal.ts";
import { TopicOrigin } from "../topic-origin.ts";
import type { Destination } from "./destination.ts";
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

/** What is exported, and to where. */
interface ExportOptions {
  readonly connection: Connection;
  readonly destination: Destination;
  readonly topic: string;
  readonly group: string;
  readonly decoding: Decoding | undefined;
  readonly isLocal: boolean;
}

/** One run of an export. */
export class TopicExport {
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

  constructor({ connection, destination, topic, group, decoding, isLocal }: ExportOptions) {
    this.#connection = connection;
    this.#destination = destination;
    this.#topic = topic;
    this.#group = group;
    this.#decoding = decoding;
    this.#isLocal = isLocal;
    this.#origin = new TopicOrigin(connection, topic);
  }

  get #consistency(): "local" | "linearizable" {
    // A node that lags behind its leader would show earlier ends of the partitions, and the export would stop there.
    return this.#isLocal ? "local" : "linearizable";
  }

  /** Exports at least the records that the topic has now. */
  async catchUp(output: Output, skipsDeleted: boolean): Promise<Progress> {
    const { topic_id: topicId, partition_details: partitions } = await this.#lookUp();
    // Decoding nothing tries the schema registry, so that a failure comes before anything is written.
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
    // The folders are opened in the first pass, and again when the topic has got more partitions.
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

  /** Throws unless the cluster still has the log and the topic that this run has read. */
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
    // Retention may have gone on during the read, so a file with records needs the start offset as it is now.
    const { start_offset: startOffset } =
      (records > 0 && (await this.#lookUp()).partition_details[partition]) || bounds;
    // Only offsets below the start offset count as deleted. Later gaps are those of compaction and transactions.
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
