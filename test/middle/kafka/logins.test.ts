// SCRAM and OAUTHBEARER on the binary: message by message, and with kafkajs and librdkafka.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { createHmac, hash, pbkdf2Sync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners, type SASLOptions } from "kafkajs";
import { DESCRIBE_USER_SCRAM_CREDENTIALS } from "../../../src/server/kafka/admin/security.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from "../../../src/server/kafka/session.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { MockIssuer, makeKey, SECRET, tokenOf, USERS } from "../../support/issuer.ts";
import { framed, KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const PYTHON = "/usr/bin/python3";
const directory = temporaryDirectory();
const issuer = new MockIssuer();
let node: RunningNode;
let port = 0;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path, env: { ...KAFKA_ENV, ...issuer.env } });
  port = await kafkaPort(node);
});

afterAll(async () => {
  await node.kill("SIGKILL");
  issuer[Symbol.dispose]();
  directory.clean();
});

const isServed = (client: KafkaClient): Promise<boolean> =>
  client.ask(METADATA, { topics: [] }).then(
    () => true,
    () => false,
  );

/** Logs in by SCRAM-SHA-256. `why` is null after a success. */
async function scram(client: KafkaClient, name: string, secret: string, version = 1, nonce = "") {
  await client.ask(SASL_HANDSHAKE, { mechanism: "SCRAM-SHA-256" }, version);
  const send = async (text: string) => {
    const message = Buffer.from(text);
    if (version === 0) return { why: null, text: `${await client.exchange(framed(message))}` };
    const reply = await client.ask(SASL_AUTHENTICATE, { message });
    return { why: reply.why ?? null, text: `${Buffer.from(reply.message)}` };
  };
  const bare = `n=${name},r=abc`;
  const { text: challenge } = await send(`n,,${bare}`);
  const [given, salt = "", iterations] = challenge.split(",").map((part) => part.slice(2));
  const salted = pbkdf2Sync(secret, Buffer.from(salt, "base64"), Number(iterations), 32, "sha256");
  const hmac = (key: Buffer, text: string) => createHmac("sha256", key).update(text).digest();
  const signed = `c=biws,r=${nonce || given}`;
  const transcript = `${bare},${challenge},${signed}`;
  const key = hmac(salted, "Client Key");
  const proof = hmac(hash("sha256", key, "buffer"), transcript).map((byte, i) => byte ^ key[i]!);
  const { why, text } = await send(`${signed},p=${proof.toBase64()}`);
  if (why === null)
    expect(text).toBe(`v=${hmac(hmac(salted, "Server Key"), transcript).toBase64()}`);
  return { why, salt };
}

async function bearer(client: KafkaClient, token: string) {
  await client.ask(SASL_HANDSHAKE, { mechanism: "OAUTHBEARER" });
  const message = Buffer.from(`n,,\x01auth=Bearer ${token}\x01extension=x\x01\x01`);
  return client.ask(SASL_AUTHENTICATE, { message });
}

test("SCRAM takes each secret of a user, also in bare frames, and hides which names exist", async () => {
  const attempt = async (name: string, secret: string, version?: number, nonce?: string) => {
    using client = await KafkaClient.connect(port);
    const outcome = await scram(client, name, secret, version, nonce);
    expect(await isServed(client)).toBe(outcome.why === null);
    return outcome;
  };
  for (const secret of USERS.billing.secret)
    for (const version of [0, 1])
      expect((await attempt("billing", secret, version)).why).toBeNull();
  const [wrong, unknown] = [await attempt("billing", "dev"), await attempt("nobody", SECRET)];
  expect([wrong.why, unknown.why]).toEqual(Array(2).fill("The user name or the password is wrong"));
  expect([await attempt("billing", "x"), await attempt("nobody", "x")]).toEqual([wrong, unknown]);
  expect(unknown.salt).not.toBe(wrong.salt);
  expect((await attempt("audit", "")).why).toBe(wrong.why);
  expect((await attempt("billing", SECRET, 1, "abc")).why).toContain("does not continue");
  await expect(attempt("billing", "x", 0)).rejects.toThrow("Connection closed");

  const lines = () => node.lines.filter(({ event }) => event === "login_failed");
  await waitUntil("each failure has its line", () => lines().length === 7);
  expect(lines()[0]).toMatchObject({ mechanism: "SCRAM-SHA-256", user: "billing" });
  expect(JSON.stringify(lines())).not.toContain("nobody");
  expect(await (await call(node.url, "/metrics")).text()).toContain(
    'ayder_kafka_failed_logins_total{mechanism="SCRAM-SHA-256"} 7',
  );
});

test.each(["", "p=tls-unique,,n=billing,r=a", "n,a=audit,n=billing,r=a", "n,,m=x,n=billing,r=a"])(
  "SCRAM refuses the first message %j",
  async (text) => {
    using client = await KafkaClient.connect(port);
    await client.ask(SASL_HANDSHAKE, { mechanism: "SCRAM-SHA-512" });
    expect((await client.ask(SASL_AUTHENTICATE, { message: Buffer.from(text) })).error).toBe(58);
  },
);

test("only an administrator sees the SCRAM credentials of others", async () => {
  using client = await KafkaClient.connect(port);
  const credentials = [1, 2].map((kind) => ({ hash: kind, iterations: 4096 }));
  const listed = await client.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, {});
  expect(listed.users).toMatchObject([{ user: "billing", error: 0, credentials }]);
  await bearer(client, issuer.token({ sub: "audit-app" }));
  expect((await client.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, {})).users).toEqual([]);
  const users = [{ user: "billing" }];
  expect((await client.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, { users })).error).toBe(31);
});

