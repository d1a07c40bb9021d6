// Runs `ayder sandbox` as a process on a free port, with a temporary directory.

import { temporaryDirectory } from "../disk/real-disk.ts";
import { program, waitUntil } from "./node.ts";
import { processesOf } from "./processes-of.ts";

/** A running `ayder sandbox` process. */
export interface RunningSandbox extends AsyncDisposable {
  readonly url: string;
  /** The directory in which the sandbox creates temporary data directories. */
  readonly scratch: string;
  readonly kill: (signal: "SIGTERM" | "SIGINT" | "SIGKILL") => Promise<number>;
}

/** Starts `ayder sandbox` and waits until it prints its URL. */
export async function startSandbox(): Promise<RunningSandbox> {
  const { path, clean } = temporaryDirectory();
  const child = Bun.spawn([...program, "sandbox", "--port", "0", "--json"], {
    env: { ...process.env, TMPDIR: path },
    stdin: "ignore",
    stdout: "pipe",
    stderr: "inherit",
  });
  const reader = child.stdout.getReader();
  const said = new TextDecoder().decode((await reader.read()).value);
  const { url } = JSON.parse(said) as { readonly url: string };
  const kill = async (signal: "SIGTERM" | "SIGINT" | "SIGKILL"): Promise<number> => {
    child.kill(signal);
    return await child.exited;
  };
  return {
    url,
    scratch: path,
    kill,
    [Symbol.asyncDispose]: async () => {
      await kill("SIGTERM");
      await waitUntil("its nodes have ended", () => processesOf(path).length === 0);
      clean();
    },
  };
}
