// A key expires while the leader decides a transaction. All parts of the transaction must agree on whether it has.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import type { Transaction, TransactionOutcome } from "../../../../src/base/model/transaction.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const TTL_MS = 1000;
const WAITER = 1000;
const keyOf = (name: string) => ({ namespace: "n", key: encodeText(name) });
const has = (name: string, cas: number) => ({ kind: "key", ...keyOf(name), cas }) as const;
const put = (name: string, value: string) => ({
  ...keyOf(name),
  value: encodeText(value),
  ttlMs: 0,
});
const add = (name: string) => ({ ...put(name, ""), by: 1 });

/**
 * Runs a transaction on new nodes where `a` and `b` hold 10 with cas 1, and expire after 0, 1, 2 and more readings of the
 * clock. Returns the different outcomes.
 */
function outcomesOf(parts: Partial<Transaction>): string[] {
  const outcomes = new Set<string>();
  for (let leftMs = 0; leftMs < 12; leftMs++) {
    const node = SimNode.ready(simDisk());
    const keys = ["a", "b"].map((key) => ({ namespace: "n", key, value: "10", ttlMs: TTL_MS }));
    const writtenMs = node.clock.monotonic;
    node.outcome(node.sendKeys(keys));
    node.clock.pass(writtenMs + TTL_MS - leftMs - node.clock.monotonic);
    const empty = { expect: [], produce: [], commit: [], settle: [], kv: [] };
    const transaction = {
      ...empty,
      idempotencyKey: undefined,
      ack: "configured",
      ...parts,
    } as const;
    let done: TransactionOutcome | undefined;
    node.clock.creepMs = 1;
    node.broker.transactions.transact(WAITER, transaction, (outcome) => {
      done = outcome;
    });
    node.clock.creepMs = 0;
    const outcome = node.outcome(WAITER);
    outcomes.add(
      "refused" in outcome ? outcome.refused.code : `cas ${done?.cas}, sums ${done?.sums}`,
    );
  }
  return [...outcomes];
}

test("a put that expects a version follows that version, with no expiry between", () => {
  const outcomes = outcomesOf({ expect: [has("a", 1)], kv: [put("a", "next")] });
  expect(outcomes).toEqual(["cas_mismatch", "cas 2, sums "]);
});

test("a deletion that expects a version deletes that version", () => {
  const deletion = { ...keyOf("a"), value: undefined, ttlMs: 0 };
  expect(outcomesOf({ expect: [has("a", 1)], kv: [deletion] })).toEqual([
    "cas_mismatch",
    "cas 2, sums ",
  ]);
});

test("an addition that expects a version continues its sum", () => {
  const outcomes = outcomesOf({ expect: [has("a", 1)], kv: [add("a")] });
  expect(outcomes).toEqual(["cas_mismatch", "cas 2, sums 11"]);
});

test("counters that expire together both continue or both start again", () => {
  const outcomes = outcomesOf({ kv: [add("a"), add("b")] });
  expect(outcomes).toEqual(["cas 3,3, sums 1,1", "cas 2,2, sums 11,11"]);
});

test("conditions that never hold together are not met one after the other", () => {
  const outcomes = outcomesOf({ expect: [has("a", 1), has("b", 0)], kv: [put("c", "v")] });
  expect(outcomes).toEqual(["cas_mismatch"]);
});
