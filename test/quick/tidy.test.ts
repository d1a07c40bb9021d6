// Checks the project's structure: imports between modules, purity, file comments, docstrings, paths in documents, file names.

import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { anchor } from "../../src/server/manual/anchor.ts";

/** The code that must not read a clock, use random numbers, do I/O or wait. */
const PURE = /^(engine|query\/operators)\//;
/** The folders that wait for the disk and for the bucket, and are therefore exempt (ARCHITECTURE.md). */
const MAY_WAIT = /^engine\/(log\/read|bucket)\//;
const IMPURE =
  /\bDate\.now\(|\bMath\.random\(|\bperformance\.|\bsetTimeout\b|\bsetInterval\b|\basync\b|\bawait\b|\bBun\.|\bprocess\.|"node:|"bun[":]/;

/** The broker may wait, but only with a term: what it knew before a wait is void once the leader has changed. */
const WITHIN_TERM = /\basync\b|#await\b|\bawait term\.(?:after|settled)\(/g;
/** Functions that only read records wait for the disk directly, because its bytes are valid only until the next wait. */
const PLAIN_READ = /\bawait batch\b/g;

/** Modules whose thresholds the simulators randomise. Each threshold must be a field of the module's `tuning.ts`. */
const TUNED_MODULES = ["raft", "topics", "kv", "log", "replica", "broker"];
const THRESHOLD =
  /^(?:export )?const ([A-Z][A-Z0-9_]*_(?:MAX|MIN|MS|BYTES|SHARE|KEPT|INTERVAL|PER_[A-Z]+)) = /gm;
/** Matches constants for fixed sizes in a file, message or memory layout. These are not tunable thresholds. */
const LAYOUT =
  /(?:CONTROL|HEAD|HEADER|FRAME|FIXED|SLOT|DIRECTORY|POINT|BLOCK|PADDING|RESERVED|OVERHEAD|OUTCOME|REMEMBERED|COMMITTED)_BYTES$/;
/** Constants allowed outside `tuning.ts`: limits of file and message formats, and I/O sizes. None triggers any work. */
const FORMAT_LIMITS = [
  "engine/broker/kv/counters.ts: COUNTER_BYTES_MAX",
  "engine/broker/kv/key-budget.ts: EMPTY_NAMESPACE_BYTES",
  "engine/broker/kv/namespaces.ts: FLOOR_BYTES",
  "engine/broker/kv/namespaces.ts: ID_MAX",
  "engine/broker/rocket/page.ts: MARK_BYTES",
  "engine/broker/topic-changes.ts: TOPIC_ID_MAX",
  "engine/log/backup/format.ts: BACKUP_PIECE_BYTES",
  "engine/log/backup/format.ts: END_MARK_BYTES",
  "engine/log/backup/format.ts: HEAD_GAPS_MAX",
  "engine/log/backup/format.ts: HEAD_TEXT_BYTES_MAX",
  "engine/log/compaction/key-map.ts: PAGES_MAX",
  "engine/log/compaction/key-map.ts: PAGE_SLOTS_MIN",
  "engine/log/format/archive.ts: SCAN_BYTES",
  "engine/log/format/chunks.ts: ENTRY_CHUNKS_MIN",
  "engine/log/format/index-file.ts: INDEX_PAGE_BYTES",
  "engine/log/format/segment-scan.ts: PIECE_BYTES",
  "engine/log/format/segment.ts: ENTRY_BYTES_MAX",
  "engine/log/format/small-files.ts: SPARE_BYTES",
  "engine/log/format/small-files.ts: STATE_BYTES",
  "engine/log/live-segment.ts: ENTRY_POINT_SPACING_BYTES",
  "engine/log/read/walk.ts: SECTOR_BYTES",
  "engine/log/reclaim/archive-jobs.ts: WALK_BYTES",
  "engine/log/run-job.ts: ZERO_PIECE_BYTES",
  "engine/log/state/state-file.ts: SYNC_BYTES",
  "engine/raft/message-codec.ts: ID_BYTES_MAX",
  "engine/raft/messages.ts: RUNS_MAX",
  "engine/replica/peer-repair/file-transfer.ts: PIECE_BYTES",
  "engine/replica/replica.ts: READS_PER_MS",
  "engine/topics/names.ts: GROUP_NAME_BYTES_MAX",
  "engine/topics/settings.ts: EXPIRY_MS_MAX",
  "engine/topics/settings.ts: VALUE_CHARS_MAX",
  "engine/topics/state.ts: YOUNG_KEY_MS",
];

const IMPORT = /\b(?:from|import)\s*\(?\s*"(\.[^"]+)"/g;
const REPLY_TYPES =
  /^import type (?:\{[^}]*\}|\* as Wire) from "[./]+\/(?:server\/)?http\/schemas\/reply-types\.ts";$/gm;
/** The modules that read replies. They take their types from the schemas, and no code. */
const REPLY_READERS = ["client", "cli", "console"];

async function filesOf(pattern: string, root = "."): Promise<string[]> {
  const files = await Array.fromAsync(new Bun.Glob(pattern).scan({ cwd: root, dot: false }));
  if (files.length === 0) throw new Error(`${pattern} matches no file, so nothing is checked`);
  return files.sort();
}
/** The project's files. They are listed without git, which a source archive does not come with. */
const tracked = [
  ...(await filesOf("*")),
  ...(await filesOf("{src,test,bench,docs,packaging}/**")),
  ...(await filesOf("*", ".ci")).map((name) => `.ci/${name}`),
].filter((path) => !path.startsWith("test/artefacts/") && path !== "package-lock.json");
const textOf = (path: string): Promise<string> => Bun.file(path).text();
/** Strips comments from source code, so that comments may mention forbidden constructs. */
const codeOf = (text: string): string =>
  text.replace(/\/\*[\s\S]*?\*\//g, "").replace(/(^|\s)\/\/.*$/gm, "$1");

/** Matches a row of the table of modules in ARCHITECTURE.md: a module, and what it may import. */
const MODULE_ROW = /^\| `(?:\w+\/)?(\w+)\/` \|.*\| (.+) \|$/gm;

/** The folders of `src/`, from the lowest layer to the highest. */
const LAYERS = ["base", "engine", "adapters", "query", "client", "server", "tools", "wiring"];

/** Where a path below `src/` lies. `client/` and `wiring/` are each a layer and its only module. */
function placeOf(path: string) {
  const [layer = "", ...rest] = path.split("/");
  const isModule = layer === "client" || layer === "wiring";
  const name = isModule ? layer : (rest.shift() ?? "");
  const folder = isModule ? layer : `${layer}/${name}`;
  return { layer: LAYERS.indexOf(layer), name, folder, file: rest.join("/") };
}

describe("services", () => {
  test("each module imports exactly the modules of its row in ARCHITECTURE.md, through their mod.ts, and none of a higher layer", async () => {
    const allowed = [...(await textOf("ARCHITECTURE.md")).matchAll(MODULE_ROW)].flatMap(
      ([, module = "", list = ""]) =>
        [...list.matchAll(/\w+(?=[\w ]*`)/g)].map(([target]) => `${module} -> ${target}`),
    );
    const used = new Set<string>();
    const wrong: string[] = [];
    for (const file of await filesOf("*/**/*.{ts,tsx}", "src")) {
      const module = placeOf(file);
      const text = await textOf(join("src", file));
      const imports = REPLY_READERS.includes(module.name) ? text.replace(REPLY_TYPES, "") : text;
      for (const [, path = ""] of imports.matchAll(IMPORT)) {
        const target = placeOf(normalize(join(dirname(file), path)));
        if (target.folder === module.folder || /\.(json|md)$/.test(path)) continue;
        used.add(`${module.name} -> ${target.name}`);
        const isOpen =
          ["mod.ts", "board/mod.ts"].includes(target.file) ||
          ["lib", "model"].includes(target.name);
        if (!isOpen || target.layer > module.layer) wrong.push(`${file} -> ${path}`);
      }
    }
    expect(wrong).toEqual([]);
    expect([...used].sort()).toEqual(allowed.sort());
  });

  test("serving knows no protocol: it imports nothing of http, and names neither Request nor Response", async () => {
    const wrong: string[] = [];
    for (const file of await filesOf("src/server/serving/**/*.ts"))
      if (
        /\/http\/|\b(?:Request|Response|Headers)\b/.test(
          codeOf(await textOf(file)).replace(/`[^`]*`|"[^"./]*"/g, ""),
        )
      )
        wrong.push(file);
    expect(wrong).toEqual([]);
  });

  test("a listener reads a topic's records only through its handle", async () => {
    const direct =
      /\bbroker\)?\s*\.(?:findTime|onRecords|records\s*\.(?:read|readSet|range|isCold|localStart))\b/g;
    const found: string[] = [];
    for (const file of await filesOf("{serving,http,kafka}/**/*.ts", "src/server")) {
      if (file === "serving/pinned-topic.ts") continue;
      for (const [call] of codeOf(await textOf(join("src/server", file))).matchAll(direct))
        found.push(`${file}: ${call}`);
    }
    // A produce asks in the turn in which it has found its topic, and saves the handle's allocation.
    // So does a fetch, for which the handle would check its topic again with each of thousands of partitions.
    expect([...new Set(found)].sort()).toEqual([
      "kafka/locate.ts: broker.records.range",
      "kafka/produce.ts: broker.records.range",
    ]);
  });

  test("every module lies in a layer, and has a mod.ts and a row in ARCHITECTURE.md", async () => {
    const architecture = await textOf("ARCHITECTURE.md");
    const places = (await filesOf("*/**/*.ts", "src")).map(placeOf);
    expect(places.filter(({ layer }) => layer < 0)).toEqual([]);
    for (const folder of new Set(places.map((place) => place.folder))) {
      if (folder !== "base/lib" && folder !== "base/model")
        expect(await Bun.file(`src/${folder}/mod.ts`).exists()).toBe(true);
      expect(architecture).toContain(`| \`${folder}/\``);
    }
  });

  test("the deterministic modules use no clock, random numbers, I/O or timers", async () => {
    const wrong: string[] = [];
    for (const file of await filesOf("**/*.ts", "src")) {
      if (!PURE.test(file) || MAY_WAIT.test(file)) continue;
      const code = codeOf(await textOf(join("src", file)));
      const found = IMPURE.exec(
        placeOf(file).name === "broker"
          ? code.replace(WITHIN_TERM, "").replace(PLAIN_READ, "")
          : code,
      );
      if (found !== null) wrong.push(`${file}: ${found[0]}`);
    }
    expect(wrong).toEqual([]);
  });

  test("every threshold is a field of its module's tuning.ts, where the simulators can make it small", async () => {
    const found: string[] = [];
    for (const module of TUNED_MODULES)
      for (const file of await filesOf(`engine/${module}/**/*.ts`, "src"))
        for (const [, name = ""] of (await textOf(join("src", file))).matchAll(THRESHOLD))
          if (!LAYOUT.test(name)) found.push(`${file}: ${name}`);
    expect(found.sort()).toEqual(FORMAT_LIMITS.toSorted());
  });

  test("only io/ffi-*, the look-up of socket owners and the binding of DuckDB import bun:ffi, and only config and the program's surroundings read the environment", async () => {
    const wrong: string[] = [];
    for (const file of await filesOf("**/*.ts", "src")) {
      const code = codeOf(await textOf(join("src", file)));
      if (
        code.includes('"bun:ffi"') &&
        !/^adapters\/io\/ffi-|^base\/lib\/runtime\/socket-owners|^query\/runner\/child\/sql\/(?:duckdb|vectors)/.test(
          file,
        )
      )
        wrong.push(`${file}: bun:ffi`);
      if (
        /process\.env|Bun\.env/.test(code) &&
        !file.startsWith("base/config/") &&
        file !== "wiring/surroundings.ts" &&
        // `ayder-worker` tells a module its role, and looks for npm.
        !file.startsWith("client/command/") &&
        // It runs in the user's process, and passes PATH on.
        file !== "client/testing/kept-node.ts"
      ) {
        wrong.push(`${file}: environment`);
      }
    }
    expect(wrong).toEqual([]);
  });
});

describe("files", () => {
  test("every source file opens with a comment", async () => {
    const wrong: string[] = [];
    for (const file of tracked.filter((path) =>
      /^(src|test|bench)\/.*\.ts$|^build\.ts$/.test(path),
    )) {
      if (!(await Bun.file(file).exists())) continue;
      if (!(await textOf(file)).startsWith("// ") && !file.endsWith(".d.ts")) wrong.push(file);
    }
    expect(wrong).toEqual([]);
  });

  test("every export of a source file has a docstring", async () => {
    const wrong: string[] = [];
    for (const file of await filesOf("**/*.ts", "src")) {
      const lines = (await textOf(join("src", file))).split("\n");
      for (const [i, line] of lines.entries()) {
        const name =
          /^export (?:abstract )?(?:async )?(?:function\*?|class|const|interface|type) (\w+)/.exec(
            line,
          )?.[1];
        if (name === undefined) continue;
        const before = lines[i - 1] ?? "";
        // Constants that belong together share the docstring above the first of them.
        const isGrouped = /^export const/.test(line) && /^export const/.test(before);
        if (!before.endsWith("*/") && !isGrouped) wrong.push(`${file}: ${name}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  test("only produce, keys and leases open an entry by hand", async () => {
    const found: string[] = [];
    for (const file of tracked.filter((path) => /^src\/.*\.ts$/.test(path)))
      if (/\bbatcher\s*\.(open|close)\b/.test(await textOf(file))) found.push(file);
    // All other code calls `writes.add` or `writes.together`, which cost a closure per request.
    expect(found.sort()).toEqual([
      "src/engine/broker/kafka/produce-encoded.ts",
      "src/engine/broker/kv/key-values.ts",
      "src/engine/broker/produce-batch.ts",
      "src/engine/broker/produce.ts",
      "src/engine/broker/queues/lease-entry.ts",
      "src/engine/replica/entries/writes.ts",
    ]);
  });

  test("no file name ends in a number or is as vague as utils", () => {
    const bad = tracked.filter(
      (path) =>
        /^(src|test|bench)\//.test(path) &&
        (/\d\.(test\.)?ts$/.test(path) && !/(http[12]|crc32|lz4)/.test(path)
          ? true
          : /(^|\/)(utils?|helpers?|common|misc|manager|types)(\.|\/)/.test(path)),
    );
    expect(bad).toEqual([]);
  });

  test("no file has a marker of unfinished work", async () => {
    // The forbidden words are split, so that the test does not match its own source.
    const marks = new RegExp(`\\b(${["TO" + "DO", "FIX" + "ME", "XX" + "X"].join("|")})\\b`);
    const wrong: string[] = [];
    for (const file of tracked.filter((path) => /\.(ts|md|sh|json)$|^Dockerfile/.test(path))) {
      if (!(await Bun.file(file).exists())) continue;
      if (marks.test(await textOf(file))) wrong.push(file);
    }
    expect(wrong).toEqual([]);
  });
});

describe("documents", () => {
  const documents = tracked.filter((path) => path.endsWith(".md"));

  test("every path of the project that a document names exists", async () => {
    const wrong: string[] = [];
    for (const document of documents) {
      for (const [, path = ""] of (await textOf(document)).matchAll(
        /`((?:src|test|bench|docs|\.ci)\/[\w./-]*\w)`/g,
      )) {
        const isThere = tracked.some((file) => file === path || file.startsWith(`${path}/`));
        if (!isThere) wrong.push(`${document}: ${path}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  test("every file that ARCHITECTURE.md or a design note names by the end of its path exists", async () => {
    const wrong: string[] = [];
    for (const document of documents.filter((path) => /(ARCHITECTURE|DESIGN)\.md$/.test(path))) {
      const text = await textOf(document);
      const names = [...text.matchAll(/`(?:\.\.\/)*([\w./-]+\.tsx?)`/g)].map(([, name]) => name);
      // Its diagrams of paths through the code leave out the ending.
      if (document === "ARCHITECTURE.md")
        for (const [diagram] of text.matchAll(/^```\n[^`]*/gm))
          if (diagram.includes("│"))
            for (const [name] of diagram.matchAll(/[a-z-]+(?:\/[a-z-]+)+/g))
              names.push(`${name}.ts`);
      for (const name of names)
        if (!tracked.some((file) => `/${file}`.endsWith(`/${name}`)))
          wrong.push(`${document}: ${name}`);
    }
    expect(wrong).toEqual([]);
  });

  test("every link of a document is relative, and its file and anchor exist", async () => {
    const htmlOf = async (path: string): Promise<string> => Bun.markdown.html(await textOf(path));
    const anchorsOf = async (path: string): Promise<string[]> =>
      [...(await htmlOf(path)).matchAll(/<h\d>(.*?)<\/h\d>|<a id="(.*?)"/g)].map(
        ([, heading = "", id]) => id ?? anchor(heading.replace(/&\w+;/g, "")),
      );
    const wrong: string[] = [];
    for (const document of documents) {
      const links = (await htmlOf(document)).matchAll(/<(?:a href|img src)="(?!\w+:)(.*?)"/g);
      for (const [, link = ""] of links) {
        const [target = "", fragment] = link.split("#");
        const path = target === "" ? document : join(dirname(document), target).replace(/\/$/, "");
        const isThere = !link.startsWith("/") && existsSync(path);
        if (!isThere || (fragment !== undefined && !(await anchorsOf(path)).includes(fragment)))
          wrong.push(`${document}: ${link}`);
      }
    }
    expect(wrong).toEqual([]);
  });
});
