// Lists the HTTP routes of the node, in the order of the documentation.

import type { Route } from "./route.ts";
import { adminRoutes } from "./routes/admin.ts";
import { authRoutes } from "./routes/auth.ts";
import { backupRoutes } from "./routes/backup.ts";
import { bucketRoutes } from "./routes/bucket.ts";
import { clusterRoutes } from "./routes/cluster.ts";
import { commitRoutes } from "./routes/commit.ts";
import { consumeRoutes } from "./routes/consume.ts";
import { decodeRoutes } from "./routes/decode.ts";
import { docsRoutes } from "./routes/docs.ts";
import { groupRoutes } from "./routes/groups.ts";
import { healthRoutes } from "./routes/health.ts";
import { hookListRoutes } from "./routes/hook-list.ts";
import { hookRoutes } from "./routes/hooks.ts";
import { ingestRoutes } from "./routes/ingest.ts";
import { jobSearchRoute } from "./routes/job-search.ts";
import { kafkaTransactionRoutes } from "./routes/kafka-transactions.ts";
import { kvRoutes } from "./routes/kv.ts";
import { memberRoutes } from "./routes/members.ts";
import { messageRoutes } from "./routes/messages.ts";
import { metricsRoutes } from "./routes/metrics.ts";
import { monitorRoutes } from "./routes/monitor.ts";
import { produceRoutes } from "./routes/produce.ts";
import { batchRoutes } from "./routes/produce-batch.ts";
import { encodedRoutes } from "./routes/produce-encoded.ts";
import { queueAdminRoutes } from "./routes/queue-admin.ts";
import { queueListRoutes } from "./routes/queue-lists.ts";
import { queueRoutes } from "./routes/queues.ts";
import { retentionRoutes } from "./routes/retention.ts";
import { scheduleAdminRoutes } from "./routes/schedule-admin.ts";
import { scheduleRoutes } from "./routes/schedules.ts";
import { sqlRoutes } from "./routes/sql.ts";
import { streamRoutes } from "./routes/streams.ts";
import { tailRoutes } from "./routes/tail.ts";
import { topicRoutes } from "./routes/topics.ts";
import { transactionRoutes } from "./routes/txn.ts";
import type { HttpServices } from "./services.ts";

/** Creates all HTTP routes of a node. */
export function allRoutes(services: HttpServices): readonly Route[] {
  const api = [
    ...topicRoutes(services),
    ...produceRoutes(services),
    ...batchRoutes(services),
    ...encodedRoutes(services),
    ...ingestRoutes(services),
    ...hookRoutes(services),
    ...hookListRoutes(services),
    ...consumeRoutes(services),
    ...tailRoutes(services),
    ...messageRoutes(services),
    ...commitRoutes(services),
    ...groupRoutes(services),
    ...memberRoutes(services),
    ...queueRoutes(services),
    ...queueAdminRoutes(services),
    ...queueListRoutes(services),
    jobSearchRoute(services),
    ...scheduleRoutes(services),
    ...scheduleAdminRoutes(services),
    ...retentionRoutes(services),
    ...streamRoutes(services),
    ...sqlRoutes(services),
    ...decodeRoutes(services),
    ...kvRoutes(services),
    ...transactionRoutes(services),
    ...healthRoutes(services),
    ...metricsRoutes(services),
    ...adminRoutes(services),
    ...kafkaTransactionRoutes(services),
    ...bucketRoutes(services),
    ...authRoutes(services),
    ...backupRoutes(services),
    ...clusterRoutes(services),
    ...monitorRoutes(services),
  ];
  return [...api, ...docsRoutes(services, api)];
}
