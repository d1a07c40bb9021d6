// `ayder topics`: lists, shows, creates and deletes topics.

import { DURATION_RULE, durationMs } from "../../../base/lib/duration.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import type { Given } from "../parse.ts";
import { ageText, sizeText } from "../terminal.ts";
import {
  type Fields,
  needed,
  type Plan,
  printOutcome,
  printRows,
  queryOf,
  type Session,
  sendForJson,
} from "./plan.ts";

/** A topic, as the HTTP API returns it. */
interface Topic extends Fields {
  readonly topic: string;
  readonly mode: string;
  readonly partitions: number;
  readonly retention: { readonly ttl_ms: number; readonly max_bytes: number };
  readonly partition_details: readonly Partition[];
  readonly groups: readonly { readonly group: string }[];
}

interface Partition {
  readonly partition: number;
  readonly start_offset: number;
  readonly next_offset: number;
  readonly bytes: number;
  readonly aborted?: number;
  readonly open_transaction?: { readonly transactional_id: string };
}

const recordsOf = ({ start_offset: start, next_offset: next, aborted = 0 }: Partition): number =>
  next - start - aborted;

/** Parses a duration option like `--ttl 7d` into milliseconds; undefined when the option is not given. */
export function durationOption(name: string, text: string | undefined): number | undefined {
  const ms = text === undefined ? undefined : durationMs(text);
  if (text !== undefined && ms === undefined)
    throw new FatalError("invalid_arguments", `--${name} ${text}: ${DURATION_RULE}`);
  return ms;
}

/** Builds the request of `ayder topics`, and the function that runs the command. */
export function topics({ values, words: [action = "list", name] }: Given<"topics">): Plan {
  if (action === "list") return LIST;
  const topic = needed("topics", "<topic>", name);
  const path = `/broker/topics/${encodeURIComponent(topic)}`;
  if (action === "show") {
    const request = { act: `show the topic ${topic}`, path };
    return { request, run: async (session) => show(session, await sendForJson(session, request)) };
  }
  if (action === "delete") {
    const request = { act: `delete the topic ${topic}`, method: "DELETE", path } as const;
    return {
      request,
      run: async (session) => {
        const reply = await sendForJson(session, request);
        const { deleted_count: records } = reply;
        printOutcome(session, reply, `Deleted the topic ${topic} with ${records} records`);
      },
    };
  }
  const ttlMs = durationOption("ttl", values.ttl);
  const request = {
    act: `create the topic ${topic}`,
    method: "POST",
    path: "/broker/topics",
    body: {
      name: topic,
      ...(values.partitions !== undefined && { partitions: values.partitions }),
      ...(values.partitioner !== undefined && { partitioner: values.partitioner }),
      ...(ttlMs !== undefined && { retention: { ttl_ms: ttlMs } }),
    },
  } as const;
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson(session, request);
      const { partitions } = reply;
      printOutcome(session, reply, `The topic ${topic} has ${partitions} partitions`);
      for (const setting of (reply["differs"] ?? []) as readonly string[])
        session.voice.complain(
          `The topic ${topic} exists, so ${KEPT[setting] ?? `its ${setting} stays`}`,
        );
    },
  };
}

/** What a setting in `differs` means for the option that has asked for it. */
const KEPT: Readonly<Record<string, string>> = {
  partitions: "--partitions is not applied: partitions can only be added",
  partitioner: "--partitioner is not applied",
  "retention.ttl_ms":
    "--ttl is not applied: POST /broker/retention changes how long records are kept (ayder docs how-to)",
};

const LIST: Plan = {
  request: { act: "list the topics", path: "/broker/topics" },
  run: async (session) => {
    const found: Topic[] = [];
    for (let after: string | undefined; ; ) {
      const request = { ...LIST.request, path: `/broker/topics${queryOf({ after })}` };
      const page = await sendForJson(session, request);
      found.push(...(page["topics"] as readonly Topic[]));
      after = found.at(-1)?.topic;
      if (page["truncated"] !== true) break;
    }
    printRows(
      session,
      found,
      ["TOPIC", "PARTITIONS", "RECORDS", "SIZE", "KEPT", "GROUPS"],
      (row) => {
        const { topic, partitions, partition_details: details, retention, groups } = row as Topic;
        return [
          topic,
          partitions,
          details.reduce((sum, one) => sum + recordsOf(one), 0),
          sizeText(details.reduce((sum, { bytes }) => sum + bytes, 0)),
          keptText(retention),
          new Set(groups.map(({ group }) => group)).size,
        ];
      },
    );
  },
};

function keptText({ ttl_ms: ttlMs, max_bytes: bytesMax }: Topic["retention"]): string {
  const limits = [
    ...(ttlMs > 0 ? [ageText(ttlMs)] : []),
    ...(bytesMax > 0 ? [`${sizeText(bytesMax)} per partition`] : []),
  ];
  return limits.length === 0 ? "for ever" : limits.join(", ");
}

function show(session: Session, reply: Fields): void {
  if (session.isJson) {
    session.voice.print(JSON.stringify(reply));
    return;
  }
  const { topic, mode, retention, partition_details: details } = reply as Topic;
  session.voice.print(`${topic}: ${mode}, records are kept ${keptText(retention)}`);
  printRows(session, details, ["PARTITION", "FIRST", "NEXT", "RECORDS", "SIZE"], (row) => {
    const one = row as unknown as Partition;
    return [one.partition, one.start_offset, one.next_offset, recordsOf(one), sizeText(one.bytes)];
  });
  for (const { partition, open_transaction: open } of details)
    if (open !== undefined)
      session.voice.print(
        `Readers of partition ${partition} wait for the open transaction of ${open.transactional_id}`,
      );
}
