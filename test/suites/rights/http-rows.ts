// What each HTTP route needs. A client sends the rows in this order, so those that delete come last.

import type { Needs, Right } from "./actors.ts";
import {
  ANYBODY,
  here,
  named,
  onAll,
  type Row,
  SCHEDULE,
  type Scene,
  send,
  somewhere,
} from "./scene.ts";

interface More extends Pick<Row, "variant" | "passes" | "refuses" | "shows"> {
  readonly body?: (scene: Scene) => unknown;
  readonly query?: string;
  /** Replaces values of the path's parameters. */
  readonly params?: (scene: Scene) => Readonly<Record<string, string>>;
}

function row(request: string, needs: Needs, { body, query, params, ...more }: More = {}): Row {
  const [method = "", path = ""] = request.split(" ");
  return {
    request,
    needs,
    ...more,
    async send(scene) {
      const { topic, group, namespace } = scene;
      const fixed = { partition: "0", offset: "0", member: "m", name: "daily", key: "k" };
      const values: Record<string, string> = { topic, group, namespace, ...fixed };
      Object.assign(values, params?.(scene));
      const filled = path.replaceAll(/:(\w+)|\*/g, (_, name = "key") => values[name] ?? name);
      const target = query === undefined ? filled : `${filled}?${query}`;
      return send(scene.url, scene.token, method, target, await body?.(scene));
    },
  };
}

const [READ, PRODUCE, WRITE, ADMIN] = [here("read"), here("produce"), here("write"), here("admin")];
const CONSUME = named(here("consume"));
const TOPIC = "/broker/topics/:topic";
const GROUP = "/broker/groups/:topic/:group";

const listed: More = { shows: ({ topic }) => `"${topic}"` };
const ofQueue: More = { params: ({ queue }) => ({ group: queue }) };
const queueOf = ({ topic, queue }: Scene) => ({ topic, group: queue });
const position = ({ topic, group }: Scene, offset = 1) => ({ topic, group, partition: 0, offset });
/** A commit of this group would discard dead jobs. */
const redriven = ({ letters }: Scene) => ({
  topic: letters,
  group: "redrive",
  partition: 0,
  offset: 0,
});
/** The group `redrive` is in nobody's `groups`. */
export const MOVES_REDRIVE: Needs = { ...WRITE, only: ({ hasNames }) => hasNames === undefined };
const given = (body: unknown): More => ({ body: () => body });
const transaction = (variant: string, needs: Needs, body: NonNullable<More["body"]>): Row =>
  row("POST /broker/txn", needs, { variant, body });

const OPEN = [
  ...["/", "/console", "/health", "/ready", "/docs", "/openapi.json", "/swagger"].map((path) =>
    row(`GET ${path}`, {}),
  ),
  row("GET /swagger/swagger-ui.css", {}),
  row("GET /swagger/swagger-ui-bundle.js", {}),
  row("GET /console/:file", {}, { params: () => ({ file: "icon.svg" }) }),
  row("GET /docs/:section/:page", {}, { params: () => ({ section: "reference", page: "errors" }) }),
  // A hook has its own secret, so no token opens or closes it.
  row("GET /hooks/:name", {}, { passes: ["route_not_found"] }),
  row("POST /hooks/:name", {}, { passes: ["route_not_found"] }),
];

/** Its body is empty, so that the node stays as it is. */
const ofCluster = (action: string): Row =>
  row(`POST /ha/${action}`, onAll("admin"), { ...given({}), passes: ["missing_fields"] });

/** Users make short-lived tokens within their rights. A token needs `admin` for it. */
const making = (right: Right): Needs => ({
  ...somewhere(right),
  only: ({ kind, here, elsewhere, all }) =>
    kind === "user" || (kind === "token" && [here, elsewhere, all].includes("admin")),
});