test("OAUTHBEARER names why it refuses a token", async () => {
  for (const [token, cause] of [...issuer.badTokens(), [SECRET, "JSON Web Token"] as const]) {
    using client = await KafkaClient.connect(port);
    expect(await bearer(client, token)).toMatchObject({
      error: 58,
      why: expect.stringContaining(cause),
    });
    await client.closed;
  }
});

test("after its token has expired, a connection can only renew it, and only as the same user", async () => {
  using renewing = await KafkaClient.connect(port);
  using late = await KafkaClient.connect(port);
  using changing = await KafkaClient.connect(port);
  using busy = await KafkaClient.connect(port);
  const token = issuer.shortToken();
  for (const client of [renewing, late, changing, busy])
    expect((await bearer(client, token)).lifeMs).toBeWithin(1, 3001);
  await createTopic(node.url, "quiet", 1);
  const startMs = performance.now();
  await busy.fetch("quiet", 0, 0, { waitMs: 25_000 });
  expect(performance.now() - startMs).toBeLessThan(20_000);
  await waitUntil("the token expires", async () => !(await isServed(busy)));
  // The node looks for ended tokens four times a second.
  await Bun.sleep(600);
  expect(await isServed(late)).toBe(false);
  expect((await bearer(changing, issuer.token({ sub: "audit-app" }))).why).toContain("its user");
  expect((await bearer(renewing, issuer.token())).lifeMs).toBeGreaterThan(3_500_000);
  expect(await isServed(renewing)).toBe(true);
});

test("a connection ends with the secret or the key that it has used, and an outage of the issuer is no refusal", async () => {
  const [file, keys] = [join(testDirectory(), "ayder.toml"), join(testDirectory(), "keys.json")];
  const write = (a: string[], b: string[]) =>
    writeFileSync(
      file,
      `[users.a]\nsecret = ${JSON.stringify(a)}\nread = ["*"]\noidc = "billing-app"\n[users.b]\nsecret = ${JSON.stringify(b)}\nread = ["*"]`,
    );
  write(["stays", "moves"], ["own"]);
  writeFileSync(keys, JSON.stringify({ keys: [issuer.keys[0]!.jwk] }));
  const { RF_OIDC_ISSUER, RF_OIDC_AUDIENCE } = issuer.env;
  await using own = await startNode({
    dataDir: testDirectory(),
    args: ["--config", file],
    env: {
      ...KAFKA_ENV,
      RF_HTTP_ADDR: "127.0.0.1",
      RF_OIDC_ISSUER,
      RF_OIDC_AUDIENCE,
      RF_OIDC_JWKS: keys,
    },
  });
  const connect = async () => KafkaClient.connect(await kafkaPort(own));
  using stays = await connect();
  using moves = await connect();
  using signed = await connect();
  await scram(stays, "a", "stays");
  await scram(moves, "a", "moves");
  await bearer(signed, issuer.token());
  write(["stays", "new"], ["moves"]);
  await moves.closed;
  using fresh = await connect();
  expect((await scram(fresh, "a", "new")).why).toBeNull();
  expect(await Promise.all([stays, signed].map(isServed))).toEqual([true, true]);
  writeFileSync(keys, '{"keys":[]}');
  await signed.closed;
  using waiting = await connect();
  await expect(bearer(waiting, tokenOf(makeKey("new")))).rejects.toThrow("Connection closed");
});

test.concurrent("kafkajs writes by both SCRAMs, and reads through three renewals of its token without a rebalance", async () => {
  await createTopic(node.url, "js", 1);
  const client = (sasl: SASLOptions) =>
    new Kafka({
      brokers: [`127.0.0.1:${port}`],
      logLevel: logLevel.NOTHING,
      reauthenticationThreshold: 1000,
      sasl,
    });
  const producers = (["scram-sha-256", "scram-sha-512"] as const).map((mechanism) =>
    client({ mechanism, username: "billing", password: SECRET } as SASLOptions).producer({
      createPartitioner: Partitioners.DefaultPartitioner,
    }),
  );
  const consumer = client({
    mechanism: "oauthbearer",
    oauthBearerProvider: async () => ({ value: issuer.shortToken() }),
  }).consumer({ groupId: "js", maxWaitTimeInMs: 100, heartbeatInterval: 300 });
  let [joins, read] = [0, 0];
  consumer.on(consumer.events.GROUP_JOIN, () => joins++);
  await Promise.all([...producers, consumer].map((one) => one.connect()));
  await consumer.subscribe({ topic: "js", fromBeginning: true });
  await consumer.run({ eachMessage: async () => void read++ });
  // Three tokens expire in this time.
  const endMs = Date.now() + 9500;
  for (let sent = 1; Date.now() < endMs; sent++) {
    await producers[sent % 2]!.send({ topic: "js", messages: [{ value: "x" }] });
    await Promise.all([waitUntil("the record is read", () => read === sent), Bun.sleep(100)]);
  }
  await Promise.all([...producers, consumer].map((one) => one.disconnect()));
  expect(joins).toBe(1);
});

const hasConfluent =
  hasTools("python3") &&
  isAvailable(
    "confluent-kafka for Python",
    Bun.which(PYTHON) !== null && Bun.spawnSync([PYTHON, "-c", "import confluent_kafka"]).success,
  );

test.concurrent.if(hasConfluent)("librdkafka does the same", async () => {
  await createTopic(node.url, "python", 1);
  const words = [`127.0.0.1:${port}`, SECRET, `${issuer.url}/token`];
  const child = Bun.spawn([PYTHON, join(import.meta.dir, "../../kafka/logins.py"), ...words], {
    stderr: "pipe",
    timeout: 60_000,
  });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  expect(out, err).toBe("assignments: 1\n");
});
