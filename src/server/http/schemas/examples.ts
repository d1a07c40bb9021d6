// An example JSON request body for each route, by OpenAPI operation id. Swagger UI prefills its forms with the examples,
// so they must work as they are, and must not create unwanted data.

const ORDERS = { topic: "orders", limit: "all" };

/** Example request bodies by OpenAPI operation id. */
export const BODY_EXAMPLES: Readonly<Record<string, object>> = {
  configureTopic: { settings: { "max.message.bytes": null } },
  createTopic: { name: "orders", partitions: 8 },
  abortKafkaTransaction: { transactional_id: "orders-sink-0" },
  claimBucket: {},
  commit: { topic: "orders", group: "billing", offsets: { 0: 11, 3: 3 } },
  resetGroup: { to: "earliest", dry_run: true },
  setQueue: { mode: "queue", lease_ms: 60_000, dead_letter: "failed" },
  lease: { topic: "orders", group: "billing", limit: 10, wait_ms: 20_000 },
  settle: { topic: "orders", group: "billing", ack: [] },
  pauseQueue: {},
  resumeQueue: {},
  discardJobs: { key: "customer-7" },
  redriveQueue: { key: "customer-7" },
  redrive: { from: "failed" },
  setSchedule: { at_ms: 4_102_444_800_000, value: { task: "invoices" } },
  deleteBefore: { topic: "orders", partition: 0, before_offset: 1 },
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
  },
  sql: { sql: "SELECT count(*) FROM orders", since: "1h" },
  decode: { topic: "orders", records: [{ value_b64: "AAAAAAECCE9zbG8=" }] },
  produceBatch: { records: [{ key: "u17", value: { item: "pen" } }] },
  transact: {
    expect: [{ kv: "jobs/17", cas: 0 }],
    produce: [{ topic: "orders", key: "17", value: { item: "widget" } }],
    kv: [{ op: "put", key: "jobs/17", value: "done" }],
  },
  createToken: { access: "read", topics: "orders*", ttl_s: 600 },
  addNode: { node_id: "node4", advertise_addr: "10.0.0.4:7000" },
  promoteNode: { node_id: "node4" },
  removeNode: { node_id: "node4" },
  transferLeadership: { node_id: "node2" },
  backupSince: { incarnation: "0123456789abcdef0123456789abcdef", backups: [] },
};
