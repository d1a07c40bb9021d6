// The sample programs of "Clients in your language": each must survive a kill of the node and process every record.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasPythonRequests, hasTools } from "../support/available.ts";
import { testDirectory } from "../support/disk/test-directory.ts";
import { freePorts } from "../support/process/network.ts";
import { startNode } from "../support/process/node.ts";

const PAGE = join(import.meta.dir, "../../docs/concepts/other-languages.md");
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
    name: "python",
    file: "client.py",
    command: ["python3", "-u"],
    isInstalled: hasPythonRequests,
    main: `
seen = set()
def handle(message):
    seen.add(message["value"])
    if len(seen) == ${RECORDS}: raise SystemExit
for i in range(${RECORDS}):
    if i == ${RECORDS / 2}: print("half")
    produce("python", str(i))
consume("python", "g", handle)`,
  },
  {
    name: "js",
    file: "client.mjs",
    command: [process.execPath],
    isInstalled: () => true,
    main: `
const seen = new Set();
for (let i = 0; i < ${RECORDS}; i++) {
  if (i === ${RECORDS / 2}) console.log("half");
  await produce("js", String(i));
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
  produce sh "$i" >/dev/null
done
consume sh g handle`,
  },
];

for (const { name, file, command, isInstalled, main } of LANGUAGES) {
  test.skipIf(!isInstalled())(`the client in ${name} goes on after a SIGKILL`, async () => {
    const directory = testDirectory();
    // The kernel may give a port that it has chosen to another process as soon as the node is gone.
    const [port = 0] = freePorts("127.0.0.1", 1);
    const options = { dataDir: join(directory, "data"), port };
    await using killed = await startNode(options);
    const page = await Bun.file(PAGE).text();
    const [, sample = ""] =
      new RegExp(`^\`\`\`${name}\\n([\\s\\S]*?)^\`\`\`$`, "m").exec(page) ?? [];
    const program = sample
      .replace("localhost:1109", `localhost:${port}`)
      .replace('"net/url"\n', '"net/url"\n\t"os"\n');
    await Bun.write(join(directory, file), program + main);

    const client = Bun.spawn([...command, join(directory, file)], {
      stdout: "pipe",
      stderr: "pipe",
    });
    await client.stdout.getReader().read();
    await killed.kill("SIGKILL");
    await using _ = await startNode(options);

    expect({ code: await client.exited, errors: await client.stderr.text() }).toEqual({
      code: 0,
      errors: "",
    });
  });
}
