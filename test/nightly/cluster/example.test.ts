// Runs the tutorial, and the steps that take three machines to a cluster with TLS and change its members, as they are
// printed. Ports and addresses change, and machines.sh stands in for the machines.

import { expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { freePorts, loopbackNetwork } from "../../support/process/network.ts";
import { program, within } from "../../support/process/node.ts";
import { blocksOf, type Sample, samplesOf } from "../../support/process/samples.ts";

const TEST_MS_MAX = 300_000;
setDefaultTimeout(TEST_MS_MAX);
const ROOT = join(import.meta.dir, "../../..");
const NODES = ["node1", "node2", "node3"];

/** The samples of a page, or of its section with the given heading. */
function samplesIn(page: string, heading = ""): Sample[] {
  const text = readFileSync(join(ROOT, page), "utf8");
  const section = text.split(/^#+ /m).find((part) => part.startsWith(`${heading}\n`));
  return samplesOf(blocksOf(heading === "" ? text : (section ?? "")));
}

/** Runs scripts in one shell, which stops at the first failure, and returns what each has printed. */
async function paste(
  scripts: readonly string[],
  replacements: ReadonlyMap<string, string>,
  cwd: string,
  home: string,
): Promise<string[]> {
  const script = scripts
    .join("\necho '#end'\n")
    .replace(/\b\d[\d.]*\d\b/g, (word) => replacements.get(word) ?? word);
  const [output, errors] = [join(home, "output"), join(home, "errors")];
  const shell = Bun.spawn(["bash", "-O", "expand_aliases", "-ec", script], {
    cwd,
    env: { PATH: process.env["PATH"], HOME: home, TMPDIR: home },
    // The nodes outlive the shell, and end with its process group.
    detached: true,
    stdin: "ignore",
    stdout: Bun.file(output),
    stderr: Bun.file(errors),
  });
  const code = await within(TEST_MS_MAX / 2, "the commands end", shell.exited).catch(String);
  Bun.spawnSync(["bash", "-c", `kill -9 -- -${shell.pid}`], { stderr: "ignore" });
  const printed = readFileSync(output, "utf8");
  expect(code, printed + readFileSync(errors, "utf8")).toBe(0);
  return printed.split("#end\n");
}

function freeFor(ports: readonly string[], host: string): [string, string][] {
  const free = freePorts(host, ports.length);
  return ports.map((port, i) => [port, String(free[i])]);
}

const linesOf = (text: string): Record<string, unknown>[] =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));

/** Hides the values that differ from run to run. */
const steady = (text: string): string => text.replace(/"(timestamp_ms|batch_id)":[1-9]\d*/g, "$1");

test.if(hasTools("bash", "curl", "npm"))("the tutorial prints what it shows", async () => {
  const [start, alias, ...samples] = samplesIn("docs/start/tutorial.md");
  const firstTerminal = `export RF_HTTP_ADDR=127.0.0.1:1109 AYDER_URL=http://localhost:1109
{ HOME='${process.env["HOME"]}' ${start?.script} } >&2 &
until curl -sf localhost:1109/ready; do kill -0 $!; sleep 0.1; done`;
  const ports = freeFor(["1109", "1111", "1112", "1113", "7001", "7002", "7003"], "127.0.0.1");
  // The alias runs the sources, which load slowly. Once it has worked, the program under test takes over.
  const secondTerminal = `${alias?.script}ayder status
alias ayder="'${program.join("' '")}'"`;
  const scripts = [firstTerminal, secondTerminal, ...samples.map(({ script }) => script)];

  const [, , ...printed] = await paste(scripts, new Map(ports), ROOT, testDirectory());

  expect(printed).toHaveLength(samples.length);
  for (const [i, { script, json }] of samples.entries()) {
    expect(printed[i], script).not.toContain('"ok":false');
    if (json !== undefined) expect(steady(printed[i] ?? ""), script).toBe(steady(json));
  }
  const afterKill = printed[samples.findIndex(({ script }) => script.includes("kill -9"))] ?? "";
  expect(linesOf(afterKill)[0]).toMatchObject({ leader_id: "node1" });
  const leaders = linesOf(afterKill).filter(({ is_leader }) => is_leader === true);
  expect(leaders).toMatchObject([{ node_id: expect.stringMatching(/^node[23]$/) }]);
});

test.if(
  hasTools("bash", "curl", "openssl") &&
    isAvailable("a built binary (npm run build)", program.length === 1),
)(
  "three machines become a cluster with TLS, users and a backup, log no warning, get another host, and replace a node",
  async () => {
    const home = testDirectory();
    mkdirSync(join(home, "dist"));
    symlinkSync(program[0] as string, join(home, "dist/ayder-linux-x64"));
    symlinkSync(join(ROOT, "packaging"), join(home, "packaging"));
    const { hosts } = loopbackNetwork(4);
    const replacements = new Map([
      ...hosts.map((host, i) => [`10.0.0.${i + 1}`, host] as const),
      ...freeFor(["1109", "7000"], hosts[0] as string),
    ]);
    const steps = [
      ...samplesIn("docs/operating/cluster.md", "Three nodes on three machines"),
      ...samplesIn("docs/operating/tls.md", "Add a host"),
    ];
    const readyAs = (name: string): string =>
      `curl -sf --cacert certs/ca.pem --connect-to ::10.0.0.2: https://${name}:1109/ready`;
    const scripts = [
      `HTTP=(10.0.0.1:1109 10.0.0.2:1109 10.0.0.3:1109 10.0.0.4:1109); . '${ROOT}/test/support/process/machines.sh'`,
      ...steps.slice(0, -1).map(({ script }) => script),
      `${readyAs("localhost")}; cat ~/node?/log > ~/first-start`,
      steps.at(-1)?.script ?? "",
      `until ${readyAs("ayder.example")}; do sleep 0.1; done`,
      ...["Add a node", "Remove or replace a node", "Transfer the leadership for maintenance"]
        .flatMap((heading) => samplesIn("docs/operating/cluster.md", heading))
        .map(({ script }) => script),
      `ayder cluster --ca certs/ca.pem
ayder topics show orders --ca certs/ca.pem
curl -s --cacert certs/ca.pem https://10.0.0.4:1109/metrics`,
    ];

    const printed = await paste(scripts, replacements, home, home);

    const [, , , used = "", saved = ""] = printed;
    expect(linesOf(printed.at(-1) ?? "")).toMatchObject([
      { node_id: "node2", role: "follower" },
      { node_id: "node3", role: "leader" },
      { node_id: "node4", role: "follower" },
      { retention: { ttl_ms: 604_800_000 } },
      { error: "unauthorized" },
    ]);
    // A reply of curl may lack a line feed.
    const replies = linesOf(used.replaceAll("}{", "}\n{"));
    expect(replies).toContainEqual({ item: "widget" });
    expect(replies.slice(-3)).toMatchObject(NODES.map((node_id) => ({ node_id, is_voter: true })));
    const hashes = saved.match(/\b[0-9a-f]{16}\b/g) ?? [];
    expect([hashes.length, new Set(hashes).size], saved).toEqual([2, 1]);
    const lines = linesOf(readFileSync(join(home, "first-start"), "utf8"));
    expect(lines).toContainEqual(expect.objectContaining({ event: "peer_unreachable" }));
    // A busy machine is no fault of the cluster.
    const warnings = lines.filter(({ level, event }) => level !== "info" && event !== "slow_turn");
    expect(warnings).toEqual([]);
  },
);
