// Runs the completion scripts in real shells. Shells that are not installed are skipped.

import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { completionOf } from "../../../../src/tools/cli/completion.ts";
import { flagsOf } from "../../../../src/tools/cli/lookup.ts";
import { BENCH_MODES, COMMAND_LIST, SHELLS } from "../../../../src/tools/cli/table.ts";
import { hasTools } from "../../../support/available.ts";

const NAMES = COMMAND_LIST.map(([name]) => name);

/** Runs a script in a shell. The script's `$1` is the path of Ayder's shell completion script. */
function run(shell: (typeof SHELLS)[number], script: string, ...words: string[]): string[] {
  const directory = mkdtempSync(join(tmpdir(), "ayder-completion-"));
  try {
    const path = join(directory, "completion");
    writeFileSync(path, completionOf(shell));
    writeFileSync(join(directory, "some.backup"), "");
    const { stdout, stderr, exitCode } = Bun.spawnSync(
      [shell, "-c", script, shell, path, ...words],
      {
        cwd: directory,
        // Use a temporary HOME, so that the shell ignores the user's settings.
        env: { PATH: process.env["PATH"] ?? "", HOME: directory },
      },
    );
    expect(stderr.toString()).toBe("");
    expect(exitCode).toBe(0);
    return stdout
      .toString()
      .split("\n")
      .filter((line) => line !== "");
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The completions of bash for a command line. The last word is incomplete. */
const bash = (...words: string[]): string[] =>
  run(
    "bash",
    `source "$1"; shift; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _ayder; printf "%s\\n" "\${COMPREPLY[@]}"`,
    ...words,
  );

describe.if(hasTools("bash"))("bash", () => {
  test("completes the names of commands", () => {
    expect(bash("ayder", "")).toEqual(NAMES);
    expect(bash("ayder", "ben")).toEqual(["bench"]);
  });

  test.each(NAMES)(
    "completes the options of %s, and those of the node if there is no command",
    (name) => {
      expect(bash("ayder", name, "--")).toEqual([...flagsOf(name)]);
      expect(bash("ayder", "--")).toEqual([...flagsOf("serve")]);
    },
  );

  test("completes the values of an option, also after an equals sign", () => {
    expect(bash("ayder", "bench", "--mode", "")).toEqual([...BENCH_MODES]);
    expect(bash("ayder", "bench", "--mode", "=", "b")).toEqual(["batch"]);
    expect(bash("ayder", "bench", "--mode", "=")).toEqual([...BENCH_MODES]);
    expect(bash("ayder", "bench", "--token", "")).toEqual([]);
  });

  test("completes arguments by their position, regardless of options before them", () => {
    expect(bash("ayder", "completion", "")).toEqual([...SHELLS]);
    expect(bash("ayder", "topic", "l")).toEqual(["list"]);
    expect(bash("ayder", "help", "ins")).toEqual(["inspect"]);
    expect(bash("ayder", "backup", "--token", "x", "http://h", "some")).toEqual(["some.backup"]);
    expect(bash("ayder", "backup", "--token", "=", "x", "http://h", "some")).toEqual([
      "some.backup",
    ]);
    expect(bash("ayder", "restore", "some")).toEqual(["some.backup"]);
    expect(bash("ayder", "restore", "some.backup", "some")).toEqual([]);
  });
});

describe.if(hasTools("zsh"))("zsh", () => {
  test("loads the script and registers its function", () => {
    expect(
      run(
        "zsh",
        'autoload -Uz compinit; compinit -D -u; source "$1"; print -l $+functions[_ayder] $_comps[ayder]',
      ),
    ).toEqual(["1", "_ayder"]);
  });
});

describe.if(hasTools("fish"))("fish", () => {
  const fish = (line: string): string[] =>
    run("fish", `source $argv[2]; complete -C "${line}"`).map(
      (found) => found.split("\t")[0] ?? "",
    );

  test("completes commands, options and values", () => {
    expect(fish("ayder ").sort()).toEqual([...NAMES].sort());
    expect(fish("ayder backup --").sort()).toEqual([...flagsOf("backup")].sort());
    expect(fish("ayder bench --mode ").sort()).toEqual([...BENCH_MODES].sort());
    expect(fish("ayder completion ").sort()).toEqual([...SHELLS].sort());
  });
});
