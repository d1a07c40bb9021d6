// Runs NATS JetStream in the benchmark against Ayder, on one node or on three that replicate with Raft. A node syncs each message
// before it acknowledges it.

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort, scratchDirectory, startProcess } from "../load/servers.ts";
import { type Dialogue, type ReplyReader, Wire } from "./dialogue.ts";
import type { Peer, PeerWork, RunningPeer } from "./peer.ts";
import { dialogueSlice } from "./slices.ts";

const PROGRAM = "nats-server";
const STREAM = "BENCH";
const ATTEMPTS = 600;
const ATTEMPT_MS = 100;
const HELLO = Buffer.from(
  'CONNECT {"verbose":false,"pedantic":false,"lang":"bench","version":"1","protocol":1,"headers":true}\r\nPING\r\n',
);

/** NATS JetStream as a benchmarked system. The client waits for the acknowledgement of each message, or of a whole batch. */
export const nats: Peer = {
  name: "NATS JetStream",
  durability: "written to the file and synced (sync_interval: always), on a majority",
  sizes: [1, 3],
  missing,
  start,
};

/** Batch publishing needs NATS 2.12. */
function missing(): string | undefined {
  const howTo = "go install github.com/nats-io/nats-server/v2@v2.15.3";
  if (Bun.which(PROGRAM) === null) return howTo;
  const [, major, minor] = /v(\d+)\.(\d+)/.exec(version()) ?? [];
  return Number(major) > 2 || Number(minor) >= 12 ? undefined : `${version()} is too old: ${howTo}`;
}

const version = (): string => Bun.spawnSync([PROGRAM, "--version"]).stdout.toString().trim();

interface NatsNode {
  readonly name: string;
  readonly client: number;
  readonly peer: number;
}

function settings(node: NatsNode, nodes: readonly NatsNode[], directory: string): string {
  const routes = nodes.map(({ peer }) => `"nats://127.0.0.1:${peer}"`).join(", ");
  const cluster = `cluster { name: bench, listen: "127.0.0.1:${node.peer}", routes: [${routes}] }\n`;
  return `server_name: ${node.name}
listen: "127.0.0.1:${node.client}"
jetstream { store_dir: "${directory}", sync_interval: always }
${nodes.length > 1 ? cluster : ""}`;
}

