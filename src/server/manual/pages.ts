// The pages of the documentation, embedded in the program: nodes serve them as HTML, so that the links in error replies work
// without internet access, and `ayder docs` prints them.

import durability from "../../../docs/guides/durability.md" with { type: "text" };
import importing from "../../../docs/guides/import.md" with { type: "text" };
import keys from "../../../docs/guides/keys.md" with { type: "text" };
import queries from "../../../docs/guides/queries.md" with { type: "text" };
import queues from "../../../docs/guides/queues.md" with { type: "text" };
import sql from "../../../docs/guides/sql.md" with { type: "text" };
import streams from "../../../docs/guides/streams.md" with { type: "text" };
import tasks from "../../../docs/guides/tasks.md" with { type: "text" };
import testing from "../../../docs/guides/testing.md" with { type: "text" };
import topics from "../../../docs/guides/topics.md" with { type: "text" };
import transactions from "../../../docs/guides/transactions.md" with { type: "text" };
import webhooks from "../../../docs/guides/webhooks.md" with { type: "text" };
import workers from "../../../docs/guides/workers.md" with { type: "text" };
import celery from "../../../docs/integrations/celery.md" with { type: "text" };
import engines from "../../../docs/integrations/engines.md" with { type: "text" };
import javascript from "../../../docs/integrations/javascript.md" with { type: "text" };
import kafka from "../../../docs/integrations/kafka.md" with { type: "text" };
import otherLanguages from "../../../docs/integrations/other-languages.md" with { type: "text" };
import outbox from "../../../docs/integrations/outbox.md" with { type: "text" };
import python from "../../../docs/integrations/python.md" with { type: "text" };
import senders from "../../../docs/integrations/senders.md" with { type: "text" };
import backup from "../../../docs/operating/backup.md" with { type: "text" };
import cluster from "../../../docs/operating/cluster.md" with { type: "text" };
import deploy from "../../../docs/operating/deploy.md" with { type: "text" };
import kubernetes from "../../../docs/operating/kubernetes.md" with { type: "text" };
import memory from "../../../docs/operating/memory.md" with { type: "text" };
import monitoring from "../../../docs/operating/monitoring.md" with { type: "text" };
import prove from "../../../docs/operating/prove.md" with { type: "text" };
import recovery from "../../../docs/operating/recovery.md" with { type: "text" };
import security from "../../../docs/operating/security.md" with { type: "text" };
import sizing from "../../../docs/operating/sizing.md" with { type: "text" };
import tls from "../../../docs/operating/tls.md" with { type: "text" };
import commandLine from "../../../docs/reference/command-line.md" with { type: "text" };
import configuration from "../../../docs/reference/configuration.md" with { type: "text" };
import errors from "../../../docs/reference/errors.md" with { type: "text" };
import exitStatuses from "../../../docs/reference/exit-statuses.md" with { type: "text" };
import fields from "../../../docs/reference/fields.md" with { type: "text" };
import glossary from "../../../docs/reference/glossary.md" with { type: "text" };
import http from "../../../docs/reference/http.md" with { type: "text" };
import kafkaRequests from "../../../docs/reference/kafka-requests.md" with { type: "text" };
import limits from "../../../docs/reference/limits.md" with { type: "text" };
import metrics from "../../../docs/reference/metrics.md" with { type: "text" };
import comparison from "../../../docs/start/comparison.md" with { type: "text" };
import howTo from "../../../docs/start/how-to.md" with { type: "text" };
import model from "../../../docs/start/model.md" with { type: "text" };
import tutorial from "../../../docs/start/tutorial.md" with { type: "text" };
import upgrading from "../../../UPGRADING.md" with { type: "text" };

/** A documentation page: its path under `/docs`, and its source file in the repository. */
export interface Page {
  readonly path: string;
  readonly title: string;
  readonly file: string;
  readonly markdown: string;
}

const entry = (path: string, title: string, text: string): Page => ({
  path,
  title,
  file: `docs/${path}.md`,
  // The search and `ayder docs` would show the comments around generated parts.
  markdown: text.replace(/^<!--.*-->\n/gm, ""),
});

/** All pages of the documentation, in the order of reading. */
export const MANUAL: readonly Page[] = [
  entry("start/model", "The model", model),
  entry("start/tutorial", "Tutorial", tutorial),
  entry("start/how-to", "How do I …?", howTo),
  entry("start/comparison", "Comparison and benchmarks", comparison),
  entry("guides/durability", "Durability", durability),
  entry("guides/topics", "Topics and groups", topics),
  entry("guides/streams", "A topic for each conversation", streams),
  entry("guides/queues", "Work queues", queues),
  entry("guides/tasks", "Tasks", tasks),
  entry("guides/workers", "Run workers", workers),
  entry("guides/webhooks", "Schedules and webhooks", webhooks),
  entry("guides/keys", "Keys and values", keys),
  entry("guides/transactions", "Transactions", transactions),
  entry("guides/sql", "SQL", sql),
  entry("guides/queries", "Queries and joins", queries),
  entry("guides/import", "Import and export", importing),
  entry("guides/testing", "Testing an application", testing),
  entry("integrations/javascript", "The JavaScript client", javascript),
  entry("integrations/python", "The Python client", python),
  entry("integrations/other-languages", "Other languages", otherLanguages),
  entry("integrations/kafka", "Kafka clients", kafka),
  entry("integrations/engines", "Flink, Spark and Debezium", engines),
  entry("integrations/celery", "Celery", celery),
  entry("integrations/outbox", "Transactional outbox", outbox),
  entry("integrations/senders", "Send logs and events", senders),
  entry("operating/deploy", "Deployment", deploy),
  entry("operating/kubernetes", "Kubernetes", kubernetes),
  entry("operating/cluster", "Clusters", cluster),
  entry("operating/security", "Security", security),
  entry("operating/tls", "TLS and secrets", tls),
  entry("operating/sizing", "Sizing and disk space", sizing),
  entry("operating/memory", "Memory", memory),
  entry("operating/backup", "Backups and S3 buckets", backup),
  entry("operating/monitoring", "Monitoring", monitoring),
  entry("operating/recovery", "Recovery", recovery),
  entry("operating/prove", "Crash test", prove),
  { ...entry("operating/upgrading", "Upgrading", upgrading), file: "UPGRADING.md" },
  entry("reference/http", "HTTP", http),
  entry("reference/fields", "Parameters and fields", fields),
  entry("reference/errors", "Errors", errors),
  entry("reference/limits", "Limits", limits),
  entry("reference/configuration", "Configuration", configuration),
  entry("reference/command-line", "Command line", commandLine),
  entry("reference/metrics", "Metrics", metrics),
  entry("reference/kafka-requests", "Kafka requests", kafkaRequests),
  entry("reference/exit-statuses", "Exit statuses", exitStatuses),
  entry("reference/glossary", "Glossary", glossary),
];

/** The pages by their paths. */
export const PAGES_BY_PATH: ReadonlyMap<string, Page> = new Map(
  MANUAL.map((page) => [page.path, page]),
);

/** The pages by the names that `ayder docs` takes. */
export const PAGES_BY_NAME: ReadonlyMap<string, Page> = new Map(
  [...PAGES_BY_PATH].map(([path, page]) => [path.slice(path.indexOf("/") + 1), page]),
);
