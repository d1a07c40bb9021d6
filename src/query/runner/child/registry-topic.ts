// Follows the topic of the schema registry. The process keeps its index between requests, and reads only what is new. Each
// request first asks the node for the topic, which is where its token is checked.

import { refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import { loadDecoders, type RegistryDecoder, type RegistrySchemas } from "../../operators/mod.ts";
import { SCHEMAS_SOURCE, type SchemasSource } from "../decode-request.ts";
import { slicesOf } from "../record-chunk.ts";
import type { PartitionRange } from "../sql-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import { Refused } from "./refused.ts";

interface Followed {
  /** The topic, and where its partitions begin: the index cannot tell what was deleted from their start. */
  readonly identity: string;
  readonly schemas: RegistrySchemas;
  readonly nexts: Map<number, number>;
}

let followed: Followed | undefined;

/** A decoder that knows every schema that the node has now. While it decodes it can ask the node, which ends the last answer's bytes. */
export async function openRegistry(
  node: NodeChannel,
  topic: string,
  context: string | undefined,
): Promise<RegistryDecoder> {
  const { RegistryDecoder, RegistrySchemas } = await loadDecoders();
  const { topicId, ranges } = node.ask({ ask: "schemas" }).answer as SchemasSource;
  const identity = [topicId, ...ranges.map(({ from }) => from)].join();
  if (followed?.identity !== identity) {
    const schemas = new RegistrySchemas(({ partition, offset }) => {
      for (const cursor of recordsOf(node, { partition, from: offset, to: offset + 1 }, 1))
        return cursor.bytes.slice(cursor.valueStart, cursor.valueEnd);
      // Compaction has removed the record. That is no fault of the records that name it, so the request fails instead.
      followed = undefined;
      throw new Refused(
        refuse("not_ready", "The registry's topic has changed meanwhile: try again"),
      );
    });
    followed = { identity, schemas, nexts: new Map() };
  }
  const { schemas, nexts } = followed;
  for (const { partition, from, to } of ranges) {
    const range = { partition, from: nexts.get(partition) ?? from, to };
    if (range.from >= to) continue;
    schemas.forget();
    for (const cursor of recordsOf(node, range)) {
      const { bytes, keyStart, keyEnd, offset } = cursor;
      const value = cursor.isNull ? null : bytes.subarray(cursor.valueStart, cursor.valueEnd);
      if (keyStart >= 0)
        schemas.index.take(bytes.subarray(keyStart, keyEnd), value, { partition, offset });
      nexts.set(partition, offset + 1);
    }
    nexts.set(partition, to);
  }
  const decoder = new RegistryDecoder(schemas, topic, context);
  const rule = decoder.contextRule;
  if (rule !== undefined) throw new Refused(invalidParameter("context", context, rule));
  return decoder;
}

/** @param bytes About how many to fetch at once. */
function* recordsOf(
  node: NodeChannel,
  { partition, from, to }: PartitionRange,
  bytes?: number,
): Iterable<RecordCursor> {
  const cursor = new RecordCursor();
  const wanted = { source: SCHEMAS_SOURCE, partition, others: [], ...(bytes && { bytes }) };
  for (let next = from, offset = -1; next < to && next > offset; ) {
    offset = next;
    for (const slice of slicesOf(node.ask({ ask: "records", ...wanted, offset }).body)) {
      for (cursor.open(slice).skipTo(next); cursor.next() && cursor.offset < to; ) yield cursor;
      next = Math.max(next, slice.baseOffset + slice.count);
    }
  }
}
