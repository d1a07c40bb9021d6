// Notices the end of the `npm run` that has started this process. Its shell passes no signal on.

import { existsSync, readFileSync } from "node:fs";

const MARK = "npm_lifecycle_event";
const POLL_MS = 200;

function statusOf(pid: string): { parent: string; group: string } {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  const [, parent = "", group = ""] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return { parent, group };
}

/** The processes from the parent up to npm. What has left npm's process group, as under pm2, is meant to outlive it. */
function launchers(): number[] {
  if (!existsSync("/proc/self/stat")) return [process.ppid];
  const found: number[] = [];
  try {
    const { parent, group } = statusOf("self");
    for (let pid = parent; statusOf(pid).group === group; pid = statusOf(pid).parent) {
      found.push(Number(pid));
      if (!readFileSync(`/proc/${pid}/environ`, "latin1").includes(`${MARK}=`)) break;
    }
  } catch {
    // The next one is another user's, or outside the container.
  }
  return found;
}

function isGone(pid: number): boolean {
  try {
    return !process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ESRCH";
  }
}

/** Resolves when npm has ended, and never without npm. */
export function endOfNpm(): Promise<void> {
  return new Promise((resolve) => {
    // biome-ignore lint/style/noProcessEnv: it is npm's mark, and no setting.
    if (process.env[MARK] === undefined) return;
    const pids = launchers();
    setInterval(() => pids.some(isGone) && resolve(), POLL_MS).unref();
  });
}
