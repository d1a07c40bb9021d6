// The values that Swagger UI prefills. From the top of its page to the bottom they tell one story: orders are written and
// paid, the group `billing` reads them, the queue `shipping` hands them out, and queries add them up.
// All orders are in partition 0, where a topic's first record without a key goes.

import type { RouteDoc } from "../route.ts";

/** The name that examples of deletion use, so that the story keeps its data. */
const SCRATCH = "scratch";

/** The example of a record's or a key's value. */
export const ORDER = { id: 16, item: "widget", region: "north", price: 5 };

/** The example of a path parameter, where a route needs another one than the parameter's own. */
export function pathExample({ id, method, path, tag }: RouteDoc, name: string): string | undefined {
  if (method === "DELETE" && path.replace("*", ":key").endsWith(`:${name}`)) return SCRATCH;
  if (tag === "queues" && name === "group") return "shipping";
  // In `orders`, the same order would count twice.
  if (id === "produceNdjson" || id.startsWith("ingest")) return SCRATCH;
  return id === "produceBatch" ? "payments" : undefined;
}

const EVENTS = [
  { level: "info", message: "started" },
  { level: "warn", message: "disk is slow" },
];
const resource = { attributes: [{ key: "service.name", value: { stringValue: "shop" } }] };
const timeUnixNano = "1767225600000000000";
const ORDERS = { topic: "orders", limit: "all" };

/** Example request bodies by OpenAPI operation id. */
export const BODY_EXAMPLES: Readonly<Record<string, object>> = {
  configureTopic: { settings: { "max.message.bytes": null } },
  createTopic: { name: "orders", partitions: 8 },
  abortKafkaTransaction: { transactional_id: "orders-sink-0" },
  claimBucket: {},
  commit: { topic: "orders", group: "billing", offsets: { 0: 0 } },
  resetGroup: { to: "earliest", dry_run: true },
  setQueue: { mode: "queue", lease_ms: 60_000, dead_letter: "failed" },
  lease: { topic: "orders", group: "shipping", limit: 10 },
  settle: { topic: "orders", group: "shipping", ack: ["paste a lease here"] },
  pauseQueue: {},
  resumeQueue: {},
  discardJobs: { key: "customer-7" },
  redriveQueue: { key: "customer-7" },
  redrive: { from: "failed" },
  discardDead: { from: "failed", key: "customer-7" },
  setSchedule: { at_ms: 4_102_444_800_000, partition: 0, value: { ...ORDER, id: 18, price: 2 } },
  deleteBefore: { topic: SCRATCH, partition: 0, before_offset: 1 },
  setRetention: { topic: "orders", ttl_ms: 604_800_000 },
  collect: { max_age_ms: 604_800_000 },
  query: {
    source: ORDERS,
    filter: [{ field: "price", op: "ge", value: 3 }],
    aggregate: { group_by: ["region"], measures: [{ op: "count" }] },
    transform: { emit_rows: 10 },
  },
  join: {
    left: ORDERS,
    right: { topic: "payments", limit: "all" },
    on: { left_key: "id", right_key: "order_id" },
    // A reader takes a while from the order to its payment.
    window: { size_ms: 3_600_000 },
  },
  sql: {
    sql: "SELECT region, sum(price) AS total FROM orders GROUP BY region",
  },
  decode: { topic: "orders", records: [{ value_b64: "AAAAAAECCE9zbG8=" }] },
  produceBatch: { records: [{ key: "16", value: { order_id: 16, amount: 5 } }] },
  ingest: EVENTS,
  ingestByPut: EVENTS,
  ingestLogs: {
    resourceLogs: [
      {
        resource,
        scopeLogs: [
          {
            logRecords: [{ timeUnixNano, severityText: "INFO", body: { stringValue: "started" } }],
          },
        ],
      },
    ],
  },
  ingestTraces: {
    resourceSpans: [
      {
        resource,
        scopeSpans: [
          {
            spans: [
              {
                traceId: "0af7651916cd43dd8448eb211c80319c",
                spanId: "b7ad6b7169203331",
                name: "pay",
                startTimeUnixNano: timeUnixNano,
                endTimeUnixNano: "1767225600250000000",
              },
            ],
          },
        ],
      },
    ],
  },
  ingestMetrics: {
    resourceMetrics: [
      {
        resource,
        scopeMetrics: [
          { metrics: [{ name: "carts", gauge: { dataPoints: [{ timeUnixNano, asInt: "3" }] } }] },
        ],
      },
    ],
  },
  transact: {
    expect: [{ kv: "jobs/17", cas: 0 }],
    produce: [{ topic: "orders", partition: 0, key: "17", value: { ...ORDER, id: 17 } }],
    kv: [{ op: "put", key: "jobs/17", value: "done" }],
  },
  createToken: { access: "read", topics: "orders*", ttl_s: 600 },
  addNode: { node_id: "node4", advertise_addr: "10.0.0.4:7000" },
  promoteNode: { node_id: "node4" },
  removeNode: { node_id: "node4" },
  transferLeadership: { node_id: "node2" },
  backupSince: { incarnation: "0123456789abcdef0123456789abcdef", backups: [] },
};
