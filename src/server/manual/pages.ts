// The pages of the documentation, embedded in the program: nodes serve them as HTML, so that the links in error replies work
// without internet access, and `ayder docs` prints them.

import comparisonText from "../../../docs/concepts/comparison.md" with { type: "text" };
import durabilityText from "../../../docs/concepts/durability.md" with { type: "text" };
import enginesText from "../../../docs/concepts/engines.md" with { type: "text" };
import importText from "../../../docs/concepts/import.md" with { type: "text" };
import javascriptText from "../../../docs/concepts/javascript.md" with { type: "text" };
import kafkaText from "../../../docs/concepts/kafka.md" with { type: "text" };
import keysText from "../../../docs/concepts/keys.md" with { type: "text" };
import movingText from "../../../docs/concepts/moving.md" with { type: "text" };
import languagesText from "../../../docs/concepts/other-languages.md" with { type: "text" };
import performanceText from "../../../docs/concepts/performance.md" with { type: "text" };
import pythonText from "../../../docs/concepts/python.md" with { type: "text" };
import queriesText from "../../../docs/concepts/queries.md" with { type: "text" };
import queuesText from "../../../docs/concepts/queues.md" with { type: "text" };
import sqlText from "../../../docs/concepts/sql.md" with { type: "text" };
import tasksText from "../../../docs/concepts/tasks.md" with { type: "text" };
import testingText from "../../../docs/concepts/testing.md" with { type: "text" };
import topicsText from "../../../docs/concepts/topics.md" with { type: "text" };
import transactionsText from "../../../docs/concepts/transactions.md" with { type: "text" };
import webhooksText from "../../../docs/concepts/webhooks.md" with { type: "text" };
import howToText from "../../../docs/how-to.md" with { type: "text" };
import backupText from "../../../docs/operating/backup.md" with { type: "text" };
import bucketText from "../../../docs/operating/bucket.md" with { type: "text" };
import clusterText from "../../../docs/operating/cluster.md" with { type: "text" };
import deployText from "../../../docs/operating/deploy.md" with { type: "text" };
import loginsText from "../../../docs/operating/logins.md" with { type: "text" };
import monitoringText from "../../../docs/operating/monitoring.md" with { type: "text" };
import proveText from "../../../docs/operating/prove.md" with { type: "text" };
import recoveryText from "../../../docs/operating/recovery.md" with { type: "text" };
import securityText from "../../../docs/operating/security.md" with { type: "text" };
import sizingText from "../../../docs/operating/sizing.md" with { type: "text" };
import spaceText from "../../../docs/operating/space.md" with { type: "text" };
import tlsText from "../../../docs/operating/tls.md" with { type: "text" };
import commandLineText from "../../../docs/reference/command-line.md" with { type: "text" };
import configurationText from "../../../docs/reference/configuration.md" with { type: "text" };
import errorsText from "../../../docs/reference/errors.md" with { type: "text" };
import exitsText from "../../../docs/reference/exit-statuses.md" with { type: "text" };
import glossaryText from "../../../docs/reference/glossary.md" with { type: "text" };
import httpText from "../../../docs/reference/http.md" with { type: "text" };
import requestsText from "../../../docs/reference/kafka-requests.md" with { type: "text" };
import metricsText from "../../../docs/reference/metrics.md" with { type: "text" };
import startText from "../../../docs/start.md" with { type: "text" };
import upgradingText from "../../../UPGRADING.md" with { type: "text" };

/** A documentation page: its path under `/docs`, and its source file in the repository. */
export interface Page {
  readonly path: string;
  readonly title: string;
  readonly file: string;
  readonly markdown: string;
}

/** Removes the comments around generated figures, which the search and `ayder docs` would show. */
const withoutMarkers = (text: string): string => text.replace(/^<!--.*-->\n/gm, "");

