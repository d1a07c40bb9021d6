// Counts which source files a node's main thread enters. Load it with `bun --preload` in front of `src/main.ts`. Each SIGUSR2
// logs the counts since the previous signal, as the event `calls_1`, `calls_2` and so on. Getters are not counted.
// The first signal also stops all interval timers, so that the counts do not depend on the speed of the machine.

import { join } from "node:path";
import ts from "typescript5";

/** The function calls that the call tracer has counted between two SIGUSR2 signals. */
export interface CallCounts {
  /** Number of calls of the functions of each source file, by the file's path below `src/`. */
  readonly calls: Record<string, number>;
  /** Per source file: number of calls into the file from another file while one of its own functions was still running. */
  readonly reentries: Record<string, number>;
}

const SOURCES = join(import.meta.dir, "../../../src/");
const stack: string[] = [];
let counts: CallCounts = { calls: {}, reentries: {} };
let signals = 0;

function enter(file: string, isGetter: boolean): void {
  if (!isGetter) {
    const { calls, reentries } = counts;
    calls[file] = (calls[file] ?? 0) + 1;
    if (stack.at(-1) !== file && stack.includes(file)) reentries[file] = (reentries[file] ?? 0) + 1;
  }
  stack.push(file);
}

/** Instruments the text of a source file: every function then calls `traceEnter` when it starts and `traceLeave` when it returns. */
function instrument(file: string, text: string): string {
  let result = "";
  let copied = 0;
  const insert = (at: number, code: string): void => {
    result += text.slice(copied, at) + code;
    copied = at;
  };
  const visit = (node: ts.Node): void => {
    const isFunction = ts.isFunctionLike(node) && !ts.isConstructorDeclaration(node);
    const { body, asteriskToken } = node as ts.FunctionLikeDeclaration;
    if (!isFunction || body === undefined) return void node.forEachChild(visit);
    const entered = `traceEnter("${file}", ${ts.isGetAccessor(node)});`;
    // An async function or a generator leaves the call stack whenever it pauses, so it is not kept on the traced stack.
    const pauses = asteriskToken || ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Async;
    const before = pauses ? `${entered} traceLeave();` : `${entered} try {`;
    const after = pauses ? "" : "} finally { traceLeave(); }";
    const isBlock = ts.isBlock(body);
    insert(body.getStart(), `{ ${before} ${isBlock ? "" : "return ("}`);
    visit(body);
    insert(body.end, `${isBlock ? "" : ");"} ${after} }`);
  };
  visit(ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true));
  return result + text.slice(copied);
}

if (Bun.isMainThread) {
  const startInterval = setInterval;
  Object.assign(globalThis, {
    traceEnter: enter,
    traceLeave: () => stack.pop(),
    setInterval: (run: () => void, ms: number) =>
      startInterval(() => {
        if (signals === 0) run();
      }, ms),
  });
  process.on("SIGUSR2", () => {
    signals += 1;
    process.stderr.write(`${JSON.stringify({ event: `calls_${signals}`, ...counts })}\n`);
    counts = { calls: {}, reentries: {} };
  });
  Bun.plugin({
    name: "call-trace",
    setup: (build) =>
      void build.onLoad(
        { filter: new RegExp(`^${RegExp.escape(SOURCES)}(?!.*/page/).*\\.ts$`) },
        async ({ path }) => ({
          contents: instrument(path.slice(SOURCES.length), await Bun.file(path).text()),
          loader: "ts",
        }),
      ),
  });
}
