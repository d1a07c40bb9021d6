// Generates the Grafana dashboard. A test fails if it names a metric that a node does not have.
//
//   bun packaging/dashboard.ts >docs/operating/dashboard.json

import type { Dashboard, Panel } from "@grafana/schema";

/** A diagram: its title, the unit of its values, and its queries with the name of each line. */
type Diagram = readonly [title: string, unit: string, ...queries: (readonly [string, string])[]];

/** The label selector for the nodes that the user selects at the top of the dashboard. */
const NODES = 'instance=~"$node"';
const rate = (metric: string, filter = ""): string =>
  `rate(${metric}{${NODES}${filter}}[$__rate_interval])`;
/** The PromQL expression for a quantile of a latency histogram. */
const quantile = (share: number, metric: string, filter = ""): string =>
  `histogram_quantile(${share}, sum by (le) (${rate(`${metric}_bucket`, filter)}))`;
const byQueue = (metric: string): string => `sum by (topic, group) (${rate(metric)})`;
const WRITES = ', route=~".*produce.*"';

/** The diagrams, three in a row, under their headings. */
const SECTIONS: Readonly<Record<string, readonly Diagram[]>> = {
  Cluster: [
    ["Ready nodes", "none", [`sum(ayder_ha_ready{${NODES}})`, "ready"]],
    ["Leader", "none", [`ayder_ha_info{${NODES}, role="leader"}`, "{{node_id}}"]],
    ["Elections", "none", [`increase(ayder_ha_elections_total{${NODES}}[10m])`, "{{instance}}"]],
    [
      "Entries that followers are behind",
      "none",
      [`max by (peer) (ayder_ha_peer_lag_entries{${NODES}})`, "{{peer}}"],
    ],
    ["Free disk space", "bytes", [`ayder_disk_free_bytes{${NODES}}`, "{{instance}}"]],
    ["Damaged log files", "none", [`ayder_damaged_segments{${NODES}}`, "{{instance}}"]],
  ],
  Traffic: [
    [
      "Records written",
      "wps",
      [`sum by (topic) (${rate("ayder_topic_records_in_total")})`, "{{topic}}"],
    ],
    [
      "Records read",
      "rps",
      [`sum by (topic) (${rate("ayder_topic_records_out_total")})`, "{{topic}}"],
    ],
    [
      "Bytes written",
      "Bps",
      [`sum by (topic) (${rate("ayder_topic_in_bytes_total")})`, "{{topic}}"],
    ],
    [
      "Duration of writes",
      "s",
      [quantile(0.5, "ayder_http_request_duration_seconds", WRITES), "median"],
      [quantile(0.99, "ayder_http_request_duration_seconds", WRITES), "99 %"],
    ],
    [
      "Requests by status",
      "reqps",
      [`sum by (status) (${rate("ayder_http_requests_total")})`, "{{status}}"],
    ],
    [
      "Connections",
      "none",
      [`ayder_http_connections{${NODES}}`, "{{instance}}"],
      [`ayder_http_tail_readers{${NODES}}`, "{{instance}} streams"],
    ],
  ],
  Consumers: [
    [
      "Records that groups are behind",
      "none",
      [
        `max by (topic, group) (sum without (partition) (ayder_group_lag_records{${NODES}}))`,
        "{{topic}} {{group}}",
      ],
    ],
    [
      "Messages in work queues",
      "none",
      [
        `sum by (topic, group, state) (ayder_queue_messages{${NODES}})`,
        "{{topic}} {{group}} {{state}}",
      ],
    ],
    [
      "Messages given up in an hour",
      "none",
      [
        `sum by (topic, group) (increase(ayder_queue_dead_total{${NODES}}[1h]))`,
        "{{topic}} {{group}}",
      ],
    ],
    [
      "Jobs done and retried",
      "ops",
      [byQueue("ayder_queue_done_total"), "{{topic}} {{group}} done"],
      [byQueue("ayder_queue_retried_total"), "{{topic}} {{group}} retried"],
    ],
    [
      "Mean run time of jobs",
      "s",
      [
        `${byQueue("ayder_queue_run_seconds_total")} / ${byQueue("ayder_queue_runs_total")}`,
        "{{topic}} {{group}}",
      ],
    ],
    [
      "Dead jobs that queues keep",
      "none",
      [`max by (topic, group) (ayder_queue_dead_kept_messages{${NODES}})`, "{{topic}} {{group}}"],
    ],
  ],
  Nodes: [
    [
      "Duration of disk syncs",
      "s",
      [quantile(0.5, "ayder_log_sync_duration_seconds"), "median"],
      [quantile(0.99, "ayder_log_sync_duration_seconds"), "99 %"],
    ],
    ["Size of the log", "bytes", [`ayder_segment_bytes{${NODES}}`, "{{instance}}"]],
    ["Longest turn", "s", [`ayder_turn_longest_seconds{${NODES}}`, "{{instance}}"]],
    ["Processor time", "percentunit", [rate("process_cpu_seconds_total"), "{{instance}}"]],
    [
      "Memory",
      "bytes",
      [`process_resident_memory_bytes{${NODES}}`, "{{instance}}"],
      [`ayder_memory_used_bytes{${NODES}}`, "{{instance}} with queries"],
      [`ayder_memory_limit_bytes{${NODES}}`, "{{instance}} limit"],
    ],
    [
      "Shared limits in use",
      "percentunit",
      [
        `max by (table, scope) (ayder_share_used{${NODES}} / ignoring (scope) group_left ayder_share_limit{${NODES}}) > 0.01`,
        "{{table}} {{scope}}",
      ],
    ],
    [
      "Refusals at shared limits",
      "ops",
      [`sum by (table, scope) (${rate("ayder_share_refusals_total")}) > 0`, "{{table}} {{scope}}"],
    ],
    [
      "Full shared tables",
      "none",
      [`max by (table) (ayder_share_full{${NODES}}) > 0`, "{{table}}"],
    ],
    ["Memory by owner", "bytes", [`sum by (owner) (ayder_memory_bytes{${NODES}})`, "{{owner}}"]],
  ],
};

