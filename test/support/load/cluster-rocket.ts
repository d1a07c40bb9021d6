// A client of an in-memory topic in a cluster. Its records may be lost, but no offset may be assigned twice.

import { recordValues } from "../judge/log-oracle.ts";

const TOPIC = "rocket";
const PARTITIONS = 2;
const PAUSE_MS = 20;

/** Sends a request to the cluster's leader. Returns undefined if the request's outcome is unknown. */
type Send = (
  method: string,
  path: string,
  body: string,
) => Promise<
  | {
      readonly status: number;
      readonly fields: { readonly first_offset?: number; readonly offset?: number };
    }
  | undefined
>;

/** Writes to the in-memory topic alongside the other clients, and checks that no offset is assigned twice. */
export class ClusterRocket {
  /** One error message for each offset that the cluster assigned to two records. */
  readonly faults: string[] = [];
  given = 0;
  readonly #seen = Array.from({ length: PARTITIONS }, () => new Set<number>());
  #requests = 0;

  /** The body of the request that creates the in-memory topic. */
  readonly shape = { name: TOPIC, partitions: PARTITIONS, mode: "rocket" } as const;

  async run(send: Send, isStopping: () => boolean): Promise<void> {
    while (!isStopping()) {
      const request = this.#requests++;
      const partition = request % PARTITIONS;
      const count = 1 + (request % 7);
      const path = `/broker/topics/${TOPIC}/produce-ndjson?partition=${partition}`;
      const reply = await send("POST", path, recordValues(`m${request}`, count, 60).join("\n"));
      const first = reply?.status === 200 ? reply.fields.first_offset : undefined;
      for (let place = 0; first !== undefined && place < count; place++) {
        const seen = this.#seen[partition];
        const offset = first + place;
        if (seen?.has(offset) === true)
          this.faults.push(`rocket: offset ${offset} of ${partition} was given twice`);
        seen?.add(offset);
        this.given += 1;
      }
      await Bun.sleep(PAUSE_MS);
    }
  }
}
