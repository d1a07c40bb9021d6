// Sends a task whose arguments a person has typed.

import { type Client, recordOf, type SendAddress, stemOf } from "../tasks/record.ts";

/** A task whose arguments are JSON text, which is stored as it is. */
interface TextTask extends Pick<SendAddress, "priority" | "name" | "id"> {
  readonly args: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly delayMs?: number | undefined;
}

/** Returns what sends a task, and resolves to its handle's string. Throws `TypeError` for a wrong part. */
export function sendText(set: string, { priority, name, id, args, headers, delayMs }: TextTask) {
  const value = args.trim() || "{}";
  let parsed: unknown;
  try {
    parsed = JSON.parse(value);
  } catch (cause) {
    throw new TypeError(`The arguments are not JSON: ${(cause as Error).message}`, { cause });
  }
  const record = recordOf(name, parsed, id, priority);
  const parts = { key: record.key, headers: { ...headers, ...record.headers } };
  const topic = `${set}.${priority}`;
  return {
    /** The same as one request. */
    call: {
      path: `/broker/topics/${topic}/produce-batch`,
      body: { records: [{ ...parts, value, delay_ms: delayMs }] },
    },
    async send(
      ayder: Client,
      idempotencyKey?: string,
    ): Promise<SendAddress & { readonly handle: string }> {
      const { partition, offset } = await ayder.produce(topic, value, {
        ...parts,
        delayMs,
        idempotencyKey,
      });
      const place = { priority, partition, offset, name, id };
      return { ...place, handle: `${set}/${stemOf(place)}${offset}` };
    },
  };
}
