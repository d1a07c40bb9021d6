// The topic of an import, and the keys with the progress of its files, which change together with the rows.
// The keys are in the namespace of the topic's name, which every token for the topic covers.

import { FatalError } from "../../../base/lib/fatal.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Ask } from "../connection.ts";
import { refusalOf, type Mark as SenderMark } from "../sender.ts";
import { BadInput } from "./bad-input.ts";
import type { Row, Rows } from "./rows.ts";
import type { Source } from "./source.ts";

/** How far a file has been imported. It is stored as JSON, so the fields keep their names. */
export interface Progress {
  /** A topic that is deleted and created again has another id, and none of the rows. */
  readonly topic_id: number;
  readonly stored: number;
  readonly rows: number;
  /** SHA-256 of the stored rows as records, with the last run's types. */
  readonly digest: string;
  /** SHA-256 of their cells and the options. Missing for JSON, and in the progress of 0.6.0. */
  readonly cells_digest?: string;
  /** Whether `--again` has started this import. */
  readonly again: boolean;
}

/** A key with the progress of a file. */
export interface Mark extends SenderMark {
  readonly progress: Progress | undefined;
}

const PREFIX = "ayder-import";

const codeOf = (error: unknown): unknown => refusalOf(error)["error"];

/** The topic of an import. */
export class Destination {
  readonly ask: Ask;
  readonly name: string;

  constructor(ask: Ask, name: string) {
    this.ask = ask;
    this.name = name;
  }

  /** Looks the topic up; undefined when it does not exist. */
  async find(): Promise<Wire.Topic | undefined> {
    // Reading a key is linearizable, so afterwards a follower knows the current topics too.
    await this.#mark(PREFIX);
    return this.#read<Wire.Topic>(`/broker/topics/${encodeURIComponent(this.name)}`);
  }

  /** Looks the topic up, and creates it if necessary. */
  async open(onCreated: () => void): Promise<Wire.Topic> {
    let topic = await this.find();
    if (topic === undefined) {
      await this.ask("/broker/topics", { name: this.name }).catch((error: unknown) => {
        if (codeOf(error) !== "forbidden") throw error;
      });
      topic = await this.find();
      if (topic !== undefined) onCreated();
    }
    return this.usable(topic);
  }

  /** Returns the topic. Throws `FatalError` if it takes no import. */
  usable(topic: Wire.Topic | undefined): Wire.Topic {
    if (topic?.mode === "sealed") return topic;
    throw new FatalError(
      "invalid_arguments",
      topic === undefined
        ? `The topic ${this.name} does not exist, and this token cannot create it: run ayder topics create with full access`
        : `The topic ${this.name} is a rocket topic, which has no transactions: use ayder produce`,
    );
  }

  /** The keys of a file: the first finds its content under any name, the second finds its path after a change. Each list of a file has its own. */
  marksOf({ hash, path }: Source, items: string | undefined): Promise<Mark[]> {
    const list = items === undefined ? "" : `/${Bun.SHA256.hash(items, "hex")}`;
    const names = [`${PREFIX}/content/${hash}`];
    if (path !== undefined) names.push(`${PREFIX}/path/${Bun.SHA256.hash(path, "hex")}`);
    return Promise.all(names.map((name) => this.#mark(name + list)));
  }

  /**
   * Throws `BadInput` if the node finds a row too large. Stores nothing: the node checks sizes before conditions.
   * @param hasTopic Without the topic, which a record would create, the row is tried as a key's value. That has the limit of a new topic.
   */
  async checkSize({ longest, advice }: Rows, hasTopic = true): Promise<void> {
    if (longest === undefined) return;
    const { key, value } = longest;
    const expect = [{ kv: `${this.name}/${PREFIX}`, cas: Number.MAX_SAFE_INTEGER }];
    try {
      await this.ask("/broker/txn", {
        expect,
        ...(hasTopic
          ? { produce: [{ topic: this.name, key, value }] }
          : { kv: [{ op: "put", key: `${this.name}/${PREFIX}`, value }] }),
      });
    } catch (error) {
      if (codeOf(error) === "cas_mismatch") return;
      throw explained(error, longest, advice);
    }
  }

  async #mark(name: string): Promise<Mark> {
    const found = await this.#read<Wire.KeyValue>(`/kv/${encodeURIComponent(this.name)}/${name}`);
    const key = `${this.name}/${name}`;
    if (found === undefined) return { key, cas: 0, progress: undefined };
    const progress = JSON.parse(Buffer.from(found.value, "base64").toString());
    return { key, cas: found.cas, progress };
  }

  #read<Reply extends object>(path: string): Promise<Reply | undefined> {
    return this.ask<Reply>(path).catch((error: unknown) => {
      if (codeOf(error) === "not_found" || codeOf(error) === "topic_not_found") return undefined;
      throw error;
    });
  }
}

/** Says what the refusal of a transaction means for the import. */
export function explained(
  error: unknown,
  row: Pick<Row, "line"> | undefined,
  advice = "",
): unknown {
  if (codeOf(error) === "cas_mismatch")
    return new FatalError("check_failed", "Another ayder import is storing the same file");
  if (row === undefined || codeOf(error) !== "payload_too_large") return error;
  return new BadInput(
    `is too long for the node: ${refusalOf(error)["message"]}${advice}`,
    row.line,
  );
}
