// Reads a join of two topics page by page.

import type { CallOptions, Cluster } from "./cluster.ts";
import { CALL_OPTIONS, optionCheck } from "./options.ts";
import { QUERY_MS_MAX } from "./sql.ts";

/** What a join can be given. `timeoutMs` holds for each page. */
export interface JoinOptions extends CallOptions {
  /** The cursor of an earlier page of the same join, after which to go on. */
  readonly cursor?: string | undefined;
  /** Goes on if retention has deleted records that the join needs, instead of failing with `offset_out_of_range`. */
  readonly skipDeleted?: boolean | undefined;
}

const checkJoin = optionCheck<JoinOptions>("join", { cursor: 1, skipDeleted: 1, ...CALL_OPTIONS });

/** A pair of records, or in an outer join a record without a partner. */
export interface JoinRow<Left, Right> {
  readonly key: string;
  readonly left_ts_ms: number | null;
  readonly right_ts_ms: number | null;
  readonly left: Left | null;
  readonly right: Right | null;
}

/** A page of a join, as the HTTP API returns it. */
export interface JoinPage<Left, Right> {
  readonly rows: readonly JoinRow<Left, Right>[];
  readonly cursor: string;
  readonly stats: { readonly covers: "all" | "page"; readonly [name: string]: unknown };
}

/** Yields the pages of a join over all records that were acknowledged before it. */
export async function* join<Left, Right>(
  cluster: Cluster,
  request: Readonly<Record<string, unknown>>,
  options: JoinOptions = {},
): AsyncGenerator<JoinPage<Left, Right>, void> {
  checkJoin(options);
  if ("cursor" in request) throw new TypeError("Give the cursor as an option of join");
  const { skipDeleted, signal, timeoutMs = cluster.timeoutMs } = options;
  const nodeMs = Math.min(QUERY_MS_MAX, Math.ceil(timeoutMs));
  const path = `/broker/join?consistency=linearizable&timeout_ms=${nodeMs}${skipDeleted ? "&strict=0" : ""}`;
  for (let { cursor = "start" } = options; ; ) {
    const call = { path, body: { ...request, cursor }, isRepeatable: true, signal, timeoutMs };
    const page = await cluster.json<JoinPage<Left, Right>>(
      call,
      "leave its field out of emit, or join with sql and select it with ::varchar",
    );
    yield page;
    if (page.stats.covers === "all") return;
    ({ cursor } = page);
  }
}
