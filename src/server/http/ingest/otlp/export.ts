// Expands the body of an export into records, within the limits of memory and beside the node's other work.

import { fail, type Result, succeed } from "../../../../base/lib/result.ts";
import { relieveMemory } from "../../../../base/lib/runtime/collector.ts";
import { type Refusal, refuse } from "../../../../base/model/errors.ts";
import { LARGE_BYTES } from "../../../serving/mod.ts";
import type { HttpServices } from "../../services.ts";
import { GROWTH_MAX, type Ingest, turn } from "../ingestion.ts";
import { BODY_BYTES, Expansion, TooLarge } from "./expansion.ts";
import type { Signal } from "./messages.ts";
import { isProtobuf } from "./replies.ts";
import { BinaryWire, JsonWire, type Wire } from "./wires.ts";

/** The records' own members may take so many times the largest body. */
const HELD_MAX = 4;
const FIRST_LIST = /"resource_?(logs|spans|metrics)"/i;

/** Reads an export. @param reserve Counts more memory for the request, unless there is no room. */
export async function expand(
  { config, memoryGate }: HttpServices,
  { request, scope }: Pick<Ingest, "request" | "scope">,
  signal: Signal,
  body: Buffer,
  reserve: (bytes: number) => Refusal | undefined,
): Promise<Result<Pick<Ingest, "bodies" | "bytes" | "unknown">, Refusal>> {
  const { bodyBytesMax } = config;
  const wire =
    isProtobuf(request.headers) || body.length === 0 ? new BinaryWire(body) : new JsonWire(body);
  const expansion = new Expansion(wire, signal, bodyBytesMax);
  const read = async (): Promise<Result<undefined, Refusal>> => {
    let reserved = 0;
    if (body.length > LARGE_BYTES) await turn();
    for (const steps = expansion.read(); ; await turn()) {
      const done = attempt(() => steps.next().done === true, signal, wire);
      if (!done.ok) return done;
      if (expansion.heldBytes > HELD_MAX * bodyBytesMax)
        return fail(beyond("The records", HELD_MAX));
      const tight = reserve(expansion.heldBytes - reserved);
      reserved = expansion.heldBytes;
      if (reserved > LARGE_BYTES) relieveMemory();
      if (tight !== undefined) return fail(tight);
      if (done.value) return succeed(undefined);
    }
  };
  const outcome = await (body.length > LARGE_BYTES
    ? memoryGate.run("otlp", scope, 4 * body.length, read)
    : read());
  if (!outcome.ok) return outcome;
  // Unknown fields must be ignored. The list of another signal is not unknown, and all of it would be lost.
  if (expansion.count === 0 && expansion.unknown > 0 && isOtherSignal(body, signal))
    return fail(refuse("invalid_otlp", `Body has another signal, and no ${signal}`));
  const measured = attempt(() => expansion.measure(), signal, wire);
  if (!measured.ok) return measured;
  const total = measured.value;
  if (total > GROWTH_MAX * bodyBytesMax)
    return fail(beyond("The records with their resources", GROWTH_MAX));
  const tight = reserve(Math.min(total, BODY_BYTES));
  return tight === undefined
    ? succeed({ bodies: () => expansion.bodies(total), bytes: total, unknown: expansion.unknown })
    : fail(tight);
}

function isOtherSignal(body: Buffer, signal: Signal): boolean {
  const list = FIRST_LIST.exec(body.toString("latin1", 0, 256))?.[1]?.toLowerCase();
  return list !== undefined && list !== (signal === "traces" ? "spans" : signal);
}

function attempt<T>(step: () => T, signal: Signal, wire: Wire): Result<T, Refusal> {
  try {
    return succeed(step());
  } catch (error) {
    if (error instanceof TooLarge) return fail(refuse("payload_too_large", error.message));
    const message = `Body is no export of ${signal} at byte ${wire.at}: ${(error as Error).message}`;
    return fail(refuse("invalid_otlp", message));
  }
}

const beyond = (subject: string, times: number): Refusal =>
  refuse(
    "payload_too_large",
    `${subject} would take more than ${times} times RF_BODY_BYTES_MAX as JSON: send smaller batches`,
  );
