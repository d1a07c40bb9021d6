// A PostgreSQL server on a loopback port, with logical replication.

import { chownSync } from "node:fs";
import { dirname, join } from "node:path";
import { SQL } from "bun";
import { isAvailable } from "./available.ts";
import { temporaryDirectory } from "./disk/real-disk.ts";
import { startProgram } from "./java.ts";
import { freePorts } from "./process/network.ts";
import { waitUntil } from "./process/node.ts";

const NOBODY = 65_534;
/** Debian keeps the server's programs out of the `PATH`. */
const [INITDB] = [
  Bun.which("initdb") ?? [],
  ...new Bun.Glob("/usr/lib/postgresql/*/bin/initdb").scanSync(),
].flat();

/** Whether the server is installed. */
export const hasPostgres = (): boolean => isAvailable("PostgreSQL", INITDB !== undefined);

/** A server whose user `postgres` needs no password. */
export interface Postgres extends AsyncDisposable {
  readonly port: number;
  readonly sql: SQL;
  restart(): Promise<unknown>;
}

/** Starts a server, and resolves when it answers. */
export async function startPostgres(): Promise<Postgres> {
  await using stack = new AsyncDisposableStack();
  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(path, NOBODY, NOBODY);
  const user = isRoot
    ? ["setpriv", `--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups"]
    : [];
  const start = (name: string, ...words: string[]) =>
    startProgram(path, ...user, join(dirname(INITDB ?? ""), name), "-D", path, ...words);

  const setup = start(
    "initdb",
    "--username=postgres",
    "--auth=trust",
    "--no-sync",
    "--no-locale",
    "--encoding=UTF8",
  );
  if ((await setup.exited) !== 0) throw new Error(setup.output());
  const [port = 0] = freePorts("127.0.0.1", 1);
  let server: ReturnType<typeof start>;
  const serve = () => {
    server = start(
      "postgres",
      "-h",
      "127.0.0.1",
      "-p",
      `${port}`,
      "-k",
      path,
      "--wal_level=logical",
    );
    return waitUntil("PostgreSQL accepts connections", () => {
      if (!server.isAlive()) throw new Error(server.output());
      return server.output().includes("ready to accept connections");
    });
  };
  // After SIGKILL, the server's children and its shared memory would stay.
  stack.defer(() => server.stop("SIGQUIT"));
  await serve();
  const restart = () => server.stop("SIGINT").then(serve);
  const sql = stack.use(new SQL(`postgres://postgres@127.0.0.1:${port}/postgres`, { max: 1 }));
  return Object.assign(stack.move(), { port, sql, restart });
}
