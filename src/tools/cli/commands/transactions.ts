// `ayder transactions`: lists the open transactions of Kafka producers, and aborts one.

import type { Given } from "../parse.ts";
import { ageText } from "../terminal.ts";
import { type Fields, needed, type Plan, printOutcome, printRows, sendForJson } from "./plan.ts";

const PATH = "/admin/kafka/transactions";

/** An open transaction, as the HTTP API returns it. */
interface Open extends Fields {
  readonly transactional_id: string;
  readonly age_ms: number;
  readonly timeout_ms: number;
  readonly partitions: readonly { readonly topic: string }[];
}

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
    const { transactions: open, truncated } = await sendForJson(session, LIST.request);
    printRows(session, open as readonly Open[], ["ID", "OPEN FOR", "TIMEOUT", "TOPICS"], (row) => {
      const {
        transactional_id: id,
        age_ms: ageMs,
        timeout_ms: timeoutMs,
        partitions,
      } = row as Open;
      const topics = new Set(partitions.map(({ topic }) => topic));
      return [id, ageText(ageMs), ageText(timeoutMs), [...topics].join(", ")];
    });
    if (truncated === true) session.output.complain("Only the oldest transactions are shown");
  },
};
