// Reads a topic through the JavaScript client, under Node or Bun. Usage: reader.js consumer|tail URL TOPIC RECORDS

import { Ayder } from "../../src/client/mod.ts";

const [kind, url = "", topic = "", records] = process.argv.slice(2);
const client = new Ayder({ nodes: [url] });
let left = Number(records);
if (kind === "tail") {
  for await (const _ of client.tail(topic, { from: "earliest" })) if (--left === 0) break;
} else {
  const consumer = client.consume(topic, crypto.randomUUID(), (page) => {
    left -= page.length;
    if (left === 0) void consumer.stop();
  });
  await consumer.done;
}
process.exit(left === 0 ? 0 : 1);
