// Each feature through each interface, as the shell command of a user. The jobs run in this order, and build on earlier ones.
// `$N` items lie in orders.ndjson and orders.csv. A job's baseline is the plainest way to move the same items.

/** A command whose cost is compared with that of another. */
export interface Job {
  readonly name: string;
  readonly command: string;
  /** The name of an earlier job. Missing for a baseline that is not Ayder's. */
  readonly baseline?: string;
  /** The part of `$N` that it handles, if it sends a request for each item. */
  readonly share?: number;
}

const CURL = 'curl -sSf -H "Authorization: Bearer dev"';
const post = (path: string, body: object): string =>
  `${CURL} "$AYDER_URL/broker/${path}" -d '${JSON.stringify(body)}'`;
const inBatches = (path: string): string =>
  `for batch in batch-*; do ${CURL} "$AYDER_URL/broker/topics/${path}" --data-binary @$batch; done`;
/** Fails unless a command prints a line for each item. */
const lines = (command: string): string => `test $(${command} | wc -l) = $N`;
const against = (baseline: string, commands: Record<string, string>, share = 1): Job[] =>
  Object.entries(commands).map(([name, command]) => ({ name, command, baseline, share }));

const SUM = { group_by: ["sku"], measures: [{ op: "sum", field: "cents" }] };
const JOIN = {
  left: { topic: "orders", limit: "all" },
  right: { topic: "curl", limit: "all" },
  on: { left_key: "id", right_key: "id" },
  window: { size_ms: 1000, left_field: "ts", right_field: "ts" },
  emit: { left_fields: ["id"], right_fields: ["cents"], max_rows: 10_000_000 },
};

/** All jobs. */
export const JOBS: readonly Job[] = [
  { name: "jq -c", command: lines("jq -c . orders.ndjson") },
  ...against("jq -c", {
    "produce, curl": inBatches("curl/produce-ndjson"),
    "produce, command": '"$A" produce orders < orders.ndjson',
  }),
  ...against("produce, command", {
    "produce, kcat": 'kcat -P -b "$KAFKA" -t kcat < orders.ndjson',
    "produce, JavaScript": "$JS produce",
    "produce, Python": "$PYTHON produce",
    "ingest, curl": inBatches("ingested/ingest"),
    "import, JSON lines": '"$A" import imported orders.ndjson',
    "import, CSV with keys": '"$A" import table orders.csv --key user',
  }),
  ...against("jq -c", {
    "tail, curl": lines(`${CURL} "$AYDER_URL/broker/tail/orders?until=end&encoding=raw"`),
  }),
  ...against("tail, curl", {
    "consume, kcat": lines('kcat -Ceq -b "$KAFKA" -t orders'),
    "consume, command": lines('"$A" consume orders'),
    "consume --raw, command": lines('"$A" consume orders --raw'),
    "consume, JavaScript": "$JS consume",
    "consume, Python": "$PYTHON consume",
    "tail, JavaScript": "$JS tail",
    "tail, Python": "$PYTHON tail",
  }),
  ...against("jq -c", {
    "sum by key, curl": post("query", {
      source: { topic: "orders", limit: "all" },
      aggregate: SUM,
    }),
    "sum by key, SQL": '"$A" sql "select sku, sum(cents) from orders group by 1"',
    "join, curl": `${post("join", JOIN)} -H "Accept: application/x-ndjson"`,
    "export to Parquet": '"$A" export "$AYDER_URL" --topic orders --to parquet',
    "backup of all topics": '"$A" backup "$AYDER_URL" node.backup',
  }),
  ...against("backup of all topics", {
    verify: '"$A" verify node.backup',
    restore: '"$A" restore node.backup restored',
  }),
  ...against("jq -c", {
    "export --data": '"$A" export --data restored --topic orders > saved.jsonl',
  }),
  ...against("produce, command", {
    "restore --topic": '"$A" restore node.backup "$AYDER_URL" --topic orders --as again',
    reload: '"$A" reload saved.jsonl',
  }),
  ...against("produce, JavaScript", { "put keys in bulk, JavaScript": "$JS put" }),
  ...against("consume, JavaScript", { "list keys, JavaScript": "$JS list" }),
  ...against("list keys, JavaScript", {
    "list keys, command": lines('"$A" kv list stock --json'),
    "delete keys by prefix, curl": `while ${CURL} -X DELETE "$AYDER_URL/kv/stock?prefix=k" | grep -q '"truncated":true'; do :; done
      test -z "$("$A" kv list stock --json)"`,
  }),
  ...against("produce, curl", { "one record at a time": "$JS single" }, 1 / 50),
  ...against(
    "one record at a time",
    {
      "work queue": "$JS work",
      "one put and get at a time": "$JS key",
      timers: "$JS timer",
      tasks: "$JS task",
    },
    1 / 50,
  ),
];
