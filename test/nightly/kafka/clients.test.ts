// Real Kafka clients against the binary: kafkajs, kcat and two clients for Python, with tokens, codecs and groups.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { CompressionTypes, Kafka, logLevel, Partitioners } from "kafkajs";
import { hasTools, isAvailable } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, readAll } from "../../support/process/node-client.ts";

const PYTHON = "/usr/bin/python3";
const TOKEN = "a-token-for-shop-topics";
const directory = temporaryDirectory();
let node: RunningNode;
let port = 0;
let address = "";

beforeAll(async () => {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: `dev,${TOKEN}@write=shop.*`, RF_HTTP_THREADS: "2" };
  node = await startNode({ dataDir: directory.path, env });
  port = await kafkaPort(node);
  address = `127.0.0.1:${port}`;
});

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

async function run(command: readonly string[], input = ""): Promise<string> {
  const child = Bun.spawn([...command], {
    stdin: Buffer.from(input),
    stderr: "pipe",
    timeout: 120_000,
  });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  expect(await child.exited, err).toBe(0);
  return out;
}

const post = async (path: string, body: string) =>
  (await call(node.url, path, { method: "POST", body })).json();
const consume = async (path: string) =>
  (
    (await (await call(node.url, `/broker/consume/${path}`)).json()) as {
      messages: Record<string, unknown>[];
    }
  ).messages;

describe("kafkajs", () => {
  const client = (password = TOKEN) =>
    new Kafka({
      brokers: [address],
      logLevel: logLevel.NOTHING,
      sasl: { mechanism: "plain", username: "me", password },
    });

  test("writes, and reads in a group that then continues by HTTP", async () => {
    await createTopic(node.url, "shop.js", 1);
    const producer = client().producer({
      idempotent: true,
      createPartitioner: Partitioners.DefaultPartitioner,
    });
    await producer.connect();
    const send = (...values: string[]) =>
      producer.send({
        topic: "shop.js",
        compression: CompressionTypes.GZIP,
        messages: values.map((value) => ({ value })),
      });
    await send("a", "b", "c");
    const consumer = client().consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
    const seen: string[] = [];
    await consumer.subscribe({ topic: "shop.js", fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void seen.push(`${message.value}`) });
    await waitUntil("all are read", () => seen.length === 3 || undefined);
    await consumer.disconnect();
    await send("d");
    await producer.disconnect();
    expect(seen).toEqual(["a", "b", "c"]);
    expect(await consume("shop.js/billing?member=m")).toMatchObject([{ offset: 3, value: "d" }]);
  });

  test("puts a key into the partition that HTTP chooses, in a topic that it has created", async () => {
    const producer = client().producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    for (const key of ["u1", "u2", "u17", "é", "a longer key than the others"]) {
      const [sent] = await producer.send({ topic: "shop.keys", messages: [{ key, value: "" }] });
      expect(
        await post(`/broker/topics/shop.keys/produce?key=${encodeURIComponent(key)}`, "x"),
      ).toMatchObject({ partition: sent?.partition });
    }
    await producer.disconnect();
  });

  test("manages topics and groups", async () => {
    const admin = client("dev").admin();
    await admin.connect();
    await admin.createTopics({
      topics: [
        {
          topic: "managed",
          numPartitions: 2,
          configEntries: [{ name: "retention.ms", value: "60000" }],
        },
      ],
    });
    await admin.setOffsets({
      groupId: "placed",
      topic: "managed",
      partitions: [{ partition: 1, offset: "7" }],
    });
    expect(
      (await admin.fetchOffsets({ groupId: "placed", topics: ["managed"] }))[0]?.partitions,
    ).toContainEqual(expect.objectContaining({ partition: 1, offset: "7" }));
    await admin.deleteTopics({ topics: ["managed"] });
    expect(await admin.listTopics()).not.toContain("managed");
    await admin.disconnect();
  });
});

test("records go from Kafka to HTTP and back unchanged", async () => {
  for (const topic of ["there", "back"]) await createTopic(node.url, topic, 1);
  using client = await KafkaClient.connect(port);
  const binary = Buffer.of(0, 255, 254, 10);
  await client.produce("there", 0, [
    { key: null, value: null, timeMs: 0 },
    { key: "", value: "", headers: [["empty", ""]], timeMs: 1_500_000_000_123 },
    {
      key: binary,
      value: binary,
      headers: [
        ["a", "1"],
        ["null", null],
        ["a", binary],
        ["Upper", "é"],
      ],
      timeMs: 17,
    },
    {
      key: "k",
      value: '{"n":18446744073709551615}',
      headers: [
        ["Plain", "text"],
        ["2", "b"],
        ["1", "a"],
      ],
      timeMs: Date.now() + 60_000,
    },
  ]);
  const lines = (await consume("there/copy?encoding=b64")).map(
    ({ offset: _, partition: __, timestamp_ms: ___, ...record }) => record,
  );
  expect(
    await post("/broker/topics/back/produce-batch", JSON.stringify({ records: lines })),
  ).toMatchObject({ ok: true });
  const { records } = await client.fetch("there", 0, 0);
  expect(records).toHaveLength(4);
  expect((await client.fetch("back", 0, 0)).records).toEqual(records);
});

