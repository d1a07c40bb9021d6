// Delivers the jobs of `ayder queue push` to one endpoint.

import { readFileSync } from "node:fs";
import { attempt } from "../../../adapters/io/mod.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import {
  AyderError,
  checkEndpoint,
  type DeliverOptions,
  deliver,
  type Job,
  type Worker,
} from "../../../client/mod.ts";
import { readAuthorities } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { needed, type Session } from "./plan.ts";
import { durationOption } from "./topics.ts";
import type { Performer } from "./worker.ts";

/** Throws `FatalError` or `FileError` for wrong options, so that they cost no job an attempt. */
export function pusher({ values }: Given<"queue">, { output }: Session): Performer {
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
  /** Some replies speak of the endpoint, and so of all jobs. */
  function heed(job: Job, worker: Worker, { message, reply, status }: AyderError): void {
    const restMs = reply["retry_after_ms"];
    if (typeof restMs === "number") {
      worker.rest(restMs);
      output.complain(`${message}: sending nothing for ${Math.ceil(restMs / 1000)} s`);
    }
    if (status !== 410) return;
    job.release();
    throw new FatalError(
      "endpoint_gone",
      `${message}: the endpoint is gone. The jobs stay in the queue`,
    );
  }
  return {
    run: (job, worker) =>
      deliver(job, options).then(
        () => undefined,
        (error: unknown) => {
          if (error instanceof AyderError) heed(job, worker, error);
          throw error;
        },
      ),
    signal: () => ending.abort(),
    [Symbol.dispose]: () => ending.abort(),
  };
}
