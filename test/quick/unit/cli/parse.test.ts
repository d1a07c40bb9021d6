// The table of commands defines the parsing of command lines, the error messages, the help texts and the reference
// page.

import { describe, expect, test } from "bun:test";
import { helpOf, overview, usageOf } from "../../../../src/tools/cli/help.ts";
import { allOptionsOf } from "../../../../src/tools/cli/lookup.ts";
import { parseArguments, parseCommand, partArguments } from "../../../../src/tools/cli/parse.ts";
import { COMMAND_LIST, type COMMANDS } from "../../../../src/tools/cli/table.ts";
import { styleOf, tableOf } from "../../../../src/tools/cli/terminal.ts";
import { problemLines } from "../../../../src/tools/program/mod.ts";

const PLAIN = styleOf(false, {});

const wrongWith = (...[name, ...argv]: [keyof typeof COMMANDS, ...string[]]): string => {
  const given = parseArguments(name, argv);
  return given.ok ? "" : given.error;
};

describe("parseCommand()", () => {
  test.each([
    ["", "serve", ""],
    ["--port 0", "serve", "--port 0"],
    ["serve --port 0", "serve", "--port 0"],
    ["--version", "version", ""],
    ["topic list", "topics", "list"],
    ["queues list", "queue", "list"],
    ["version --verbose", "version", "--verbose"],
  ])("reads %p as %s", (line, name, rest) => {
    const command = parseCommand(line.split(" ").filter((word) => word !== ""));

    expect(command).toEqual({
      ok: true,
      value: {
        name: name as "serve",
        argv: rest.split(" ").filter((word) => word !== ""),
        isHelp: false,
      },
    });
  });

  test("suggests the most similar command", () => {
    expect(parseCommand(["insepct", "x"])).toEqual({
      ok: false,
      error: "Unknown command insepct: did you mean inspect? Try: ayder help",
    });
  });

  test("suggests no command that is too different, or that starts or kills nodes", () => {
    for (const name of ["1109", "subscribe", "proove", "server", "sandbix"])
      expect(parseCommand([name])).toEqual({
        ok: false,
        error: `Unknown command ${name}. Try: ayder help`,
      });
  });

  test("recognizes requests for help, in general or for a command", () => {
    for (const argv of [["--help"], ["-h"]])
      expect(parseCommand(argv)).toMatchObject({ value: { name: "help", isHelp: true } });
    expect(parseCommand(["backup", "--help"])).toMatchObject({
      value: { name: "backup", isHelp: true },
    });
    expect(parseCommand(["--port", "1", "-h"])).toMatchObject({
      value: { name: "serve", isHelp: true },
    });
  });
});

describe("parseArguments()", () => {
  test("returns options with their types, arguments, and the defaults of missing options", () => {
    const given = parseArguments("bench", ["--seconds=3", "http://h", "--json", "--token", "t"]);

    expect(given).toEqual({
      ok: true,
      value: {
        values: {
          mode: "produce",
          connections: 64,
          seconds: 3,
          warmup: 1,
          rate: undefined,
          bytes: 64,
          batch: 100,
          token: "t",
          ca: undefined,
          json: true,
        },
        words: ["http://h"],
        named: new Set(["seconds", "token", "json"]),
        notes: [],
      },
    });
  });

  test("reads defaults from the environment, and completes an address without a scheme", () => {
    const given = parseArguments("backup", ["localhost:1109", "f"], { AYDER_TOKEN: "t" });
    expect(given).toMatchObject({ value: { values: { token: "t" } } });
    expect(parseArguments("bench", ["localhost:1109"])).toMatchObject({
      value: { words: ["http://localhost:1109"], values: { token: "dev" } },
    });
  });

  test("suggests the most similar option", () => {
    expect(wrongWith("backup", "u", "f", "--tokne", "x")).toContain(
      "Unknown option --tokne: the nearest is --token",
    );
    expect(wrongWith("backup", "u", "f", "-t")).toContain("Unknown option -t");
  });

  test.each([
    ["bench http://h --seconds 0", "--seconds 0: must be a whole number from 1 to 86400"],
    ["bench http://h --seconds 1e3", "--seconds 1e3: must be"],
    ["bench http://h --mode x", "--mode x: must be produce, batch, consume or tail"],
    ["bench http://h --json=2", "--json takes no value"],
    ["bench http://h --token", "--token needs a value: TOKEN"],
    ["bench http://h --token --json", "--token needs a value: TOKEN"],
    ["bench", "<url> is missing"],
    ["bench ftp://h", "<url> ftp://h: must be an http or https address"],
    ["bench http://h b", "Unexpected argument b"],
    ["completion tcsh", "<shell> tcsh: must be bash, zsh or fish"],
    ["certs --out x", "--nodes IDS is missing"],
  ])("explains the error in %p", (line, problem) => {
    const [name = "", ...argv] = line.split(" ");

    const message = wrongWith(name as "bench", ...argv);

    expect(message).toContain(problem);
    expect(message).toContain(`Usage: ayder ${name}`);
  });

  test.each([
    ["topics --token a --token b", ["--token is given more than once: only the last one counts"]],
    ["topics --token a --token a", []],
    ["topics --ttl 1d", ["--ttl is ignored: it is only for create and set"]],
    ["topics list t", ["<topic> is ignored: it is only for show, create, set and delete"]],
    ["topics CREATE t --ttl 1d", []],
    ["queue push t q --attempts 3 --retain=no", ["--attempts is ignored: it is only for create"]],
    ["kv get n k v", ["<value> is ignored: it is only for put"]],
    ["export --data d --follow", ["--follow is ignored, because of --data"]],
    ["export http://h --every 1s", ["--every is ignored without --follow"]],
    ["bench http://h --batch 5", ["--batch is ignored: it is only for --mode batch or consume"]],
    ["bench http://h --batch 5 --mode BATCH --rate 9", []],
    ["bench http://h --mode tail --rate 9", [expect.stringContaining("--rate is ignored")]],
    ["backup ./data f --token t", ["--token is ignored: it is only for the address of a node"]],
    ["backup localhost:1109 f --token t --consistency local", []],
    ["verify f --cluster c", ["--cluster is ignored: it is only for a backup in a bucket"]],
    ["verify s3://b --earlier d", ["--earlier is ignored: it is only for a backup in a file"]],
    ["restore s3://b --list --take-over", ["--take-over is ignored, because of --list"]],
    ["restore f d --as t", ["--as is ignored without --topic"]],
    ["consume t --context shop", ["--context is ignored without --decode"]],
  ])("accepts %p with the notes %j", (line, notes) => {
    const [name = "", ...argv] = line.split(" ");

    expect(parseArguments(name as "topics", argv)).toMatchObject({ value: { notes } });
  });

  test("keeps all values of a repeatable option", () => {
    const argv = "t f --null a,b --null=- --text a,b --text c".split(" ");

    expect(parseArguments("import", argv)).toMatchObject({
      value: { values: { null: ["a,b", "-"], text: "a,b,c" }, notes: [] },
    });
  });

  test("reports all errors at once", () => {
    expect(wrongWith("bench", "http://h", "--rate", "x", "--sec=1").split("\n")).toHaveLength(3);
  });

  test("accepts a value that looks like an option after an equals sign", () => {
    expect(parseArguments("backup", ["http://h", "f", "--token=--x"])).toMatchObject({
      value: { values: { token: "--x" } },
    });
  });
});

