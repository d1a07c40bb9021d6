// Tests the sample workers of the documentation page "Other languages": each follows a redirect, processes every message, retries a
// failed one, and reports a refusal.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasJava, jarsOf } from "../../support/java.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { startRedirector } from "../../support/process/redirector.ts";

const EXAMPLES = join(import.meta.dir, "../../../docs/examples/clients");
const exampleOf = (file: string): Promise<string> => Bun.file(join(EXAMPLES, file)).text();
const JOBS = 20;

interface Language {
  readonly name: string;
  readonly file: string;
  readonly command: () => Promise<readonly string[]>;
  readonly isInstalled: () => boolean;
  /** Adds the function `work` to the sample worker's source. `work` prints its job, and fails for the job "bad". */
  readonly complete: (program: string) => string;
}

const LANGUAGES: readonly Language[] = [
  {
    name: "java",
    file: "Worker.java",
    command: async () => ["java", "-cp", await jarsOf("kafka")],
    isInstalled: hasJava,
    complete: (program) => `${program.trimEnd().slice(0, -1)}
  static void work(String job) throws Exception {
    System.out.println(job);
    if (job.equals("bad")) throw new Exception("no such address");
  }
}`,
  },
  {
    name: "go",
    file: "worker.go",
    command: async () => ["go", "run"],
    isInstalled: () => hasTools("go"),
    complete: (program) => `${program.replace('"encoding/json"\n', '"encoding/json"\n\t"errors"\n')}
func work(job string) error {
	fmt.Println(job)
	if job == "bad" {
		return errors.New("no such address")
	}
	return nil
}`,
  },
];

for (const { name, file, command, isInstalled, complete } of LANGUAGES) {
  test.skipIf(!isInstalled())(`the worker in ${name} processes every message`, async () => {
    const directory = testDirectory();
    await using node = await startNode({ dataDir: join(directory, "data") });
    const call = async (method: string, path: string, body?: string): Promise<unknown> => {
      const headers = { authorization: "Bearer dev" };
      const response = await fetch(`${node.url}/broker/${path}`, { method, headers, body });
      expect(response.status).toBeLessThan(300);
      return response.json();
    };
    await call("POST", "topics", '{"name":"jobs"}');
    const settings = { mode: "queue", max_attempts: 2, backoff_ms: [1], dead_letter: "jobs.dead" };
    await call("PUT", "groups/jobs/mailer", JSON.stringify(settings));
    const jobs = ["bad", ...Array.from({ length: JOBS }, (_, i) => `job ${i}`)];
    for (const job of jobs) await call("POST", "topics/jobs/produce", job);

    const example = await exampleOf(file);
    // Go's worker builds on the client, which has all its imports.
    const sample =
      name === "go"
        ? (await exampleOf("client.go")) + example.slice(example.indexOf("func main"))
        : example;
    await using follower = startRedirector(node.url);
    const program = complete(sample.replace("localhost:1109", follower.url.host));
    await Bun.write(join(directory, file), program);
    // With an empty cache, Go compiles its standard library first, which can outlast the wait below.
    if (name === "go") await Bun.$`go build -o /dev/null ${join(directory, file)}`;
    const worker = Bun.spawn([...(await command()), join(directory, file)], {
      stdout: "pipe",
      stderr: "pipe",
    });
    await waitUntil("every job is done or given up", async () => {
      const state = await call("GET", "groups/jobs/mailer");
      const { ready, leased, delayed, dead } = state as Record<string, number>;
      return ready === 0 && leased === 0 && delayed === 0 && dead === 1;
    });
    // Without its queue, the sample worker exits, and its output is complete.
    await call("DELETE", "groups/jobs/mailer");
    const refusal = await fetch(`${node.url}/broker/lease`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body: '{"topic":"jobs","group":"mailer"}',
    });
    const { message } = (await refusal.json()) as { message: string };
    expect(await worker.stderr.text()).toContain(message);
    expect(await worker.exited).not.toBe(0);

    const printed = (await worker.stdout.text()).trim().split("\n");
    expect(printed.toSorted()).toEqual(["bad", ...jobs].toSorted());
  });
}
