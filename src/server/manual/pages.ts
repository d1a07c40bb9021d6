// The pages of the documentation, embedded in the program: nodes serve them as HTML, so that the links in error replies work
// without internet access, and `ayder docs` prints them.

import celery from "../../../docs/concepts/celery.md" with { type: "text" };
import comparison from "../../../docs/concepts/comparison.md" with { type: "text" };
import durability from "../../../docs/concepts/durability.md" with { type: "text" };
import engines from "../../../docs/concepts/engines.md" with { type: "text" };
import importing from "../../../docs/concepts/import.md" with { type: "text" };
import javascript from "../../../docs/concepts/javascript.md" with { type: "text" };
import kafka from "../../../docs/concepts/kafka.md" with { type: "text" };
import keys from "../../../docs/concepts/keys.md" with { type: "text" };
import moving from "../../../docs/concepts/moving.md" with { type: "text" };
import otherLanguages from "../../../docs/concepts/other-languages.md" with { type: "text" };
import outbox from "../../../docs/concepts/outbox.md" with { type: "text" };
import python from "../../../docs/concepts/python.md" with { type: "text" };
import queues from "../../../docs/concepts/queues.md" with { type: "text" };
import senders from "../../../docs/concepts/senders.md" with { type: "text" };
import sql from "../../../docs/concepts/sql.md" with { type: "text" };
import tasks from "../../../docs/concepts/tasks.md" with { type: "text" };
import testing from "../../../docs/concepts/testing.md" with { type: "text" };
import topics from "../../../docs/concepts/topics.md" with { type: "text" };
import transactions from "../../../docs/concepts/transactions.md" with { type: "text" };
import webhooks from "../../../docs/concepts/webhooks.md" with { type: "text" };
import workers from "../../../docs/concepts/workers.md" with { type: "text" };
import howTo from "../../../docs/how-to.md" with { type: "text" };
import model from "../../../docs/model.md" with { type: "text" };
import backup from "../../../docs/operating/backup.md" with { type: "text" };
import bucket from "../../../docs/operating/bucket.md" with { type: "text" };
import cluster from "../../../docs/operating/cluster.md" with { type: "text" };
import deploy from "../../../docs/operating/deploy.md" with { type: "text" };
import kubernetes from "../../../docs/operating/kubernetes.md" with { type: "text" };
import logins from "../../../docs/operating/logins.md" with { type: "text" };
import memory from "../../../docs/operating/memory.md" with { type: "text" };
import monitoring from "../../../docs/operating/monitoring.md" with { type: "text" };
import production from "../../../docs/operating/production.md" with { type: "text" };
import prove from "../../../docs/operating/prove.md" with { type: "text" };
import proxy from "../../../docs/operating/proxy.md" with { type: "text" };
import recovery from "../../../docs/operating/recovery.md" with { type: "text" };
import security from "../../../docs/operating/security.md" with { type: "text" };
import sizing from "../../../docs/operating/sizing.md" with { type: "text" };
import space from "../../../docs/operating/space.md" with { type: "text" };
import tls from "../../../docs/operating/tls.md" with { type: "text" };
import accessRules from "../../../docs/reference/access-rules.md" with { type: "text" };
import alerts from "../../../docs/reference/alerts.md" with { type: "text" };
import celeryRules from "../../../docs/reference/celery-rules.md" with { type: "text" };
import chart from "../../../docs/reference/chart.md" with { type: "text" };
import clusterRules from "../../../docs/reference/cluster-rules.md" with { type: "text" };
import commandLine from "../../../docs/reference/command-line.md" with { type: "text" };
import configuration from "../../../docs/reference/configuration.md" with { type: "text" };
import crashTest from "../../../docs/reference/crash-test.md" with { type: "text" };
import damage from "../../../docs/reference/damage.md" with { type: "text" };
import deployment from "../../../docs/reference/deployment.md" with { type: "text" };
import errors from "../../../docs/reference/errors.md" with { type: "text" };
import exitStatuses from "../../../docs/reference/exit-statuses.md" with { type: "text" };
import fileFormats from "../../../docs/reference/file-formats.md" with { type: "text" };
import glossary from "../../../docs/reference/glossary.md" with { type: "text" };
import http from "../../../docs/reference/http.md" with { type: "text" };
import javascriptApi from "../../../docs/reference/javascript-api.md" with { type: "text" };
import kafkaDifferences from "../../../docs/reference/kafka-differences.md" with { type: "text" };
import kafkaRequests from "../../../docs/reference/kafka-requests.md" with { type: "text" };
import limits from "../../../docs/reference/limits.md" with { type: "text" };
import metrics from "../../../docs/reference/metrics.md" with { type: "text" };
import pythonApi from "../../../docs/reference/python-api.md" with { type: "text" };
import queries from "../../../docs/reference/queries.md" with { type: "text" };
import queueRules from "../../../docs/reference/queue-rules.md" with { type: "text" };
import sqlDialect from "../../../docs/reference/sql-dialect.md" with { type: "text" };
import storage from "../../../docs/reference/storage.md" with { type: "text" };
import taskRules from "../../../docs/reference/task-rules.md" with { type: "text" };
import topicRules from "../../../docs/reference/topic-rules.md" with { type: "text" };
import webhookRules from "../../../docs/reference/webhook-rules.md" with { type: "text" };
import start from "../../../docs/start.md" with { type: "text" };
import upgrading from "../../../UPGRADING.md" with { type: "text" };

/** A documentation page: its path under `/docs`, and its source file in the repository. */
export interface Page {
  readonly path: string;
  readonly title: string;
  readonly file: string;
  readonly markdown: string;
  /** The path of the reference page that specifies what this guide teaches. */
  readonly reference?: string;
}