test.each([
  ["--json --port 1", "--json", "--port 1"],
  ["--port 1 --ca file --data d", "--ca file", "--port 1 --data d"],
  ["--ca=file --port=1", "--ca=file", "--port=1"],
  ["--ca", "--ca", ""],
  ["--nonsense x", "", "--nonsense x"],
])(
  "partArguments() separates the options of a command from the settings of the node: %p",
  (line, own, settings) => {
    const words = (text: string): string[] => text.split(" ").filter((word) => word !== "");

    expect(partArguments("healthcheck", words(line))).toEqual({
      own: words(own),
      settings: words(settings),
    });
  },
);

describe("help", () => {
  test.each(COMMAND_LIST)("of %s has a usage line, every option and an example", (name, spec) => {
    const help = helpOf(name, PLAIN);

    expect(help.replaceAll(/\n +/g, " ")).toContain(usageOf(name));
    const text = help.slice(0, help.indexOf("\nExamples\n"));
    expect(text.split("\n").filter(({ length }) => length > 100)).toEqual([]);
    for (const option of Object.keys(allOptionsOf(name))) expect(help).toContain(`--${option}`);
    expect(spec.examples.length).toBeGreaterThan(0);
    for (const line of spec.examples) expect(help).toContain(line);
  });

  test("the overview has every command in one group", () => {
    const listed = Array.from(overview(PLAIN).matchAll(/^ {2}(\S+)/gm), ([, name]) => name);

    expect(listed.sort()).toEqual(COMMAND_LIST.map(([name]) => name).sort());
  });

  test("options are limited to actions and options that their command has", () => {
    for (const [, { options, arguments: words }] of COMMAND_LIST)
      for (const { actions = [], needs, yieldsTo } of Object.values(options)) {
        for (const action of actions) expect(words[0]?.choices).toContain(action);
        for (const other of [needs, yieldsTo]) if (other) expect(options).toHaveProperty(other);
      }
  });

  test("every command except serve has --json", () => {
    const without = COMMAND_LIST.filter(([, { options }]) => options["json"] === undefined);

    expect(without.map(([name]) => name)).toEqual(["serve"]);
  });
});

test("a wrong setting says what it must be", () => {
  const problem = { variable: "RF_LOG_LEVEL", value: "verbose", range: "debug, info, warn, error" };

  expect(problemLines([problem])).toBe("RF_LOG_LEVEL=verbose: must be debug, info, warn or error");
});

describe("terminal", () => {
  test("colours are used only in terminals, and not if NO_COLOR is set", () => {
    expect(styleOf(true, {}).bold("x")).toBe("\x1b[1mx\x1b[0m");
    expect(styleOf(true, { NO_COLOR: "" }).bold("x")).toBe("\x1b[1mx\x1b[0m");
    for (const [isTerminal, env] of [
      [false, {}],
      [true, { NO_COLOR: "1" }],
      [true, { TERM: "dumb" }],
    ] as const)
      expect(styleOf(isTerminal, env).bold("x")).toBe("x");
  });

  test("columns of tables are as wide as their widest cells, and numbers are aligned to the right", () => {
    expect(
      tableOf(
        ["name", "n", "why"],
        [
          ["a", 1, "x"],
          ["longer", 100, "yy"],
        ],
        PLAIN,
      ),
    ).toEqual(["name      n  why", "a         1  x", "longer  100  yy"]);
  });
});
