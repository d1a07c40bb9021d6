// Clients that the usual generators make from the OpenAPI document compile unchanged, and work. Each program in
// `support/generated` creates a topic, produces, consumes, commits, changes a key with CAS, and reads an error.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { hasJava, jarsOf } from "../../support/java.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

setDefaultTimeout(900_000);
const GENERATE =
  'java -cp "$GENERATOR" org.openapitools.codegen.OpenAPIGenerator generate -i ../openapi.json --global-property apiTests=false,modelTests=false -g';

/** The shell commands that make each client, and the one that runs its program. */
const CLIENTS = {
  "generator-python": [
    `${GENERATE} python && python3 -m venv venv && venv/bin/pip install -r requirements.txt`,
    "PYTHONPATH=. venv/bin/python $PROGRAMS/generator.py",
  ],
  "generator-java": [
    `${GENERATE} java && javac -cp "$LIBRARIES" -d classes $(find src/main/java -name '*.java') $PROGRAMS/Generated.java`,
    'java -cp "classes:$LIBRARIES" Generated',
  ],
  "generator-go": [
    `${GENERATE} go && mkdir main && cp $PROGRAMS/generator.go main && go mod tidy`,
    "go run ./main",
  ],
  "openapi-python-client": [
    `python3 -m venv venv && . venv/bin/activate && pip install openapi-python-client==0.29.1 python-dateutil
     openapi-python-client generate --path ../openapi.json --meta none > warnings 2>&1
     test -z "$(grep -A2 ^WARNING warnings | grep -Ev '^(WARNING parsing P|Unsupported content type|--|$)')"`,
    "PYTHONPATH=. venv/bin/python $PROGRAMS/python_client.py",
  ],
  "oapi-codegen": [
    `go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -generate types,client -package main ../openapi.json > client.go
     cp $PROGRAMS/codegen.go . && go mod init client && go get github.com/oapi-codegen/runtime@v1.9.1 && go mod tidy`,
    "go run .",
  ],
};

const directory = mkdtempSync(join(tmpdir(), "ayder-generated-"));
const node = await startNode({ dataDir: join(directory, "data") });
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});
await Bun.write(join(directory, "openapi.json"), await call(node.url, "/openapi.json"));

test.if(hasJava() && hasTools("go", "python3")).each(Object.keys(CLIENTS))("%s", async (name) => {
  const [make, program] = CLIENTS[name];
  const env = {
    ...process.env,
    PROGRAMS: join(import.meta.dir, "../../support/generated"),
    GENERATOR: await jarsOf("openapi"),
    LIBRARIES: await jarsOf("generated"),
  };
  const run = async (script) => {
    const ran = await Bun.$`sh -ec ${script}`.cwd(join(directory, name)).env(env).nothrow().quiet();
    expect(ran.exitCode, `${ran.stderr}`.slice(-3000)).toBe(0);
    return ran.text();
  };
  mkdirSync(join(directory, name));

  await run(make);
  const [, timeMs, cas, code, value] = /^(\d+) (\d+) (\S+) (.*)/.exec(
    await run(`${program} ${node.url} ${name}`),
  );

  expect(Date.now() - timeMs).toBeWithin(0, 900_000);
  expect([cas, code, JSON.parse(value)]).toEqual(["2", "cas_mismatch", { price: 5 }]);
  const { groups } = await (await call(node.url, `/broker/groups/${name}`)).json();
  expect(groups).toMatchObject([{ group: "g", committed_offset: 0 }]);
});
