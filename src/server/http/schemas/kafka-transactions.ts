// The schemas of the requests and replies about transactions of Kafka producers.

import * as v from "valibot";

const whole = (description: string) =>
  v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.description(description));

const id = v.pipe(v.string(), v.description("The producer's `transactional.id`."));
const startedMs = whole("When the transaction began, as Unix time in milliseconds.");
const ageMs = whole("For how long it has been open.");

/** What transactions add to the description of a partition. */
export const transactionFields = {
  aborted: v.optional(whole("Number of its offsets that aborted transactions have left empty.")),
  open_transaction: v.optional(
    v.pipe(
      v.strictObject({
        transactional_id: id,
        started_ms: startedMs,
        age_ms: ageMs,
        held_records: whole("Number of records from `next_offset` on, of any producer."),
      }),
      v.description(
        "The open Kafka transaction that begins at `next_offset`. Readers wait for it.",
      ),
    ),
  ),
};

/** Reply that lists the open transactions. */
export const OpenTransactionsReply = v.strictObject({
  ok: v.literal(true),
  transactions: v.array(
    v.strictObject({
      transactional_id: id,
      started_ms: startedMs,
      age_ms: ageMs,
      timeout_ms: whole("The age at which the leader aborts it."),
      partitions: v.array(
        v.strictObject({
          topic: v.string(),
          partition: whole("A partition that it has written."),
          offset: whole("Its first offset there."),
        }),
      ),
    }),
  ),
  truncated: v.pipe(v.boolean(), v.description("`true`: there are more, which are younger.")),
});

/** Request that aborts an open transaction. */
export const AbortTransactionBody = v.object({
  transactional_id: id,
  started_ms: v.optional(
    whole("If set, only the transaction that began at this time is aborted, and no later one."),
  ),
  retire: v.optional(
    v.pipe(
      v.boolean(),
      v.description(
        "End the producer even without an open transaction. Needs `admin` on all topics.",
      ),
    ),
  ),
});

/** Reply to an abort. */
export const AbortTransactionReply = v.strictObject({ ok: v.literal(true), transactional_id: id });