const entry = (path: string, title: string, text: string, reference?: string): Page => ({
  path,
  title,
  file: `docs/${path}.md`,
  // The search and `ayder docs` would show the comments around generated figures.
  markdown: text.replace(/^<!--.*-->\n/gm, ""),
  ...(reference !== undefined && { reference: `reference/${reference}` }),
});

/** All pages of the documentation, in the order of reading. */
export const MANUAL: readonly Page[] = [
  { ...entry("concepts/model", "The model", model), file: "docs/model.md" },
  { ...entry("concepts/start", "Tutorial", start), file: "docs/start.md" },
  { ...entry("concepts/how-to", "How do I …?", howTo), file: "docs/how-to.md" },
  entry("concepts/topics", "Topics and groups", topics, "topic-rules"),
  entry("concepts/durability", "Durability", durability, "topic-rules"),
  entry("concepts/queues", "Work queues", queues, "queue-rules"),
  entry("concepts/tasks", "Tasks", tasks, "task-rules"),
  entry("concepts/workers", "Run workers", workers),
  entry("concepts/outbox", "Transactional outbox", outbox),
  entry("concepts/webhooks", "Schedules and webhooks", webhooks, "webhook-rules"),
  entry("concepts/keys", "Keys and values", keys, "topic-rules"),
  entry("concepts/transactions", "Transactions", transactions, "topic-rules"),
  entry("concepts/sql", "SQL", sql, "sql-dialect"),
  entry("concepts/import", "Import and export", importing, "file-formats"),
  entry("concepts/senders", "Send logs and events", senders),
  entry("concepts/javascript", "The JavaScript client", javascript, "javascript-api"),
  entry("concepts/python", "The Python client", python, "python-api"),
  entry("concepts/celery", "Celery", celery, "celery-rules"),
  entry("concepts/testing", "Testing an application", testing),
  entry("concepts/other-languages", "Other languages", otherLanguages),
  entry("concepts/kafka", "Kafka clients", kafka, "kafka-differences"),
  entry("concepts/moving", "Migrate from Kafka", moving),
  entry("concepts/engines", "Flink, Spark and Debezium", engines),
  entry("concepts/comparison", "Comparison and benchmarks", comparison),
  entry("operating/deploy", "Deployment", deploy, "deployment"),
  entry("operating/production", "Production checklist", production),
  entry("operating/kubernetes", "Kubernetes", kubernetes, "chart"),
  entry("operating/cluster", "Clusters", cluster, "cluster-rules"),
  entry("operating/tls", "TLS and secrets", tls, "access-rules"),
  entry("operating/proxy", "Reverse proxies", proxy),
  entry("operating/security", "Security", security, "access-rules"),
  entry("operating/logins", "Authentication", logins, "access-rules"),
  entry("operating/sizing", "Sizing", sizing, "storage"),
  entry("operating/memory", "Memory", memory),
  entry("operating/space", "Disk usage", space, "storage"),
  entry("operating/monitoring", "Monitoring", monitoring, "alerts"),
  entry("operating/backup", "Backup", backup, "storage"),
  entry("operating/bucket", "S3 buckets and tiered storage", bucket, "storage"),
  entry("operating/recovery", "Recovery", recovery, "damage"),
  entry("operating/prove", "Crash test", prove, "crash-test"),
  { ...entry("operating/upgrading", "Upgrading", upgrading), file: "UPGRADING.md" },
  entry("reference/http", "HTTP", http),
  entry("reference/errors", "Errors", errors),
  entry("reference/limits", "Limits", limits),
  entry("reference/configuration", "Configuration", configuration),
  entry("reference/command-line", "Command line", commandLine),
  entry("reference/topic-rules", "Rules of topics and keys", topicRules),
  entry("reference/queue-rules", "Rules of queues", queueRules),
  entry("reference/task-rules", "Rules of tasks", taskRules),
  entry("reference/webhook-rules", "Rules of schedules and webhooks", webhookRules),
  entry("reference/sql-dialect", "SQL dialect", sqlDialect),
  { ...entry("concepts/queries", "Queries and joins", queries), file: "docs/reference/queries.md" },
  entry("reference/file-formats", "Import and export formats", fileFormats),
  entry("reference/javascript-api", "JavaScript API", javascriptApi),
  entry("reference/python-api", "Python API", pythonApi),
  entry("reference/celery-rules", "Rules of Celery", celeryRules),
  entry("reference/kafka-differences", "Differences from Kafka", kafkaDifferences),
  entry("reference/kafka-requests", "Kafka requests", kafkaRequests),
  entry("reference/deployment", "Packages and images", deployment),
  entry("reference/chart", "Helm chart", chart),
  entry("reference/cluster-rules", "Rules of clusters", clusterRules),
  entry("reference/access-rules", "Rules of access", accessRules),
  entry("reference/storage", "Storage", storage),
  entry("reference/damage", "Damage and repair", damage),
  entry("reference/crash-test", "Crash test report and sandbox", crashTest),
  entry("reference/alerts", "Alerts and logs", alerts),
  entry("reference/metrics", "Metrics", metrics),
  entry("reference/exit-statuses", "Exit statuses", exitStatuses),
  entry("reference/glossary", "Glossary", glossary),
];

/** The pages by the names that `ayder docs` takes. */
export const PAGES_BY_NAME: ReadonlyMap<string, Page> = new Map(
  MANUAL.map((page) => [page.path.slice(page.path.indexOf("/") + 1), page]),
);