const NODE = [
  row("GET /auth/token", ANYBODY),
  row("POST /auth/token", making("read"), given({ access: "read" })),
  row("POST /auth/token", making("write"), { variant: "write", ...given({ access: "write" }) }),
  ...["/metrics", "/metrics_ha", "/metrics_all", "/admin/state-hash", "/admin/history"].map(
    (path) => row(`GET ${path}`, onAll("read")),
  ),
  // These show a client the part that it may read.
  ...["/admin/sealed/status", "/admin/problems", "/admin/overview", "/admin/shares"].map((path) =>
    row(`GET ${path}`, somewhere("read")),
  ),
  row("GET /ha/membership", onAll("read")),
  ofCluster("membership/add"),
  ofCluster("membership/promote"),
  ofCluster("membership/remove"),
  ofCluster("transfer"),
  row("POST /admin/compact", onAll("admin")),
  row("GET /admin/erase", onAll("admin")),
  row("POST /admin/erase", onAll("admin")),
  row("POST /admin/sealed/gc", onAll("admin"), given({ max_age_ms: 86_400_000 })),
  row("GET /admin/backup", onAll("admin")),
  row("POST /admin/backup", onAll("admin"), { ...given({}), passes: ["missing_fields"] }),
  row("POST /admin/bucket/claim", onAll("admin"), { ...given({}), passes: ["not_found"] }),
  row("GET /admin/kafka/transactions", ANYBODY),
  row("POST /admin/kafka/transactions/abort", named(somewhere("admin")), {
    body: ({ id }) => ({ transactional_id: `${id}-none` }),
    passes: ["not_found"],
  }),
  row("POST /broker/retention", onAll("admin"), { variant: "all", ...given({ ttl_ms: 0 }) }),
];

const READS = [
  row("GET /broker/topics", READ, listed),
  row(`GET ${TOPIC}`, READ),
  row(`GET ${TOPIC}/messages`, READ),
  row(`GET ${TOPIC}/messages/:partition/:offset`, READ),
  row("GET /broker/consume/:topic/:group/:partition", READ),
  row("GET /broker/consume/:topic/:group", READ),
  row("GET /broker/tail/:topic/:partition", READ),
  row("GET /broker/tail/:topic", READ),
  row("GET /broker/groups", READ, { ...listed, query: "limit=1000" }),
  row("GET /broker/groups/:topic", READ),
  row(`GET ${GROUP}`, READ),
  row(`GET ${GROUP}/members`, READ),
  row("GET /broker/queues", READ, listed),
  row(`GET ${GROUP}/leases`, READ, ofQueue),
  row(`GET ${GROUP}/history`, READ, ofQueue),
  row(`GET ${GROUP}/search`, READ, { ...ofQueue, query: "state=dead" }),
  row(`GET ${GROUP}/jobs/:partition/:offset`, READ, ofQueue),
  row(`GET ${GROUP}/jobs`, READ, { ...ofQueue, query: "state=dead" }),
  row(`GET ${GROUP}/jobs`, READ, {
    ...ofQueue,
    variant: "by time",
    query: "state=dead&order=newest",
  }),
  row("GET /broker/hooks", READ, { ...listed, query: "limit=200" }),
  row("GET /broker/schedules", READ, { ...listed, query: "limit=200" }),
  row(`GET ${TOPIC}/schedules`, READ),
  row(`GET ${TOPIC}/schedules/:name`, READ),
  row("POST /broker/query", READ, { body: ({ topic }) => ({ source: { topic } }) }),
  row("POST /broker/join", READ, {
    body: ({ topic }) => ({
      left: { topic },
      right: { topic },
      on: { left_key: "v", right_key: "v" },
    }),
  }),
  row("POST /broker/sql", READ, {
    body: ({ topic }) => ({ sql: `select count(*) from "${topic}"` }),
  }),
  row("POST /broker/decode", onAll("read"), {
    body: ({ topic }) => ({ topic, records: [] }),
    passes: ["topic_not_found"],
  }),
  row("GET /kv", READ, { shows: ({ namespace }) => `"${namespace}"` }),
  row("GET /kv/:namespace", READ),
  row("GET /kv/:namespace", READ, { variant: "watch", query: "watch=1" }),
  row("GET /kv/:namespace/*", READ),
  row("GET /kv/:namespace/:key/meta", READ),
];