async function start(count: number): Promise<RunningPeer> {
  await using stack = new AsyncDisposableStack();
  const directory = scratchDirectory("nats");
  stack.defer(() => rmSync(directory, { recursive: true, force: true }));
  const nodes = Array.from({ length: count }, (_, i) => ({
    name: `n${i + 1}`,
    client: freePort(),
    peer: freePort(),
  }));
  const running = await Promise.all(
    nodes.map((node) => {
      const file = join(directory, `${node.name}.conf`);
      writeFileSync(file, settings(node, nodes, join(directory, node.name)));
      return startProcess({
        command: [PROGRAM, "-c", file],
        directory: scratchDirectory(node.name),
        isReady: async () => {
          const wire = await Wire.open(node.client);
          await greet(wire);
          wire.close();
          return true;
        },
      });
    }),
  );
  for (const process of running) stack.use(process);
  const leader = await createStream(nodes);
  const pids = running.map(({ pid }) => pid);
  const owned = stack.move();
  return {
    version: version(),
    command: `${PROGRAM} -c file: ${settings(nodes[0] as NatsNode, nodes, "data").replaceAll("\n", "; ")}`,
    ways: [
      {
        name: "NATS JetStream",
        takesBatches: false,
        slice: (work) => dialogueSlice(() => dialogue(leader.client, work, plain), pids, work),
      },
      {
        // The other kind, fast batches, is synced message by message.
        name: "NATS JetStream, atomic batches",
        takesBatches: true,
        isOnlyForBatches: true,
        slice: (work) => dialogueSlice(() => dialogue(leader.client, work, atomic), pids, work),
      },
    ],
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

async function greet(wire: Wire): Promise<void> {
  wire.send(HELLO);
  await wire.until((bytes) => bytes.includes("PONG\r\n"));
}

/** Creates the JetStream stream with a replica on each NATS node. @returns the leader of the stream. */
async function createStream(nodes: readonly NatsNode[]): Promise<NatsNode> {
  const config = JSON.stringify({
    name: STREAM,
    subjects: ["bench"],
    storage: "file",
    retention: "limits",
    discard: "old",
    allow_atomic: true,
    num_replicas: nodes.length,
  });
  let said = "";
  // The NATS cluster must first elect the leader that creates streams. Until then, the request fails or gets no reply.
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    said = await ask(nodes[0] as NatsNode, `$JS.API.STREAM.CREATE.${STREAM}`, config).catch(String);
    const leader = /"leader":\s*"(\w+)"/.exec(said)?.[1];
    if (leader !== undefined || (nodes.length === 1 && said.includes('"created"')))
      return nodes.find(({ name }) => name === leader) ?? (nodes[0] as NatsNode);
    await Bun.sleep(ATTEMPT_MS);
  }
  throw new Error(`Cannot create the stream: ${said}`);
}

async function ask(node: NatsNode, subject: string, payload: string): Promise<string> {
  const wire = await Wire.open(node.client);
  try {
    await greet(wire);
    const inbox = "_INBOX.ask";
    wire.send(
      Buffer.from(
        `SUB ${inbox} 1\r\nPUB ${subject} ${inbox} ${Buffer.byteLength(payload)}\r\n${payload}\r\n`,
      ),
    );
    const reply = wire.until((bytes) => /MSG [^\n]*\n[^\n]*\n/.test(bytes.toString()));
    const late = Bun.sleep(2000).then(() => Promise.reject(new Error("no answer")));
    return (await Promise.race([reply, late])).toString();
  } finally {
    wire.close();
  }
}

/** Encodes the head of message `number`, from 1, of a batch. `id` names the connection and its batches. */
type Publish = (id: string, number: number, work: PeerWork) => string;

const plain: Publish = (id, _, { valueBytes }) => `PUB bench _INBOX.${id} ${valueBytes}\r\n`;

/** The last message commits the batch, and is the only one that gets a reply. */
const atomic: Publish = (id, number, { records, valueBytes }) => {
  const [commit, reply] =
    number === records ? ["Nats-Batch-Commit: 1\r\n", `_INBOX.${id} `] : ["", ""];
  const headers = `NATS/1.0\r\nNats-Batch-Id: ${id}\r\nNats-Batch-Sequence: ${number}\r\n${commit}\r\n`;
  return `HPUB bench ${reply}${headers.length} ${headers.length + valueBytes}\r\n${headers}`;
};

let connections = 0;

function dialogue(port: number, work: PeerWork, publish: Publish): Dialogue {
  const id = `b${connections++}`;
  const value = "x".repeat(work.valueBytes);
  const messages = Array.from(
    { length: work.records },
    (_, i) => `${publish(id, i + 1, work)}${value}\r\n`,
  );
  return {
    port,
    greet: async (wire) => {
      await greet(wire);
      wire.send(Buffer.from(`SUB _INBOX.${id} 1\r\nPING\r\n`));
      await wire.until((bytes) => bytes.includes("PONG\r\n"));
    },
    request: Buffer.from(messages.join("")),
    repliesPerRequest: work.records,
    reader: new AckReader(),
  };
}

/** Counts the messages that JetStream's acknowledgements cover. Each is a line of JSON, with a `count` if it ends a batch. */
class AckReader implements ReplyReader {
  errors = 0;
  #rest = "";

  feed(bytes: Uint8Array): number {
    const lines = (this.#rest + Buffer.from(bytes).toString()).split("\n");
    this.#rest = lines.pop() ?? "";
    let messages = 0;
    for (const line of lines) {
      if (line.includes('"error"')) this.errors += 1;
      else if (line.startsWith('{"stream"'))
        messages += Number(/"count":\s*(\d+)/.exec(line)?.[1] ?? 1);
    }
    return messages;
  }
}
