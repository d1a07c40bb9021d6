// The command `ayder-worker`: serves an application's tasks on its own Node or Bun, until a signal ends it.

import { once } from "node:events";
import { createServer } from "node:http";
import { type Application, complain, exit, load, takeSignals } from "./application.ts";
import { AS_CHILD, serveParent } from "./child.ts";
import { Crew } from "./crew.ts";
import { endOfNpm } from "./npm.ts";
import { type Options, optionsOf, USAGE } from "./options.ts";

/** npm passes on a signal that its whole process group has got. That copy is no second signal. */
const ECHO_MS = 250;
const NEEDS_INIT =
  "As PID 1, ayder-worker needs an init, or programs that tasks leave behind stay as zombies: use docker run --init, or tini";

/** Resolves to the exit code. */
async function serve(
  { ports }: Application,
  options: Options,
  npmEnd: Promise<void>,
): Promise<number> {
  let crews: Crew[] = [];
  let code = 0;
  let isStopping = false;
  if (options.health !== undefined) {
    const isHealthy = () => crews.every((it) => it.wasReady) && crews.some((it) => it.isAlive);
    const server = createServer((_, reply) => reply.writeHead(isHealthy() ? 200 : 503).end());
    await once(server.listen(options.health), "listening");
  }
  const stop = (): void => {
    isStopping = true;
    for (const crew of crews) crew.stop();
  };
  // A process that has lost one set must end, so that its supervisor notices.
  const fail = (error: unknown): void => {
    complain(error);
    code = 1;
    isStopping = true;
    for (const crew of crews) crew.drain();
  };
  let first: { readonly signal: string; readonly atMs: number } | undefined;
  takeSignals((signal) => {
    first ??= { signal, atMs: performance.now() };
    if (signal === first.signal && performance.now() - first.atMs < ECHO_MS) stop();
    else for (const crew of crews) crew.drain(0);
  });
  void npmEnd.then(stop);
  do {
    crews = ports.map((port, index) => new Crew(port, index, options, fail));
    await Promise.all(crews.map(({ done }) => done));
    // Under --until-empty, a task may have sent another to a set that was already found empty.
  } while (!isStopping && crews.length > 1 && crews.some((it) => it.hasRunTasks));
  return code;
}

async function main(args: string[]): Promise<void> {
  if (args[0] === AS_CHILD) return serveParent(Number(args[1]), Number(args[2]), args.slice(3));
  let options: Options | undefined;
  try {
    options = optionsOf(args);
  } catch (error) {
    complain(`${(error as Error).message}\n\n${USAGE}`);
    return exit(2);
  }
  if (options === undefined) return void process.stdout.write(USAGE);
  if (process.pid === 1) complain(NEEDS_INIT);
  const npmEnd = endOfNpm().then(() => complain("npm has ended, so the worker stops"));
  const application = await load(options.targets, options.processes ? "parent" : "single");
  await exit(await serve(application, options, npmEnd), application);
}

// Ctrl-C also ends the reader of a pipe, and the tasks must still finish.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
main(process.argv.slice(2)).catch((error: unknown) => {
  complain(error);
  return exit(1);
});