/** A record as the data files have it. */
const ENCODED = Uint8Array.of(54, 254, 255, 255, 255, 255, 255, 1, 107, 3, 1, 97, 0, 1, 118);

const APPENDS = [
  row(`POST ${TOPIC}/produce`, PRODUCE, given("1")),
  row(`POST ${TOPIC}/produce`, WRITE, {
    variant: "creating the topic",
    ...given("1"),
    params: ({ topic }) => ({ topic: `${topic}.new` }),
    refuses: ["topic_not_found"],
  }),
  row(`POST ${TOPIC}/produce-ndjson`, PRODUCE, given("1\n2")),
  row(`POST ${TOPIC}/ingest`, PRODUCE, given("1\n2")),
  row(`PUT ${TOPIC}/ingest`, PRODUCE, given("1\n2")),
  ...["logs", "traces", "metrics"].map((signal) =>
    row(`POST ${TOPIC}/ingest/v1/${signal}`, PRODUCE, given({})),
  ),
  row(`POST ${TOPIC}/produce-batch`, PRODUCE, given({ records: [{ value: 1 }] })),
  row(`POST ${TOPIC}/produce-encoded`, PRODUCE, given(ENCODED)),
];

const GROUPS = [
  row("POST /broker/commit", CONSUME, { body: position }),
  row("POST /broker/commit", MOVES_REDRIVE, { variant: "redrive", body: redriven }),
  row("GET /broker/consume/:topic/:group", CONSUME, { variant: "joining", query: "member=m" }),
  row(`PUT ${GROUP}/members/:member`, CONSUME, {
    query: "generation=1",
    passes: ["partition_reassigned"],
  }),
  row(`DELETE ${GROUP}/members/:member`, CONSUME),
  row(`POST ${GROUP}/reset`, CONSUME, given({ to: "earliest" })),
  row(`POST ${GROUP}/reset`, MOVES_REDRIVE, {
    variant: "redrive",
    params: ({ letters }) => ({ topic: letters, group: "redrive" }),
    ...given({ to: "earliest" }),
  }),
];

const settling = (variant: string, item: (lease: string) => unknown): Row =>
  row("POST /broker/settle", CONSUME, {
    variant,
    body: async (scene) => ({ ...queueOf(scene), [variant]: (await scene.leases()).map(item) }),
  });

const QUEUES = [
  row(`PUT ${GROUP}`, named(ADMIN), {
    ...ofQueue,
    body: ({ letters }) => ({ mode: "queue", dead_letter: letters }),
  }),
  row(`PUT ${GROUP}`, onAll("admin"), {
    variant: "with dead letters in a topic of others",
    params: ({ queue }) => ({ group: `${queue}-2` }),
    body: ({ letters }) => ({ mode: "queue", dead_letter: `foreign.${letters}` }),
  }),
  row("POST /broker/lease", CONSUME, { body: queueOf }),
  row("POST /broker/lease", CONSUME, {
    variant: "queues",
    body: (scene) => ({ queues: [queueOf(scene)] }),
  }),
  settling("ack", (lease) => lease),
  settling("release", (lease) => lease),
  ...["retry", "reject", "extend"].map((variant) => settling(variant, (lease) => ({ lease }))),
  row(`POST ${GROUP}/pause`, named(WRITE), { ...ofQueue, ...given({}) }),
  row(`POST ${GROUP}/resume`, named(WRITE), { ...ofQueue, ...given({}) }),
  row(`POST ${GROUP}/discard`, named(WRITE), {
    variant: "waiting",
    ...ofQueue,
    ...given({ key: "19" }),
  }),
  row(`POST ${GROUP}/discard`, named(WRITE), {
    variant: "dead",
    ...ofQueue,
    ...given({ state: "dead", key: "1" }),
  }),
  row(`POST ${GROUP}/redrive`, named(WRITE), { ...ofQueue, ...given({ key: "none" }) }),
  row("POST /broker/discard-dead", named(WRITE), {
    body: ({ letters }) => ({ from: letters, key: "3" }),
    shows: () => '"discarded":1',
  }),
  row("POST /broker/redrive", named(WRITE), {
    body: ({ letters }) => ({ from: letters, key: "2" }),
    shows: () => '"redriven":1',
  }),
];

