// Every HTTP route and every request of Kafka's protocol, sent with each right. The rows are in `test/suites/rights`.

import { beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { ALL_APIS } from "../../../src/server/kafka/protocol.ts";
import { configOf, Listeners } from "../../sim/listeners/node.ts";
import {
  ACTORS,
  type Actor,
  isAllowed,
  OPERATOR,
  secretOf,
  settingsOf,
  TOKENS,
} from "../../suites/rights/actors.ts";
import { HTTP_ROWS } from "../../suites/rights/http-rows.ts";
import { KAFKA_ROWS, versionsOf } from "../../suites/rights/kafka-rows.ts";
import { type Answer, here, type Row, Scene, send } from "../../suites/rights/scene.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { HOOKS } from "../../support/hooks.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { drawThreads } from "../../support/process/http-threads.ts";
import { program, startNode, waitUntil } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";

setDefaultTimeout(300_000);
const ROWS = [...KAFKA_ROWS.first, ...HTTP_ROWS, ...KAFKA_ROWS.last];
/** HTTP's code, and Kafka's errors of authorisation for a topic, a group, the cluster and a transactional id. */
const REFUSALS = ["forbidden", 29, 30, 31, 53];
/** The node runs one redrive, and few queries and backups, at a time. */
const BUSY = ["change_in_progress", "overloaded"];
const UNKNOWN = ["route_not_found", "method_not_allowed"];
const PREVIOUS = RELEASES.find(({ version }) => version === "0.4.0");

/** What one client has met. */
interface Visit {
  readonly actor: Actor;
  readonly outcomes: ReadonlyMap<Row, Answer & { readonly verdict: string }>;
  readonly before: Awaited<ReturnType<Scene["stored"]>>;
  /** Undefined for a client that may append. */
  readonly after: Visit["before"] | undefined;
}

const titleOf = ({ request, variant }: Row): string =>
  variant === undefined ? request : `${request} (${variant})`;

function verdictOf(row: Row, scene: Scene, { errors, text }: Answer): string {
  const refusals = [...REFUSALS, ...(row.refuses ?? [])];
  if (errors.some((error) => refusals.includes(error))) return "refused";
  if (!errors.every((error) => row.passes?.includes(error))) return "failed";
  return row.shows === undefined || text.includes(row.shows(scene)) ? "allowed" : "refused";
}

/** Starts a node, and lets all clients send the rows that it knows, each client one after another. */
async function visit(binary: readonly string[], actors: readonly Actor[]): Promise<Visit[]> {
  const { path, clean } = temporaryDirectory();
  using _directory = { [Symbol.dispose]: clean };
  const env = {
    ...KAFKA_ENV,
    ...settingsOf(actors),
    ...drawThreads(1)[0],
    RF_HTTP_ADDR: "127.0.0.1:0",
    RF_METRICS_OPEN: "0",
    // Other test files can hold up an fsync for seconds.
    RF_WRITE_TIMEOUT_MS: "60000",
    RF_HOOKS: JSON.stringify(
      Object.fromEntries(
        actors.map(({ name }) => [name, { ...HOOKS.github, topic: `${name}.in` }]),
      ),
    ),
  };
  await using node = await startNode({ dataDir: path, env, program: binary });
  const port = await kafkaPort(node);
  const visitAs = async (actor: Actor): Promise<Visit> => {
    const make = () =>
      send(node.url, secretOf(actor), "POST", "/auth/token", { access: actor.here });
    const token = actor.kind === "short" ? JSON.parse((await make()).text).token : secretOf(actor);
    using kafka = await KafkaClient.connect(port, { token });
    using operators = await KafkaClient.connect(port, { token: OPERATOR });
    const versions = await versionsOf(kafka);
    const scene = new Scene(actor, node.url, token, kafka, operators, versions);
    await scene.furnish();
    const before = await scene.stored();
    const outcomes = new Map<Row, Answer & { verdict: string }>();
    for (const row of ROWS) {
      const api = ALL_APIS.find(({ name }) => name === row.request);
      if (api !== undefined && !versions.has(api.key)) continue;
      const answer = await waitUntil("the node is not busy", async () => {
        const given = await row.send(scene);
        return given.errors.some((error) => BUSY.includes(`${error}`)) ? undefined : given;
      }).catch((cause: unknown) => {
        throw new Error(`${actor.name} cannot send ${titleOf(row)}`, { cause });
      });
      outcomes.set(row, { ...answer, verdict: verdictOf(row, scene, answer) });
    }
    const after = isAllowed(actor, here("produce")) ? undefined : await scene.stored();
    return { actor, outcomes, before, after };
  };
  return await Promise.all(actors.map(visitAs));
}

let visits: readonly Visit[];
beforeAll(async () => {
  visits = await visit(program, ACTORS);
});

test("every route and every request of Kafka's protocol has a row", () => {
  const { routes } = new Listeners("n1", configOf({}), () => undefined);
  const requests = [
    ...routes.map(({ method, path }) => `${method} ${path}`),
    ...ALL_APIS.map(({ name }) => name),
  ];
  // Each client logs in with it.
  const sent = new Set(["SaslHandshake", ...ROWS.map(({ request }) => request)]);
  expect([...sent].sort()).toEqual(requests.sort());
});

test.each(ROWS.map((row) => [titleOf(row), row] as const))(
  "%s lets through those who have its right, and no others",
  (_, row) => {
    const wrong = visits.flatMap(({ actor, outcomes }) => {
      const { verdict, errors } = outcomes.get(row) ?? {};
      const expected = isAllowed(actor, row.needs) ? "allowed" : "refused";
      return verdict === expected ? [] : `${actor.name}: ${verdict} [${errors}]`;
    });
    expect(wrong).toEqual([]);
  },
);

test("without `produce`, all requests together change no topic, record, key, schedule or dead job", () => {
  const readers = visits.filter(({ after }) => after !== undefined);
  expect(readers.map(({ actor }) => actor.name)).toContainValues(["consume-here", "consume-all"]);
  for (const { actor, before, after } of readers) {
    for (const part of Object.values(before)) expect(part).not.toBeEmpty();
    expect({ [actor.name]: after }).toEqual({ [actor.name]: before });
  }
});

test("the refusal of a user over HTTP names the missing right", () => {
  const unnamed = visits
    .filter(({ actor }) => actor.kind === "user")
    .flatMap(({ actor, outcomes }) =>
      [...outcomes]
        .filter(([, { errors }]) => errors.includes("forbidden"))
        .filter(([, { text }]) => !/right (read|consume|produce|write|admin)|its groups/.test(text))
        .map(([row, { text }]) => `${actor.name}, ${titleOf(row)}: ${text}`),
    );
  expect(unnamed).toEqual([]);
});

test.if(PREVIOUS?.isBuilt === true)("a token gets the verdicts and errors of 0.4.0", async () => {
  const differences: string[] = [];
  let compared = 0;
  for (const { actor, outcomes } of await visit(PREVIOUS?.program ?? [], TOKENS)) {
    const now = visits.find((one) => one.actor === actor)?.outcomes;
    for (const [row, old] of outcomes) {
      if (old.errors.some((error) => UNKNOWN.includes(`${error}`))) continue;
      if (row.variant === "queues") continue;
      // 0.4.0 kept these routes for administrators of all topics.
      if (old.verdict === "refused" && row.request.includes("/admin/kafka/transactions")) continue;
      const [was, is] = [old, now?.get(row)].map((one) => `${one?.verdict} [${one?.errors}]`);
      // Metadata waits only 200 ms for a new topic.
      if (row.request === "Metadata" && `${now?.get(row)?.errors}` === "5" && was === "allowed []")
        continue;
      if (was !== is) differences.push(`${actor.name}, ${titleOf(row)}: ${was}, now ${is}`);
      compared += 1;
    }
  }
  expect(differences).toEqual([]);
  expect(compared).toBeGreaterThan(100 * TOKENS.length);
});
