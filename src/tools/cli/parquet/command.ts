// `ayder export <url>`: checks its arguments, connects, and runs the passes of an export to Parquet files (`topic-export.ts`).
//
//   ayder export http://localhost:1109 --topic orders --to ./lake                      one pass, which prints what it has written
//   ayder export http://localhost:1109 --topic orders --to ./lake --follow --every 1m   a pass each minute, silent if nothing is new
//
// If the node has no leader, a single pass without `--decode` exports what that node has. It warns, and exits with status 3.

import { EXIT_CODES, FatalError } from "../../../base/lib/fatal.ts";
import { DURATION_RULE, durationMs } from "../../../base/lib/text/duration.ts";
import { needed } from "../commands/plan.ts";
import { awaitReady, Connection, staleText } from "../connection.ts";
import { Decoding } from "../decoding.ts";
import { usageOf } from "../help.ts";
import { readAuthorities } from "../node-client.ts";
import { type Given, nodesIn } from "../parse.ts";
import type { Output } from "../terminal.ts";
import { tokenOf } from "../token.ts";
import { destinationOf } from "./destination.ts";
import { TopicExport } from "./topic-export.ts";

/** Exports a topic, once or until the process is stopped. Returns the exit status. */
export async function exportParquet(
  { values, words: [url = ""] }: Given<"export">,
  env: Readonly<Record<string, string | undefined>>,
  output: Output,
): Promise<number> {
  const urls = nodesIn(url);
  if (urls === undefined)
    throw new FatalError(
      "invalid_arguments",
      `<url> ${url}: must be an http or https address\n${usageOf("export")}`,
    );
  const everyMs = durationMs(values.every);
  if (everyMs === undefined)
    throw new FatalError("invalid_arguments", `--every ${values.every}: ${DURATION_RULE}`);
  const topic = needed("export", "--topic TOPIC", values.topic);
  const to = needed("export", "--to PLACE", values.to);
  const access = await awaitReady({
    urls,
    token: tokenOf(values),
    ca: readAuthorities(values.ca),
  });
  // Following needs the newest records, and decoding needs the newest schemas, so both wait for a leader.
  const isLocal = access.isStale && !values.follow && !values.decode;
  const connection = new Connection(isLocal ? { ...access, urls: [access.urls[0]] } : access);
  if (isLocal)
    output.complain(
      `${staleText(access)}: the export may lack the newest records, and leaves the group ${values.group} as it is`,
    );
  const decoding = values.decode
    ? new Decoding(connection, topic, { wantsJson: true, context: values.context })
    : undefined;
  const job = new TopicExport({
    connection,
    destination: destinationOf(to, env),
    topic,
    group: values.group,
    decoding,
    isLocal,
  });
  for (;;) {
    const startMs = performance.now();
    let undecoded: number | undefined;
    const { records, files, passedOver } = await job
      .catchUp(output, values["skip-deleted"])
      .finally(() => {
        undecoded = decoding?.report(output);
      });
    if (files > 0 || passedOver > 0 || !values.follow)
      output.print(
        values.json
          ? JSON.stringify({ ok: !isLocal, records, files, passed_over: passedOver, undecoded })
          : `Exported ${records} new records of ${topic} in ${files} files to ${to}`,
      );
    if (!values.follow) return isLocal ? EXIT_CODES.log_corrupt : EXIT_CODES.ok;
    await Bun.sleep(Math.max(0, startMs + everyMs - performance.now()));
  }
}
