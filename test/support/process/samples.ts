// Runs the commands of a page of the documentation as a reader pastes them: unchanged except for addresses and directories,
// one after the other in one shell, beside a new node.

import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../disk/test-directory.ts";
import { program, type RunningNode, startNode, waitUntil, within } from "./node.ts";

/** A code block of a documentation page. */
export interface Block {
  /** The language tag after the opening code fence. */
  readonly kind: string;
  readonly body: string;
  /** Whether only empty lines separate this code block from the previous one. */
  readonly isOutput: boolean;
}

/** A code sample of the documentation: shell commands, and the output that the page shows after them, if any. */
export interface Sample {
  readonly script: string;
  /** The sample's expected output: the text of the `json` or `text` block directly after its commands. */
  readonly json: string | undefined;
  readonly text: string | undefined;
}

/** The exit status and the output of a code sample from the documentation. */
export interface Output {
  readonly status: number;
  readonly printed: string;
  /** The first output of the sample's commands that run until they are interrupted. */
  readonly followed: string;
}

/** Commands in the documentation that run until the user stops them. */
const ENDLESS: readonly {
  /** Matches a documented command that runs until it is stopped. The capture group is a topic or a key-value namespace. */
  readonly command: RegExp;
  /** An HTTP request that makes the waiting command, such as a tail or a watch, print something. */
  readonly cause?: (name: string) => readonly [method: string, path: string];
  /** Text that the documented command must print before the test stops it. */
  readonly shows: string;
}[] = [
  {
    command:
      /^(?:ayder tail|ayder queue work(?!.*--until-empty)|curl -N '?localhost:1109\/broker\/tail)[ /]([\w.-]+)/,
    cause: (topic) => ["POST", `/broker/topics/${topic}/produce?partition=0`],
    shows: "news",
  },
  {
    command: /^(?:ayder kv watch |curl -N '?localhost:1109\/kv\/)([\w.-]+)/,
    cause: (namespace) => ["PUT", `/kv/${namespace}/news`],
    shows: "news",
  },
  { command: /^npm start$/, shows: '"event":"started"' },
  { command: /^ayder sandbox/, shows: "Sandbox: http://" },
  { command: /^(?:\w+=\S+ )*(?:\.\/)?ayder(?: --.*)?$/, shows: '"event":"started"' },
];
const ROOT = join(import.meta.dir, "../../..");
const FIRST_OUTPUT_MS_MAX = 30_000;
const STOP_MS_MAX = 10_000;

/** Returns the code blocks of a documentation page, in their order. */
export const blocksOf = (page: string): Block[] =>
  [...page.matchAll(/^```(\w*).*\n([\s\S]*?)^```$/gm)].map(([block, kind = "", body = ""]) => ({
    kind,
    body,
    isOutput: page.includes(`\n\`\`\`\n\n${block}`),
  }));

/** Returns the `sh` blocks of a documentation page, each with the output that follows it. */
export function samplesOf(blocks: readonly Block[]): Sample[] {
  return blocks.flatMap(({ kind, body }, i) => {
    if (kind !== "sh") return [];
    const next = blocks[i + 1];
    const shown = (of: string) => (next?.isOutput && next.kind === of ? next.body : undefined);
    return [{ script: body, json: shown("json"), text: shown("text") }];
  });
}

const endlessOf = (line: string) => ENDLESS.find(({ command }) => command.test(line));

/**
 * Runs the documentation's samples on a new node. Endless commands run after all others: each must print its expected text, and end after Ctrl-C.
 * @throws Error if a command writes to standard error, or if an endless command does not work.
 */
export async function runSamples(samples: readonly Sample[]): Promise<readonly Output[]> {
  const directory = testDirectory();
  const page = samples.map(({ script }) => script).join("\n");
  const stopped = join(directory, "stopped");
  if (page.includes("/var/lib/ayder")) {
    await using node = await startNode({ dataDir: stopped });
    await node.kill("SIGTERM");
  }
  await using node = await startNode({ dataDir: join(directory, "data") });

  const programs = join(directory, "bin");
  mkdirSync(programs);
  const words = program.map((word) => `'${word}'`).join(" ");
  writeFileSync(join(programs, "ayder"), `#!/bin/sh\nexec ${words} "$@"\n`, { mode: 0o755 });
  const shell = {
    directory,
    env: {
      ...process.env,
      PATH: `${programs}:${process.env["PATH"]}`,
      AYDER_URL: node.url,
      // Nodes that a code sample of the documentation starts listen on a free port.
      RF_HTTP_ADDR: "127.0.0.1:0",
    },
    adapt: (script: string) =>
      script
        .replaceAll("localhost:1109", new URL(node.url).host)
        .replaceAll("/var/lib/ayder", stopped)
        .replaceAll(/--port \d+/g, "--port 0")
        .replaceAll("./ayder", "ayder")
        .replace(
          "npm start",
          `npm --prefix '${ROOT}' start -- --port 0 --data '${directory}/started'`,
        )
        .replaceAll("curl ", "curl -sS "),
  };
  const finite = await runFinite(samples, shell);
  const variables = page.match(/^\w+='[^']*'$/gm) ?? [];
  const outputs: Output[] = [];
  for (const [i, output] of finite.entries()) {
    let followed = "";
    for (const line of samples[i]?.script.split("\n").filter(endlessOf) ?? [])
      followed += await follow(line, variables, shell, node);
    outputs.push({ ...output, followed });
  }
  return outputs;
}

interface Shell {
  readonly directory: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly adapt: (script: string) => string;
}

/** Runs the code samples that end by themselves. One shell runs them all, so that later samples can use variables of earlier ones. */
async function runFinite(
  samples: readonly Sample[],
  shell: Shell,
): Promise<Omit<Output, "followed">[]> {
  const parts = samples.map(({ script }) => {
    const lines = script.split("\n").filter((line) => endlessOf(line) === undefined);
    return `${lines.join("\n")}\nprintf '\\n#end %s\\n' $?`;
  });
  const script = shell.adapt(parts.join("\n")).replaceAll("curl ", "curl -w '\\n' ");
  const child = Bun.spawn(["bash", "-c", script], {
    cwd: shell.directory,
    env: shell.env,
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  const [printed, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  if (complaints !== "") throw new Error(`The samples complain: ${complaints}`);
  return [...printed.matchAll(/([\s\S]*?)\n#end (\d+)\n/g)].map(([, text = "", status]) => ({
    status: Number(status),
    printed: text,
  }));
}

/** Runs a documented command that never ends by itself until its first output, and then stops it as Ctrl-C does. */
async function follow(
  line: string,
  variables: readonly string[],
  { directory, env, adapt }: Shell,
  node: RunningNode,
): Promise<string> {
  const { command, cause, shows } = endlessOf(line) ?? {};
  if (command === undefined || shows === undefined) throw new Error(`${line} ends by itself`);
  // If the documented command starts a node, that node gets its own data directory.
  const child = Bun.spawn(["bash", "-c", adapt([...variables, line].join("\n"))], {
    cwd: mkdtempSync(join(directory, "endless-")),
    env,
    detached: true,
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  let printed = "";
  const read = async (stream: ReadableStream<Uint8Array>) => {
    const decoder = new TextDecoder();
    for await (const piece of stream) printed += decoder.decode(piece, { stream: true });
  };
  const all = Promise.all([read(child.stdout), read(child.stderr)]);
  try {
    const [, name = ""] = command.exec(line) ?? [];
    await waitUntil(
      `${line} prints ${shows}`,
      async () => {
        if (child.exitCode !== null) throw new Error(`${line} has ended: ${printed}`);
        if (cause !== undefined && !printed.includes(shows)) {
          const [method, path] = cause(name);
          const headers = { authorization: "Bearer dev" };
          await fetch(node.url + path, { method, headers, body: "news" });
        }
        return printed.includes(shows);
      },
      FIRST_OUTPUT_MS_MAX,
    );
    process.kill(-child.pid, "SIGINT");
    await within(STOP_MS_MAX, `${line} ends after SIGINT`, Promise.all([child.exited, all]));
    return printed;
  } catch (error) {
    throw new Error(`${line} does not work. It has printed: ${printed}`, { cause: error });
  } finally {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
  }
}