/** All pages of the documentation. */
export const MANUAL: readonly Page[] = [
  { path: "concepts/start", title: "Tutorial", file: "docs/start.md", markdown: startText },
  { path: "concepts/how-to", title: "How do I …?", file: "docs/how-to.md", markdown: howToText },
  {
    path: "concepts/javascript",
    title: "The JavaScript client",
    file: "docs/concepts/javascript.md",
    markdown: javascriptText,
  },
  {
    path: "concepts/python",
    title: "The Python client",
    file: "docs/concepts/python.md",
    markdown: pythonText,
  },
  {
    path: "concepts/testing",
    title: "Testing an application",
    file: "docs/concepts/testing.md",
    markdown: testingText,
  },
  {
    path: "concepts/other-languages",
    title: "Other languages",
    file: "docs/concepts/other-languages.md",
    markdown: languagesText,
  },
  {
    path: "concepts/kafka",
    title: "Kafka clients",
    file: "docs/concepts/kafka.md",
    markdown: kafkaText,
  },
  {
    path: "concepts/moving",
    title: "Moving from Kafka",
    file: "docs/concepts/moving.md",
    markdown: movingText,
  },
  {
    path: "concepts/engines",
    title: "Flink, Spark and Debezium",
    file: "docs/concepts/engines.md",
    markdown: enginesText,
  },
  {
    path: "concepts/durability",
    title: "Durability",
    file: "docs/concepts/durability.md",
    markdown: durabilityText,
  },
  {
    path: "concepts/topics",
    title: "Topics and groups",
    file: "docs/concepts/topics.md",
    markdown: topicsText,
  },
  {
    path: "concepts/keys",
    title: "Keys and values",
    file: "docs/concepts/keys.md",
    markdown: keysText,
  },
  {
    path: "concepts/transactions",
    title: "Transactions",
    file: "docs/concepts/transactions.md",
    markdown: transactionsText,
  },
  {
    path: "concepts/queues",
    title: "Work queues",
    file: "docs/concepts/queues.md",
    markdown: queuesText,
  },
  { path: "concepts/tasks", title: "Tasks", file: "docs/concepts/tasks.md", markdown: tasksText },
  {
    path: "concepts/webhooks",
    title: "Schedules and webhooks",
    file: "docs/concepts/webhooks.md",
    markdown: webhooksText,
  },
  {
    path: "concepts/queries",
    title: "Queries and joins",
    file: "docs/concepts/queries.md",
    markdown: queriesText,
  },
  {
    path: "concepts/sql",
    title: "SQL",
    file: "docs/concepts/sql.md",
    markdown: sqlText,
  },
  {
    path: "concepts/import",
    title: "Import and export",
    file: "docs/concepts/import.md",
    markdown: importText,
  },
  {
    path: "concepts/performance",
    title: "Benchmarks",
    file: "docs/concepts/performance.md",
    markdown: withoutMarkers(performanceText),
  },
  {
    path: "concepts/comparison",
    title: "Comparison",
    file: "docs/concepts/comparison.md",
    markdown: comparisonText,
  },
  {
    path: "operating/deploy",
    title: "Deployment",
    file: "docs/operating/deploy.md",
    markdown: deployText,
  },
  {
    path: "operating/cluster",
    title: "Clusters",
    file: "docs/operating/cluster.md",
    markdown: clusterText,
  },
  {
    path: "operating/tls",
    title: "TLS and secrets",
    file: "docs/operating/tls.md",
    markdown: tlsText,
  },
  {
    path: "operating/security",
    title: "Security",
    file: "docs/operating/security.md",
    markdown: securityText,
  },
  {
    path: "operating/logins",
    title: "Logins",
    file: "docs/operating/logins.md",
    markdown: loginsText,
  },
  {
    path: "operating/sizing",
    title: "Sizing",
    file: "docs/operating/sizing.md",
    markdown: withoutMarkers(sizingText),
  },
  {
    path: "operating/space",
    title: "Disk usage",
    file: "docs/operating/space.md",
    markdown: spaceText,
  },
  {
    path: "operating/monitoring",
    title: "Monitoring",
    file: "docs/operating/monitoring.md",
    markdown: monitoringText,
  },
  {
    path: "operating/backup",
    title: "Backup",
    file: "docs/operating/backup.md",
    markdown: backupText,
  },
  {
    path: "operating/bucket",
    title: "Buckets and tiered storage",
    file: "docs/operating/bucket.md",
    markdown: bucketText,
  },
  {
    path: "operating/recovery",
    title: "Recovery",
    file: "docs/operating/recovery.md",
    markdown: recoveryText,
  },
  {
    path: "operating/prove",
    title: "Crash test",
    file: "docs/operating/prove.md",
    markdown: proveText,
  },
  {
    path: "operating/upgrading",
    title: "Upgrading",
    file: "UPGRADING.md",
    markdown: upgradingText,
  },
  { path: "reference/http", title: "HTTP", file: "docs/reference/http.md", markdown: httpText },
  {
    path: "reference/errors",
    title: "Errors",
    file: "docs/reference/errors.md",
    markdown: errorsText,
  },
  {
    path: "reference/configuration",
    title: "Configuration",
    file: "docs/reference/configuration.md",
    markdown: configurationText,
  },
  {
    path: "reference/command-line",
    title: "Command line",
    file: "docs/reference/command-line.md",
    markdown: commandLineText,
  },
  {
    path: "reference/kafka-requests",
    title: "Kafka requests",
    file: "docs/reference/kafka-requests.md",
    markdown: requestsText,
  },
  {
    path: "reference/metrics",
    title: "Metrics",
    file: "docs/reference/metrics.md",
    markdown: metricsText,
  },
  {
    path: "reference/exit-statuses",
    title: "Exit statuses",
    file: "docs/reference/exit-statuses.md",
    markdown: exitsText,
  },
  {
    path: "reference/glossary",
    title: "Glossary",
    file: "docs/reference/glossary.md",
    markdown: glossaryText,
  },
];

/** Former paths of pages, which replies of earlier releases and bookmarks have, and where each page is. */
export const MOVED: ReadonlyMap<string, string> = new Map([
  ["concepts/client", "concepts/javascript"],
  ["concepts/clients", "concepts/other-languages"],
  ["concepts/export", "concepts/import"],
  ["concepts/streams", "concepts/queries"],
  ["operating/clocks", "operating/cluster"],
  ["operating/secrets", "operating/tls"],
  ["operating/console", "operating/monitoring"],
]);

/** The pages by the names that `ayder docs` takes, former names included. */
export const PAGES_BY_NAME: ReadonlyMap<string, Page> = new Map(
  MANUAL.flatMap((page) =>
    [page.path, ...MOVED.keys().filter((former) => MOVED.get(former) === page.path)].map(
      (path) => [path.slice(path.indexOf("/") + 1), page] as const,
    ),
  ),
);
