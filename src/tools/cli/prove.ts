// `ayder prove`: a crash test. It starts nodes, kills them twice during writes, and reports whether acknowledged data was
// lost.

import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { ownProgram } from "../program/mod.ts";
import { describeProof, prove } from "../proof/mod.ts";
import { reportFailure } from "./failure.ts";
import { usageOf } from "./help.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";

/** The environment variables and program version, for commands that start nodes. */
export interface Surroundings {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly version: string;
}

/** The environment variables for nodes that a command starts. Settings (`RF_…`) of this process are not inherited. */
export const nodeEnvironment = ({ env }: Surroundings): Readonly<Record<string, string>> => {
  const { PATH = "/usr/bin:/bin", HOME = "/", TMPDIR } = env;
  return { PATH, HOME, ...(TMPDIR !== undefined && { TMPDIR }) };
};

/** Runs a crash test. Returns the exit status: 0 only when no acknowledged data was lost. */
export async function proveCommand(
  { values }: Given<"prove">,
  surroundings: Surroundings,
  output: Output,
): Promise<number> {
  const program = values.binary?.split(" ").filter((word) => word !== "") ?? ownProgram();
  const [executable] = program;
  if (executable === undefined) throw new FatalError("invalid_arguments", usageOf("prove"));
  if (Bun.which(executable) === null)
    throw new FatalError(
      "data_unusable",
      `Cannot prove ${executable}: it is not an executable program`,
    );
  const leaving = new AbortController();
  const leave = (): void => leaving.abort();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, leave);
  const report = await prove({
    nodes: Number(values.cluster ?? 1),
    program,
    isKept: values.keep,
    env: nodeEnvironment(surroundings),
    version: surroundings.version,
    signal: leaving.signal,
    progress: ({ round, text, elapsed_ms: elapsedMs }) =>
      output.progress(
        `${(elapsedMs / 1000).toFixed(1)} s  ${round === 0 ? "" : `round ${round}: `}${text}`,
      ),
  });
  output.progress("");
  if (process.stdout.isTTY && !values.json) {
    output.print(describeProof(report));
    return report.ok ? EXIT_CODES.ok : EXIT_CODES.check_failed;
  }
  if (!report.ok) {
    const failure = new FatalError(
      "check_failed",
      report.message ?? "Acknowledged data was lost or changed",
    );
    return reportFailure(failure, true, output, report);
  }
  output.print(JSON.stringify(report));
  return EXIT_CODES.ok;
}
