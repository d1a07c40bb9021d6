// Tests of the HTTP API from the view of a client. They run on a real process, on a simulated node and through followers.

import { afterAll, beforeAll, describe } from "bun:test";
import { adminTests } from "./http/admin.ts";
import { authTests } from "./http/auth.ts";
import { backupTests } from "./http/backup.ts";
import { CONTRACT_SETTINGS, ContractClient, type ContractServer } from "./http/client.ts";
import { clusterTests, type Role } from "./http/cluster.ts";
import { consumeTests } from "./http/consume.ts";
import { counterTests } from "./http/counters.ts";
import { encodedRunTests } from "./http/encoded-runs.ts";
import { exactRecordTests } from "./http/exact-records.ts";
import { groupTests } from "./http/groups.ts";
import { joinTests } from "./http/join.ts";
import { jsonLimitTests } from "./http/json-limits.ts";
import { keyReadTests } from "./http/key-reads.ts";
import { keyTests } from "./http/keys.ts";
import { memberTests } from "./http/members.ts";
import { messageTests } from "./http/messages.ts";
import { produceTests } from "./http/produce.ts";
import { produceBatchTests } from "./http/produce-batch.ts";
import { protocolTests } from "./http/protocol.ts";
import { queryTests } from "./http/query.ts";
import { queueTests } from "./http/queues.ts";
import { recordBatchTests } from "./http/record-batches.ts";
import { requestFormTests } from "./http/request-forms.ts";
import { rocketTests } from "./http/rocket.ts";
import { scheduleTests } from "./http/schedules.ts";
import { sqlTests } from "./http/sql.ts";
import { streamAnswerTests } from "./http/stream-answers.ts";
import { streamQuestionTests } from "./http/stream-questions.ts";
import { tailTests } from "./http/tail.ts";
import { topicSettingTests } from "./http/topic-settings.ts";
import { topicTests } from "./http/topics.ts";
import { transactionTests } from "./http/transactions.ts";
import { wholeTopicTests } from "./http/whole-topic.ts";

/** Starts a server with these environment variables. */
export type StartServer = (settings: Readonly<Record<string, string>>) => Promise<ContractServer>;

export type Part = (client: () => ContractClient, role: Role) => void;

/** Records, groups, keys and jobs: `npm test` runs these on the binary. */
export const MAIN_PARTS: readonly Part[] = [
  topicTests,
  produceTests,
  produceBatchTests,
  consumeTests,
  tailTests,
  groupTests,
  keyTests,
  transactionTests,
  queueTests,
  authTests,
];

export const OTHER_PARTS: readonly Part[] = [
  wholeTopicTests,
  messageTests,
  keyReadTests,
  counterTests,
  recordBatchTests,
  exactRecordTests,
  encodedRunTests,
  topicSettingTests,
  scheduleTests,
  rocketTests,
  queryTests,
  sqlTests,
  joinTests,
  streamAnswerTests,
  streamQuestionTests,
  adminTests,
  backupTests,
  clusterTests,
  protocolTests,
  requestFormTests,
  jsonLimitTests,
  memberTests,
];

/** Defines the tests of the HTTP API for the server that `start` starts. */
export function contractSuite(
  name: string,
  start: StartServer,
  role: Role = "single",
  parts = [...MAIN_PARTS, ...OTHER_PARTS],
): void {
  describe(name, () => {
    let server: ContractServer | undefined;
    let connected: ContractClient | undefined;
    beforeAll(async () => {
      server = await start(CONTRACT_SETTINGS);
      connected = await ContractClient.connect(server.url);
    });
    afterAll(() => server?.stop());
    const client = (): ContractClient => {
      if (connected === undefined) throw new Error("The server has not started");
      return connected;
    };
    for (const define of parts) define(client, role);
  });
}
