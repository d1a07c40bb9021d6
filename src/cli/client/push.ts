// Delivers the jobs of `ayder queue push` to one endpoint.

import { readFileSync } from "node:fs";
import { checkEndpoint, type DeliverOptions, deliver } from "../../client/mod.ts";
import { attempt } from "../../io/mod.ts";
import { FatalError } from "../../lib/fatal.ts";
import { readAuthorities } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { needed } from "./plan.ts";
import { durationOption } from "./topics.ts";
import type { Performer } from "./worker.ts";

/** Throws `FatalError` or `FileError` for wrong options, so that they cost no job an attempt. */
export function pusher({ values }: Given<"queue">): Performer {
  const url = needed("queue", "--to", values.to);
  const file = values["secret-file"];
  const secrets =
    file === undefined
      ? needed("queue", "--secret-file or AYDER_WEBHOOK_SECRET", values.secret)
      : attempt(`read ${file}`, () => readFileSync(file, "utf8"));
  const ending = new AbortController();
  const options: DeliverOptions = {
    url,
    secret: secrets.split(/[\s,]+/).filter((secret) => secret !== ""),
    timeoutMs: durationOption("timeout", values.timeout),
    ca: readAuthorities(values["to-ca"]),
    // The operator has chosen this address, not a customer.
    allow: true,
    signal: ending.signal,
  };
  if (options.timeoutMs === 0)
    throw new FatalError("invalid_arguments", `--timeout ${values.timeout}: must be more than 0`);
  try {
    checkEndpoint(options);
  } catch (cause) {
    throw new FatalError("invalid_arguments", (cause as Error).message, { cause });
  }
  return {
    run: (job) => deliver(job, options).then(() => undefined),
    signal: () => ending.abort(),
    [Symbol.dispose]: () => ending.abort(),
  };
}
