// Measures the response time of `/health` in a separate process. All threads of Bun share one thread for HTTP, so requests with long
// bodies by the test itself would delay the measurement.

const PAUSE_MS = 10;

/** A running measurement of the `/health` response times of one or several nodes. */
export interface HealthWatch extends AsyncDisposable {
  /** Ends the measurement. Resolves with the response times of all successful `/health` requests in ms, shortest first. */
  end(): Promise<readonly number[]>;
}

/** Starts to measure the response times of `/health`. Resolves when every node has answered once. */
export async function watchHealth(urls: readonly string[]): Promise<HealthWatch> {
  const child = Bun.spawn([process.execPath, import.meta.path, ...urls], {
    stdin: "pipe",
    stdout: "pipe",
  });
  const lines = child.stdout.getReader();
  await lines.read();
  return {
    async end() {
      await child.stdin.end();
      let text = "";
      for (;;) {
        const { done, value } = await lines.read();
        if (done) return JSON.parse(text) as readonly number[];
        text += Buffer.from(value).toString();
      }
    },
    async [Symbol.asyncDispose]() {
      child.kill();
      await child.exited;
    },
  };
}

/** Polls `/health` of every node until standard input ends, and prints the response times. */
async function measure(urls: readonly string[]): Promise<void> {
  const times: number[] = [];
  let isOver = false;
  const isOk = async (url: string): Promise<boolean> =>
    (await fetch(url).catch(() => undefined))?.status === 200;
  const watch = async (url: string): Promise<void> => {
    while (!isOver) {
      const startMs = performance.now();
      if (await isOk(`${url}/health`)) times.push(performance.now() - startMs);
      // The node was killed: wait until it is ready again, so that slow replies during its recovery do not count.
      else while (!isOver && !(await isOk(`${url}/ready`))) await Bun.sleep(PAUSE_MS);
      await Bun.sleep(PAUSE_MS);
    }
  };
  await Promise.all(urls.map((url) => isOk(`${url}/health`)));
  console.log();
  const watching = urls.map(watch);
  await Bun.stdin.text();
  isOver = true;
  await Promise.all(watching);
  console.log(JSON.stringify(times.sort((left, right) => left - right)));
}

if (import.meta.main) await measure(process.argv.slice(2));
