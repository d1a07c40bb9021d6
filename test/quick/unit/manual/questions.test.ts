// Thirty questions of new users and operators. The sections that answer them are model-labelled.

import { expect, test } from "bun:test";
import { search } from "../../../../src/server/manual/search.ts";

const QUESTIONS: readonly (readonly [question: string, answer: RegExp])[] = [
  ["How do I install it?", /deploy#install/],
  ["How do I run it in Docker?", /deploy#docker/],
  ["How do I create a topic?", /#create-a-topic|guides\/topics$/],
  ["Are messages kept in order?", /#partitions-and-message-ordering|in-order/],
  ["How do I delete old messages?", /#retention|#keep-records/],
  ["What is the biggest message I can send?", /#maximum-message-size/],
  ["Can I lose data when a server crashes?", /guides\/durability/],
  ["How do I avoid duplicates when I retry?", /#idempotency-retry|#retry-a-write/],
  ["How do I read a topic again from the beginning?", /#replay-messages|#reset-a-group|#read-all/],
  ["How do I run a job in ten minutes?", /#delay-a-job|#send-a-task-delay/],
  ["Where do failed jobs go?", /#dead-jobs|#retry-failed|#retries-and-backoff/],
  ["How do I run something every night?", /cron/],
  ["How do I verify Stripe webhooks?", /#receiving-webhooks|#signature-schemes/],
  ["Can I use my existing Kafka client?", /integrations\/kafka($|#connect)/],
  ["How do I move from Kafka?", /#migrate-from-kafka|#before-you-move|mirrormaker/],
  ["Does it work with Django?", /django/],
  ["How do I load a CSV file?", /guides\/import/],
  ["How do I make a lock?", /lock/],
  ["How much RAM do I need?", /operating\/(memory|sizing)$|#capacity|#system-req/],
  ["Which ports do I have to open?", /#ports-and-firewall/],
  ["How do I turn on HTTPS?", /#enable-tls/],
  ["How do I give a client read-only access?", /#api-tokens|#permissions|security#users/],
  ["A token has leaked, what now?", /#revoke-access/],
  ["The disk is full", /#disk-full/],
  ["The server will not start", /#the-node-exits|does-not-start/],
  ["How do I replace a broken machine?", /#remove-or-replace|#replace-a-lost/],
  ["How do I upgrade without downtime?", /#rolling-upgrade/],
  ["How do I restore yesterday's data?", /#point-in-time|#restore-a-backup/],
  ["Why is my consumer falling behind?", /consumer-lag/],
  ["How do I set up Grafana?", /grafana/],
];

test("for 27 of 30 questions, one of the first three hits has the answer", () => {
  const missed = QUESTIONS.filter(
    ([question, answer]) =>
      !search(question)
        .slice(0, 3)
        .some(({ link }) => answer.test(link)),
  );
  expect(missed.length, missed.join("\n")).toBeLessThanOrEqual(3);
});
