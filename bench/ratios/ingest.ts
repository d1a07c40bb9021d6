// Compares ingest, which must find the events of a body, with `produce-ndjson`, for batches of 1,000 JSON events of 250 bytes.

import { createTopic, startAyder } from "../load/servers.ts";
import { byTurns, call, type Measure, rowOf, TARGET, UNITS } from "./turns.ts";

const [EVENTS, SENDERS] = [1000, 8];

export const ingest: Measure = async ({ binary, rounds, seconds }) => {
  await using node = await startAyder(binary, {});
  await createTopic(node.url, TARGET);
  await call(`${node.url}/broker/retention`, { topic: TARGET.topic, max_bytes: 200_000_000 });
  const events = Array.from({ length: EVENTS }, (_, id) =>
    JSON.stringify({
      id,
      level: "info",
      host: { name: "web1" },
      message: "GET / ".padEnd(185, "x"),
    }),
  );
  const turn = (route: string, text: string) => async (): Promise<number> => {
    const url = `${node.url}/broker/topics/${TARGET.topic}/${route}`;
    const init = {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body: Buffer.from(text),
    };
    const startMs = performance.now();
    let stored = 0;
    const sender = async (): Promise<void> => {
      while (performance.now() - startMs < seconds * 1000) {
        const { count } = (await (await fetch(url, init)).json()) as { count?: number };
        if (count !== EVENTS) throw new Error(`${route} has stored ${count} events`);
        stored += count;
      }
    };
    await Promise.all(Array.from({ length: SENDERS }, sender));
    return (stored * 1000) / (performance.now() - startMs);
  };
  const sides = {
    ndjson: turn("produce-ndjson", events.join("\n")),
    lines: turn("ingest", events.join("\n")),
    array: turn("ingest", `[${events}]`),
  };
  const { ndjson, lines, array } = await byTurns(sides, rounds);
  return [
    rowOf("Lines to ingest ÷ to produce-ndjson", UNITS.rate, lines, ndjson),
    rowOf("An array to ingest ÷ lines to produce-ndjson", UNITS.rate, array, ndjson),
  ];
};