describe.if(hasTools("kcat", "curl"))("kcat", () => {
  test("the first commands of the manual work", async () => {
    const page = await Bun.file(
      join(import.meta.dir, "../../../docs/integrations/kafka.md"),
    ).text();
    const commands = (/```sh\n(.*?)```/s.exec(page)?.[1] ?? "")
      .replaceAll("localhost:9092", address)
      .replace("localhost:1109", node.url);
    expect(await run(["sh", "-ec", commands])).toMatch(/^hello\n\{"messages":.*"value":"hello"/);
  });

  test.each(["gzip", "snappy", "lz4", "zstd"])(
    "writes 100,000 lines with %s, and reads them in a group",
    async (codec) => {
      const login = [
        "security.protocol=SASL_PLAINTEXT",
        "sasl.mechanism=PLAIN",
        "sasl.username=me",
        `sasl.password=${TOKEN}`,
      ];
      const kcat = ["kcat", "-b", address, ...login.flatMap((setting) => ["-X", setting])];
      const text = Array.from(
        { length: 100_000 },
        (_, i) => `line ${i} of the ${codec} test\n`,
      ).join("");
      await run(
        [
          ...kcat,
          "-P",
          "-t",
          `shop.${codec}`,
          "-p",
          "0",
          "-z",
          codec,
          "-X",
          "enable.idempotence=true",
        ],
        text,
      );
      const read = await run([
        ...kcat,
        "-G",
        codec,
        "-X",
        "auto.offset.reset=earliest",
        "-e",
        "-q",
        `shop.${codec}`,
      ]);
      expect(read === text).toBe(true);
    },
  );
});

const hasPython = (name: string, modules: string): boolean =>
  hasTools("python3") &&
  isAvailable(
    `${name} for Python`,
    Bun.which(PYTHON) !== null && Bun.spawnSync([PYTHON, "-c", `import ${modules}`]).success,
  );

test.if(hasPython("kafka-python with its codecs", "kafka, lz4, snappy, zstandard"))(
  "kafka-python writes with each codec, and reads in a group",
  async () => {
    await createTopic(node.url, "shop.python", 1);
    const program = `
import sys, kafka
login = dict(bootstrap_servers=sys.argv[1], security_protocol="SASL_PLAINTEXT", sasl_mechanism="PLAIN",
             sasl_plain_username="me", sasl_plain_password=sys.argv[2])
for codec in ("gzip", "snappy", "lz4", "zstd"):
    producer = kafka.KafkaProducer(compression_type=codec, acks="all", **login)
    producer.send("shop.python", (codec * 20000).encode(), headers=[("h", b"\\xff")], timestamp_ms=17).get(60)
    producer.close()
consumer = kafka.KafkaConsumer("shop.python", group_id="py", auto_offset_reset="earliest", **login)
for _, record in zip(range(4), consumer):
    print(record.value[:3].decode(), len(record.value), record.headers, record.timestamp)
consumer.close()
`;
    const lines = ["gzi 80000", "sna 120000", "lz4 60000", "zst 80000"].map(
      (start) => `${start} [('h', b'\\xff')] 17\n`,
    );
    expect(await run([PYTHON, "-c", program, address, TOKEN])).toBe(lines.join(""));
    expect(await consume("shop.python/py")).toEqual([]);
  },
);

test.if(hasPython("confluent-kafka", "confluent_kafka"))(
  "confluent-kafka continues where an HTTP group has stopped, and names a refused topic",
  async () => {
    await createTopic(node.url, "shop.confluent", 1);
    await post("/broker/topics/shop.confluent/produce-ndjson", "zero\none\ntwo");
    await post(
      "/broker/commit",
      '{"topic":"shop.confluent","group":"mixed","partition":0,"offset":0}',
    );
    const program = `
import sys, confluent_kafka as kafka
login = {"bootstrap.servers": sys.argv[1], "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
         "sasl.username": "me", "sasl.password": sys.argv[2]}
consumer = kafka.Consumer({**login, "group.id": "mixed"})
consumer.subscribe(["shop.confluent"])
print(*(record.value().decode() for record in consumer.consume(2, 60)))
consumer.close()
producer = kafka.Producer(login)
for topic in ("shop.confluent", "foreign"):
    producer.produce(topic, b"three", on_delivery=lambda error, record: print(error.name() if error else record.offset()))
    producer.flush(60)
`;
    expect(await run([PYTHON, "-c", program, address, TOKEN])).toBe(
      "one two\n3\nTOPIC_AUTHORIZATION_FAILED\n",
    );
    expect(await readAll(node.url, "shop.confluent", 0)).toHaveLength(4);
  },
);

test.if(hasPython("confluent-kafka", "confluent_kafka"))(
  "confluent-kafka aborts a transaction, and commits one that has lost a topic",
  async () => {
    for (const topic of ["shop.txn", "shop.doomed"]) await createTopic(node.url, topic, 1);
    const program = `
import sys, urllib.request as http, confluent_kafka as kafka
producer = kafka.Producer({"bootstrap.servers": sys.argv[1], "transactional.id": "py"})
producer.init_transactions(60)
producer.begin_transaction()
producer.produce("shop.txn", b"aborted")
producer.flush(60)
producer.abort_transaction(60)
producer.begin_transaction()
for topic in ("shop.txn", "shop.doomed"):
    producer.produce(topic, b"kept")
producer.flush(60)
http.build_opener(http.ProxyHandler({})).open(
    http.Request(sys.argv[2] + "/broker/topics/shop.doomed", method="DELETE", headers={"Authorization": "Bearer dev"}))
producer.commit_transaction(60)
`;
    expect(await run([PYTHON, "-c", program, address, node.url])).toBe("");
    expect(await readAll(node.url, "shop.txn", 0)).toMatchObject([{ offset: 1, value: "kept" }]);
  },
);
