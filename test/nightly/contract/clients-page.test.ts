// The sample programs of "Other languages": each must survive a kill of the node and process every record, and must end with
// the reason when it cannot go on.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode } from "../../support/process/node.ts";
import { startRedirector } from "../../support/process/redirector.ts";

const EXAMPLES = join(import.meta.dir, "../../../docs/examples/clients");
const RECORDS = 200;

interface Language {
  readonly name: string;
  readonly file: string;
  readonly command: readonly string[];
  readonly isInstalled: () => boolean;
  /** The sample client's main code: it writes the records, prints a line after the first half, and exits when it has processed all. */
  readonly main: string;
}

const LANGUAGES: readonly Language[] = [
  {
    name: "js",
    file: "client.mjs",
    command: [process.execPath],
    isInstalled: () => true,
    main: `
const seen = new Set();
for (let i = 0; i < ${RECORDS}; i++) {
  if (i === ${RECORDS / 2}) console.log("half");
  await produce("js", { i });
}
await consume("js", "g", ({ value }) => seen.add(value).size === ${RECORDS} && process.exit());`,
  },
  {
    name: "go",
    file: "client.go",
    command: ["go", "run"],
    isInstalled: () => hasTools("go"),
    main: `
func main() {
	seen := map[string]bool{}
	for i := 0; i < ${RECORDS}; i++ {
		if i == ${RECORDS / 2} {
			fmt.Println("half")
		}
		if err := produce("go", "", []byte(fmt.Sprint(i))); err != nil {
			panic(err)
		}
	}
	panic(consume("go", "g", func(message Message) {
		seen[message.Value] = true
		if len(seen) == ${RECORDS} {
			os.Exit(0)
		}
	}))
}`,
  },
  {
    name: "sh",
    file: "client.sh",
    command: ["sh"],
    isInstalled: () => hasTools("curl", "jq"),
    main: `
seen=$(mktemp)
trap 'rm "$seen"; exit 0' TERM
handle() {
  printf '%s\\n' "$1" | jq -r .value >>"$seen"
  [ "$(sort -u "$seen" | wc -l)" -lt ${RECORDS} ] || kill -TERM $$
}
for i in $(seq ${RECORDS}); do
  [ "$i" != ${RECORDS / 2} ] || echo half
  produce sh "@$i" >/dev/null || exit 1
done
consume sh g handle`,
  },
];

for (const { name, file, command, isInstalled, main } of LANGUAGES) {
  /** Runs the sample against `url`, after `change` has edited it. */
  const start = async (url: string, change = (program: string): string => program) => {
    const sample = await Bun.file(join(EXAMPLES, file)).text();
    const program = sample
      .replace("http://localhost:1109", url)
      .replace('"net/url"\n', '"net/url"\n\t"os"\n');
    const path = join(testDirectory(), file);
    await Bun.write(path, change(program) + main);
    return Bun.spawn([...command, path], { stdout: "pipe", stderr: "pipe" });
  };

  test.skipIf(!isInstalled())(
    `the client in ${name} follows a redirect, and goes on after a SIGKILL`,
    async () => {
      // The kernel may give a port that it has chosen to another process as soon as the node is gone.
      const [port = 0] = freePorts("127.0.0.1", 1);
      const options = { dataDir: join(testDirectory(), "data"), port };
      await using killed = await startNode(options);
      await using follower = startRedirector(killed.url);

      await using client = await start(follower.url.origin);
      await client.stdout.getReader().read();
      await killed.kill("SIGKILL");
      await using _ = await startNode(options);

      expect({ code: await client.exited, errors: await client.stderr.text() }).toEqual({
        code: 0,
        errors: "",
      });
    },
  );

  test.skipIf(!isInstalled())(`the client in ${name} reports a refusal at once`, async () => {
    let requests = 0;
    await using node = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: () => Response.json({ message: `Refusal ${++requests}` }, { status: 403 }),
    });
    await using client = await start(node.url.origin);

    expect(await client.stderr.text()).toContain("Refusal 1");
    expect(await client.exited).not.toBe(0);
    expect(requests).toBe(1);
  });

  test.skipIf(!isInstalled())(`the client in ${name} gives up with the last error`, async () => {
    const [port = 0] = freePorts("127.0.0.1", 1);
    await using client = await start(`http://127.0.0.1:${port}`, (program) =>
      program.replace(/(?<=attempts ?= ?)\d+/, "1"),
    );

    expect(await client.stderr.text()).toMatch(/refused|Failed to connect/i);
    expect(await client.exited).not.toBe(0);
  });
}
