// `ayder transactions`: lists the open transactions of Kafka producers, and aborts one.

import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import { ageText } from "../terminal.ts";
import { needed, type Plan, printOutcome, printRows, sendForJson } from "./plan.ts";

const PATH = "/admin/kafka/transactions";

/** Builds the request of `ayder transactions`, and the function that runs the command. */
export function transactions({ words: [action = "list", name] }: Given<"transactions">): Plan {
  if (action === "list") return LIST;
  const id = needed("transactions", "<id>", name);
  const request = {
    act: `abort the transaction of ${id}`,
    method: "POST",
    path: `${PATH}/abort`,
    body: { transactional_id: id },
  } as const;
  return {
    request,
    run: async (session) =>
      printOutcome(
        session,
        await sendForJson(session, request),
        `Aborted the transaction of ${id}`,
      ),
  };
}

const LIST: Plan = {
  request: { act: "list the open transactions", path: PATH },
  run: async (session) => {
    const { transactions: open, truncated } = await sendForJson<Wire.OpenTransactions>(
      session,
      LIST.request,
    );
    printRows(session, open, ["ID", "OPEN FOR", "TIMEOUT", "TOPICS"], (row) => {
      const { transactional_id: id, age_ms: ageMs, timeout_ms: timeoutMs, partitions } = row;
      const topics = new Set(partitions.map(({ topic }) => topic));
      return [id, ageText(ageMs), ageText(timeoutMs), [...topics].join(", ")];
    });
    if (truncated) session.output.complain("Only the oldest transactions are shown");
  },
};
