// An account with optimistic concurrency. A key has its balance, and one topic has the events of all accounts.
// Run it beside a node: AYDER_NODES=http://localhost:1109 node account.mjs

import { Ayder, AyderError } from "ayder/client";

const ayder = new Ayder({
  nodes: process.env.AYDER_NODES?.split(","),
  token: process.env.AYDER_TOKEN,
});
await ayder.topics.create("ledger");

/** Changes a balance, unless it would become negative. Returns whether it has. */
async function book(account, cents) {
  const key = `accounts/${account}`;
  for (;;) {
    const entry = await ayder.keys.get(key);
    const balance = (entry?.json() ?? 0) + cents;
    if (balance < 0) return false;
    try {
      await ayder.transact((txn) => {
        txn.expect(key, entry?.cas ?? 0).put(key, balance);
        txn.produce("ledger", { cents, balance }, { key: account });
      });
      return true;
    } catch (error) {
      // Another command has changed the account since it was read.
      if (!(error instanceof AyderError && error.code === "cas_mismatch")) throw error;
    }
  }
}

const account = crypto.randomUUID();
await book(account, 100);
const booked = await Promise.all(Array.from({ length: 10 }, () => book(account, -30)));
console.log(`${booked.filter(Boolean).length} of 10 withdrawals were booked`);

for await (const event of ayder.messagesByKey("ledger", account, { keyPartition: true }))
  console.log(event.text());
