// For every table that all tokens share: team B fills it, and team A goes on, also after a restart.

import { expect, setDefaultTimeout, test } from "bun:test";
import { GROUP_ROWS } from "../../../suites/shares/group-rows.ts";
import { LISTENER_ROWS } from "../../../suites/shares/listener-rows.ts";
import { commit, joining, member, type Scene, startScene } from "../../../suites/shares/scene.ts";
import { STORED_ROWS } from "../../../suites/shares/stored-rows.ts";
import { transactor } from "../../../support/kafka-transactor.ts";

setDefaultTimeout(120_000);
const ROWS = [...GROUP_ROWS, ...STORED_ROWS, ...LISTENER_ROWS];

/** Team A's writes that a client may repeat. Returns the offsets that they get. */
async function repeatable(scene: Scene): Promise<unknown[]> {
  using kafka = await scene.kafka("a");
  const batch = await kafka.produce("a.t", 1, [{ value: "v" }], { producerId: 7, sequence: 0 });
  const path = "/broker/topics/a.t/produce?partition=2&idempotency_key=once";
  const single = await scene.http("a", "POST", path, "v");
  const produce = [{ topic: "a.t", partition: 3, value: "v" }];
  const body = { idempotency_key: "once", produce };
  const { status } = await scene.http("a", "POST", "/broker/txn", body);
  const { endOffset } = await kafka.fetch("a.t", 3, 0);
  return [batch.error, batch.offset, single.json.offset, status, endOffset];
}

/** Team A produces, consumes, joins, commits and transacts over both protocols, with new names in each round. */
async function work(scene: Scene, round: number): Promise<void> {
  const http = async (method: string, path: string, body?: string | object) => {
    const { json } = await scene.http("a", method, path, body);
    expect(json).not.toHaveProperty("error");
    return json;
  };
  await http("POST", `/broker/topics/a.t/produce?partition=0&idempotency_key=${round}`, "v");
  const group = `web${round}`;
  const { generation } = await http("GET", `/broker/consume/a.t/${group}?member=w&wait_ms=10`);
  const position = { topic: "a.t", group, partition: 0, offset: 0 };
  await http("POST", "/broker/commit", { ...position, member: "w", generation });

  using kafka = await scene.kafka("a");
  const { self, beat } = await member(kafka, joining(`app${round}`, ["a.t"]));
  expect(await commit(kafka, self, "a.t", { metadata: "checkpoint" })).toBe(0);
  const producer = await transactor(() => kafka, `id${round}`);
  const errors = [
    await producer.open("a.t"),
    await producer.send(0, "v", 0, "a.t"),
    await producer.move(1, undefined, "a.t"),
    await producer.end(true),
    await beat(),
  ];
  expect(errors).toEqual([0, 0, 0, 0, 0]);
  const { records } = await kafka.fetch("a.t", 0, 0);
  expect(records.length).toBe(2 * round);
  expect((await kafka.fetch("a.t", 0, 2 * round, { waitMs: 10 })).error).toBe(0);
}

for (const row of [{ tables: ["nothing"], fills: { none: async () => undefined } }, ...ROWS])
  for (const [protocol, fill] of Object.entries(row.fills))
    test(`team A goes on when team B has filled ${row.tables.join(" and ")} through ${protocol}`, async () => {
      await using scene = await startScene(row);
      const first = await repeatable(scene);
      expect(first).toEqual([0, 0, 0, 200, 1]);

      await fill(scene);

      for (const round of [1, 2]) {
        if (round === 2) await scene.restart();
        await work(scene, round);
        if ("use" in row) await row.use?.(scene, round);
        expect(await repeatable(scene)).toEqual(first);
      }
    });

test("every shared table has a row", async () => {
  await using scene = await startScene();

  const names = Array.from(scene.node.serving.shares.limits(), ({ table }) => table.name);

  expect(new Set(ROWS.flatMap(({ tables }) => tables))).toEqual(new Set(names));
});
