// OTLP's generated types for Python encode drawn requests with every field of the protocol.

import { expect, test } from "bun:test";
import { $ } from "bun";
import fc from "fast-check";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { requests, SIGNALS } from "../../support/otlp/drawn.ts";
import { binary, mapped } from "../../support/otlp/encodings.ts";
import { Receiver, recordsOf } from "../../support/otlp/records.ts";
import { fromPip, python } from "../../support/packages.ts";
import { startNode } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";
import { runs } from "../../support/seeded.ts";

const ENCODER = `
import importlib, sys
from google.protobuf.json_format import Parse
name = sys.argv[1]
module = importlib.import_module(f"opentelemetry.proto.collector.{name}.v1.{name}_service_pb2")
for line in sys.stdin.buffer:
    print(Parse(line, getattr(module, f"Export{name.title()}ServiceRequest")()).SerializeToString().hex())`;

const pip = await fromPip("otlp", "opentelemetry-proto==1.45.2");

for (const signal of SIGNALS)
  test.if(pip !== "")(
    `the records of ${signal} have every value that the generated types write`,
    async () => {
      const drawn = fc.sample(requests(signal, "all"), runs(800));
      const input = new Response(
        drawn.map((it) => JSON.stringify(mapped(it, "base64"))).join("\n"),
      );
      const name = signal.replace("traces", "trace");
      const output = await $`${python} -c ${ENCODER} ${name} < ${input}`
        .env({ PYTHONPATH: pip })
        .text();
      const bodies = output.trim().split("\n");
      expect(bodies).toHaveLength(drawn.length);
      await using node = await startNode({ dataDir: testDirectory() });
      await createTopic(node.url, signal, 1);
      const receiver = new Receiver(node.url, signal);

      for (const [i, body] of bodies.entries())
        expect(await receiver.store(signal, binary(Buffer.from(body, "hex")))).toEqual(
          recordsOf(signal, drawn[i]),
        );
    },
    300_000,
  );
