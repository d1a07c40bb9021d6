// The rules of the project's structure that need a syntax tree, and so cost too much for `tidy.test.ts`.

import { beforeAll, expect, test } from "bun:test";
import ts from "typescript5";

const long: string[] = [];
/** The public members of each class, interface and object type. */
const types = new Map<string, Set<string>>();

function visit(source: ts.SourceFile, node: ts.Node): void {
  const { fileName: file } = source;
  if (file.startsWith("src/") && ts.isFunctionLike(node)) {
    const lines = node.getText(source).split("\n");
    const linesMax = ts.isConstructorDeclaration(node) ? 60 : 100;
    if (lines.length > linesMax) long.push(`${file}: ${lines[0]}`);
  }
  if (ts.isClassLike(node) || ts.isInterfaceDeclaration(node) || ts.isTypeLiteralNode(node)) {
    const names = node.members.map(({ name }) => name?.getText(source) ?? "#");
    const name = ts.getNameOfDeclaration(node)?.getText(source) ?? node.pos;
    types.set(`${file}: ${name}`, new Set(names.filter((each) => !each.startsWith("#"))));
  }
  node.forEachChild((child) => visit(source, child));
}

beforeAll(async () => {
  for await (const file of new Bun.Glob("{src,test,bench}/**/*.ts").scan()) {
    if (file.startsWith("test/artefacts/")) continue;
    const source = ts.createSourceFile(file, await Bun.file(file).text(), ts.ScriptTarget.Latest);
    visit(source, source);
  }
}, 300_000);

// The linter's limits ignore comments and parameters.
test("no function has more than 100 lines, and no constructor more than 60", () => {
  expect(long).toEqual([]);
});

test.each(["src/engine/broker/broker.ts: Broker", "src/engine/broker/probe.ts: NodeProbe"])(
  "no other class or type repeats the members of %s",
  (original) => {
    const members = types.get(original)!;
    const copies = [...types].filter(
      ([, names]) => names.intersection(members).size > members.size / 2,
    );
    expect(copies.map(([name]) => name)).toEqual([original]);
  },
);