const TRANSACTIONS = [
  transaction("produce", PRODUCE, ({ topic }) => ({ produce: [{ topic, value: 1 }] })),
  transaction("commit", CONSUME, (scene) => ({ commit: [position(scene, 3)] })),
  transaction("commit of redrive", MOVES_REDRIVE, (scene) => ({ commit: [redriven(scene)] })),
  transaction("settle", CONSUME, async (scene) => ({
    settle: [{ ...queueOf(scene), ack: await scene.leases() }],
  })),
  transaction("commit and produce", named(WRITE), (scene) => ({
    commit: [position(scene, 4)],
    produce: [{ topic: scene.topic, value: 1 }],
  })),
  // A condition tells its client what is stored.
  transaction("expect a key", WRITE, ({ topic, namespace }) => ({
    expect: [{ kv: `${namespace}/none`, cas: 0 }],
    produce: [{ topic, value: 1 }],
  })),
  transaction("expect an offset", WRITE, ({ topic }) => ({
    expect: [{ topic, group: "none", partition: 0, committed_offset: null }],
    produce: [{ topic, value: 1 }],
  })),
  transaction("expect and commit", CONSUME, (scene) => ({
    expect: [{ kv: `${scene.namespace}/none`, cas: 0 }],
    commit: [position(scene, 5)],
  })),
  ...[{ op: "put", value: "2" }, { op: "add", by: 1 }, { op: "delete" }].map((change) =>
    transaction(`kv ${change.op}`, WRITE, ({ namespace }) => ({
      kv: [{ ...change, key: `${namespace}/k` }],
    })),
  ),
  transaction("unschedule", WRITE, ({ topic }) => ({ unschedule: [{ topic, name: "daily" }] })),
  transaction("schedule", WRITE, ({ topic }) => ({
    schedule: [{ topic, name: "daily", ...SCHEDULE, value: 2 }],
  })),
];

const CHANGES = [
  row(`PUT ${TOPIC}/schedules/:name`, WRITE, given({ ...SCHEDULE, value: 3 })),
  ...["run", "pause", "resume"].map((verb) => row(`POST ${TOPIC}/schedules/:name/${verb}`, WRITE)),
  row(`DELETE ${TOPIC}/schedules/:name`, WRITE),
  row("POST /kv/:namespace/*", WRITE, given("3")),
  row("PUT /kv/:namespace/*", WRITE, given("4")),
  row("DELETE /kv/:namespace/*", WRITE),
  row("DELETE /kv/:namespace", WRITE, { query: "all=1" }),
  row("POST /broker/topics", ADMIN, {
    body: ({ topic }) => ({ name: `${topic}.made`, partitions: 1 }),
  }),
  row(`POST ${TOPIC}/settings`, ADMIN, given({ settings: { "max.message.bytes": "100000" } })),
  row("POST /broker/retention", ADMIN, { body: ({ topic }) => ({ topic, ttl_ms: 86_400_000 }) }),
  row("POST /broker/delete-before", ADMIN, {
    body: ({ topic }) => ({ topic, partition: 0, before_offset: 1 }),
  }),
  row(`POST ${TOPIC}/close`, WRITE, {
    query: "expected_offset=999999",
    passes: ["offset_mismatch"],
  }),
  row(`DELETE ${GROUP}`, named(ADMIN)),
  row(`DELETE ${GROUP}`, named(ADMIN), { variant: "a queue", ...ofQueue }),
  row(`DELETE ${TOPIC}`, ADMIN, { params: ({ letters }) => ({ topic: letters }) }),
];

export const HTTP_ROWS: readonly Row[] = [
  OPEN,
  NODE,
  READS,
  APPENDS,
  GROUPS,
  QUEUES,
  TRANSACTIONS,
  CHANGES,
].flat();
