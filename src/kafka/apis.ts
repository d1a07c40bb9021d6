// The list of all requests that the listener takes.

import {
  ALTER_PARTITION_REASSIGNMENTS,
  ELECT_LEADERS,
  LIST_PARTITION_REASSIGNMENTS,
} from "./admin/placement.ts";
import { DESCRIBE_QUORUM } from "./admin/quorum.ts";
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from "./admin/records.ts";
import { LIST_CONFIG_RESOURCES } from "./admin/resources.ts";
import {
  CREATE_ACLS,
  DELETE_ACLS,
  DESCRIBE_ACLS,
  DESCRIBE_CLIENT_QUOTAS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
} from "./admin/security.ts";
import { ALTER_CONFIGS, DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from "./admin/settings.ts";
import { CREATE_PARTITIONS, CREATE_TOPICS, DELETE_TOPICS } from "./admin/topics.ts";
import {
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
} from "./admin/transactions.ts";
import type { Api, ConnectionCall } from "./api.ts";
import { OFFSET_FOR_LEADER_EPOCH } from "./epoch-ends.ts";
import { FETCH } from "./fetch.ts";
import { GROUP_APIS } from "./groups/apis.ts";
import { LIST_OFFSETS } from "./list-offsets.ts";
import { DESCRIBE_CLUSTER, METADATA } from "./metadata.ts";
import { PRODUCE } from "./produce.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  INIT_PRODUCER_ID,
  TXN_OFFSET_COMMIT,
} from "./transactions.ts";

/** The requests of an authenticated client. */
export const APIS: readonly Api<unknown, unknown, ConnectionCall>[] = [
  PRODUCE,
  INIT_PRODUCER_ID,
  ADD_PARTITIONS_TO_TXN,
  ADD_OFFSETS_TO_TXN,
  TXN_OFFSET_COMMIT,
  END_TXN,
  FETCH,
  LIST_OFFSETS,
  OFFSET_FOR_LEADER_EPOCH,
  METADATA,
  DESCRIBE_CLUSTER,
  ...GROUP_APIS,
  CREATE_TOPICS,
  CREATE_PARTITIONS,
  DELETE_TOPICS,
  DELETE_RECORDS,
  DESCRIBE_CONFIGS,
  ALTER_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
  DESCRIBE_LOG_DIRS,
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
  DESCRIBE_QUORUM,
  LIST_PARTITION_REASSIGNMENTS,
  ALTER_PARTITION_REASSIGNMENTS,
  ELECT_LEADERS,
  LIST_CONFIG_RESOURCES,
  DESCRIBE_ACLS,
  CREATE_ACLS,
  DELETE_ACLS,
  DESCRIBE_CLIENT_QUOTAS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
];