const SOURCE = { type: "prometheus", uid: "$source" };
const [WIDTH, HEIGHT, IN_A_ROW] = [8, 8, 3];

/** The dashboard. Grafana asks for the Prometheus server when it imports the file. */
export function createDashboard(): Dashboard {
  const panels: NonNullable<Dashboard["panels"]> = [];
  let y = 0;
  for (const [title, diagrams] of Object.entries(SECTIONS)) {
    const id = panels.length + 1;
    const gridPos = { x: 0, y, w: WIDTH * IN_A_ROW, h: 1 };
    panels.push({ type: "row", id, title, collapsed: false, panels: [], gridPos });
    y += 1;
    for (const [i, diagram] of diagrams.entries())
      panels.push({
        ...panelOf(diagram),
        id: id + 1 + i,
        gridPos: {
          x: (i % IN_A_ROW) * WIDTH,
          y: y + Math.floor(i / IN_A_ROW) * HEIGHT,
          w: WIDTH,
          h: HEIGHT,
        },
      });
    y += Math.ceil(diagrams.length / IN_A_ROW) * HEIGHT;
  }
  return {
    title: "Ayder",
    uid: "ayder",
    schemaVersion: 39,
    refresh: "30s",
    time: { from: "now-1h", to: "now" },
    templating: {
      list: [
        { type: "datasource", name: "source", label: "Prometheus", query: "prometheus" },
        {
          type: "query",
          name: "node",
          label: "Nodes",
          datasource: SOURCE,
          query: "label_values(ayder_build_info, instance)",
          refresh: 2,
          multi: true,
          includeAll: true,
          current: { text: "All", value: "$__all" },
        },
      ],
    },
    panels,
  };
}

const panelOf = ([title, unit, ...queries]: Diagram): Panel => ({
  type: "timeseries",
  title,
  datasource: SOURCE,
  fieldConfig: { defaults: { unit, min: 0 }, overrides: [] },
  options: { legend: { displayMode: "list", placement: "bottom" }, tooltip: { mode: "multi" } },
  targets: queries.map(([expr, legendFormat], i) => ({
    refId: String.fromCharCode(65 + i),
    datasource: SOURCE,
    expr,
    legendFormat,
  })),
});

if (import.meta.main) console.log(JSON.stringify(createDashboard(), null, 2));
