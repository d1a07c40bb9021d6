// Packs the client library and uses the package: on Node and with the compiler. Runs the programs of its page.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { $ } from "bun";
import { Webhook } from "standardwebhooks";
import Stripe from "stripe";
import { buildClient } from "../../../packaging/client.ts";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { blocksOf as codeBlocksOf } from "../../support/process/samples.ts";

setDefaultTimeout(300_000);

const ROOT = join(import.meta.dir, "../../..");
const work = mkdtempSync(join(tmpdir(), "ayder-client-"));
const app = join(work, "app");
afterAll(() => rmSync(work, { recursive: true, force: true }));

async function blocksOf(page: string): Promise<string[]> {
  const text = await Bun.file(join(ROOT, page)).text();
  return [...text.matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code ?? "");
}

async function run(file: string, url: string): Promise<string> {
  const { stdout, stderr, exitCode } = await $`node ${file}`
    .cwd(app)
    .env({ PATH: process.env["PATH"], AYDER_NODES: url })
    .nothrow()
    .quiet();
  expect({ exitCode, errors: `${stderr}` }).toEqual({ exitCode: 0, errors: "" });
  return `${stdout}`;
}

describe.if(hasTools("node", "npm"))("the package of the client", () => {
  beforeAll(async () => {
    await buildClient(join(work, "built"));
    const tarball = (await $`npm pack --silent ./built`.cwd(work).text()).trim();
    await Bun.write(join(app, "package.json"), '{"type":"module"}');
    await $`npm install --offline --no-audit ${join(work, tarball)}`.cwd(app).quiet();
    expect(readdirSync(join(app, "node_modules")).filter((it) => it[0] !== ".")).toEqual([
      "ayder-client",
    ]);
    // What the full package has for `ayder/client`. The test of that package installs all of it.
    cpSync(join(work, "built"), join(app, "node_modules/ayder/dist/client"), { recursive: true });
    cpSync(join(ROOT, "package.json"), join(app, "node_modules/ayder/package.json"));
  });

  test("the example application counts each order once, also when it runs again", async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    cpSync(join(ROOT, "docs/examples/shop.mjs"), join(app, "shop.mjs"));
    const output = "spent/ada 1135\nspent/bo 1145\nspent/cy 1155\n30 receipts\n";

    expect(await run("shop.mjs", node.url)).toBe(output);
    expect(await run("shop.mjs", node.url)).toBe(output);
  });

  test.each([
    ["docs/guides/tasks.md", /^sent\nb1 is complete\n$/],
    ["README.md", /^{ item: 'pen' }\n$/],
    ["docs/integrations/javascript.md", /^u17 { item: 'pen' }\n.*'dark' }\n.*orders: 2/s],
  ])("the program of %s runs on Node", async (page, output) => {
    await using node = await startNode({ dataDir: testDirectory() });
    const program = (await blocksOf(page)).join("").replaceAll("http://localhost:1109", node.url);
    await Bun.write(join(app, "page.js"), program);

    expect(await run("page.js", node.url)).toMatch(output);
  });

  test("the program of the webhooks page invoices each payment once, and sends the invoice to its customer", async () => {
    const page = await Bun.file(join(ROOT, "docs/guides/webhooks.md")).text();
    const blocks = codeBlocksOf(page);
    const block = (kind: string): string => blocks.findLast((it) => it.kind === kind)?.body ?? "";
    const [stripeSecret, secret] = [
      "whsec_of_the_stripe_endpoint",
      `whsec_${btoa("of the customer")}`,
    ];
    const directory = testDirectory();
    await Bun.write(join(directory, "stripe"), stripeSecret);
    await Bun.write(
      join(directory, "ayder.toml"),
      block("toml").replace("/run/secrets", directory),
    );
    const args = ["--config", join(directory, "ayder.toml")];
    await using node = await startNode({ dataDir: join(directory, "data"), args });
    const ayder = new Ayder({ nodes: [node.url] });
    const invoices: unknown[] = [];
    await using customer = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: async (request) => {
        invoices.push(new Webhook(secret).verify(await request.text(), request.headers.toJSON()));
        return new Response();
      },
    });
    await ayder.keys.put("endpoints/cus_1", { url: customer.url.href, secret });
    await Bun.write(
      join(app, "billing.js"),
      block("js").replace("http://localhost:1109", node.url),
    );
    await using _program = Bun.spawn(["node", "billing.js"], {
      cwd: app,
      env: { PATH: process.env["PATH"], ALLOW: "127.0.0.1" },
    });
    await waitUntil("the schedule is set", () =>
      ayder.schedules.get("billing", "nightly").catch(() => undefined),
    );

    for (const [id, amount] of [
      ["evt_1", 500],
      ["evt_1", 500],
      ["evt_2", 250],
    ] as const) {
      const payload = JSON.stringify({
        id,
        type: "payment_intent.succeeded",
        data: { object: { customer: "cus_1", amount } },
      });
      const signature = await Stripe.webhooks.generateTestHeaderStringAsync({
        payload,
        secret: stripeSecret,
      });
      const request = { method: "POST", body: payload, headers: { "stripe-signature": signature } };
      expect((await fetch(`${node.url}/hooks/payments`, request)).ok).toBe(true);
    }
    await waitUntil(
      "both payments count",
      async () => (await ayder.keys.get("paid/cus_1"))?.text() === "750",
    );
    expect(
      (await runCommand([...block("sh").trim().split(" ").slice(1), "--url", node.url])).code,
    ).toBe(0);

    await waitUntil("the invoice has arrived", () => invoices.length > 0);
    expect(invoices).toEqual([
      { customer: "cus_1", cents: 750, date: expect.stringMatching(/^2\d{3}-/) },
    ]);
    expect(await ayder.keys.get("paid/cus_1")).toBeUndefined();

    await ayder.queues.pause("invoices", "send");
    const payment = { type: "payment_intent.succeeded", data: { object: { amount: 100 } } };
    let paid = 0;
    const pay = () => ayder.produce("payments", payment, { key: `c${paid++ % 20}` });
    const isIdle = async (topic: string, group: string) => {
      const { ready, leased, delayed } = await ayder.queues.get(topic, group);
      return ready + leased + delayed === 0;
    };
    const billed = async () =>
      (
        await ayder.sql(
          "select count(distinct key) as customers, sum(value ->> 'cents') as cents from invoices",
        )
      ).rows[0];
    while (paid < 20) await pay();
    await waitUntil("the payments are booked", () => isIdle("payments", "book"));
    await ayder.schedules.run("billing", "nightly");
    while (!(await isIdle("billing", "invoice"))) await pay();
    expect((await billed()).customers).toBe(21);
    await waitUntil("the payments are booked", () => isIdle("payments", "book"));
    await ayder.schedules.run("billing", "nightly");
    await waitUntil("the rest is invoiced", () => isIdle("billing", "invoice"));
    expect((await billed()).cents).toBe(750 + 100 * paid);
    expect((await ayder.queues.get("billing", "invoice")).dead).toBe(0);
  });

  test("deliver on Node refuses loopback unless it is allowed, and verifies the name of a certificate", async () => {
    const authority = await makeAuthority(["node1"]);
    const { caPath, certPath, keyPath } = authority.pathsOf("node1");
    const [ca, cert, key] = await Promise.all(
      [caPath, certPath, keyPath].map((it) => Bun.file(it).text()),
    );
    authority.clean();
    const secret = `whsec_${btoa("secret")}`;
    await using endpoint = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      tls: { cert, key },
      fetch: async (request) =>
        Response.json(new Webhook(secret).verify(await request.text(), request.headers.toJSON())),
    });
    await using node = await startNode({ dataDir: testDirectory() });
    await Bun.write(
      join(app, "deliver.js"),
      `import { Ayder, deliver } from "ayder-client";
      const ayder = new Ayder({ nodes: [process.env.AYDER_NODES] });
      await ayder.topics.create("t");
      await ayder.produce("t", { n: 1 });
      const given = { ...${JSON.stringify({ secret, ca })}, resolve: async () => ["127.0.0.1"] };
      await ayder.work("t", "w", async (job) => {
        for (const [name, allow] of [["node1", false], ["other", true], ["node1", ["127.0.0.1"]]])
          console.log(await deliver(job, { ...given, allow, url: "https://" + name + ":${endpoint.port}" })
            .then(({ status }) => status, (error) => error.cause?.code ?? error.code));
        job.reject();
      }, { untilEmpty: true }).done;`,
    );

    expect(await run("deliver.js", node.url)).toBe(
      "address_refused\nERR_TLS_CERT_ALTNAME_INVALID\n200\n",
    );
  });

  test.each(["ayder-client", "ayder/client"])(
    "%s gives `require` and `import` the same classes, and browsers an ES module with the same names",
    async (name) => {
      await Bun.write(
        join(app, "both.cjs"),
        `const assert = require("node:assert");
        const file = require.resolve("${name}");
        assert.match(file, /\\.cjs$/);
        Promise.all([import("${name}"), import(file.replace(/cjs$/, "js"))]).then(([imported, plain]) => {
          assert.deepStrictEqual({ ...imported }, { ...require("${name}") });
          assert.deepStrictEqual(Object.keys(imported), Object.keys(plain));
          console.log(new imported.AyderError("unreachable", "") instanceof require("${name}").AyderError);
        });`,
      );

      expect(await run("both.cjs", "")).toBe("true\n");
      const served = `import { readFileSync } from "node:fs";
        const text = readFileSync(new URL(import.meta.resolve("${name}")), "base64");
        console.log(typeof (await import("data:text/javascript;base64," + text)).Ayder);`;
      await Bun.write(join(app, "served.js"), served);
      expect(await run("served.js", "")).toBe("function\n");
    },
  );

  test.each([
    // This implies the resolution `node10`, which TypeScript 7 lacks.
    ["commonjs", "typescript5/bin/tsc"],
    ["node16", ".bin/tsc"],
  ])(
    "the declarations of ayder-client resolve in CommonJS with module %s and lib ES2020",
    async (module, tsc) => {
      await Bun.write(join(app, "old.cts"), 'export { Ayder, AyderError } from "ayder-client";');
      const flags = [
        "--noEmit",
        "--strict",
        "--skipDefaultLibCheck",
        "--target",
        "es2020",
        "--module",
        module,
      ];
      const checked = await $`${join(ROOT, "node_modules", tsc)} ${flags} old.cts`
        .cwd(app)
        .nothrow()
        .quiet();

      expect([checked.exitCode, `${checked.stdout}`]).toEqual([0, ""]);
    },
  );

  test.each([
    ["README.md", "page.ts"],
    ["docs/guides/tasks.md", "page.ts"],
    ["docs/integrations/javascript.md", "page.ts"],
    ["docs/integrations/javascript.md", "page.js"],
  ])("the program of %s passes tsc as %s", async (page, file) => {
    await Bun.write(join(app, file), (await blocksOf(page)).join(""));
    const flags = "--noEmit --strict --allowJs --checkJs --module nodenext --target es2022".split(
      " ",
    );
    const checked = await $`${join(ROOT, "node_modules/.bin/tsc")} ${flags} ${file}`
      .cwd(app)
      .nothrow()
      .quiet();

    expect([checked.exitCode, `${checked.stdout}`]).toEqual([0, ""]);
  });

  test("the declarations type a program under both names", async () => {
    await Bun.write(
      join(app, "typed.ts"),
      `import { Ayder, AyderError } from "ayder-client";
      import { Ayder as Same } from "ayder/client";
      // The declarations of users' libraries name these files.
      export type { StreamEvent } from "ayder/dist/client/types/client/events.js";
      export type { ErrorCode } from "ayder/dist/client/types/model/errors.js";
      export const offset: number = (await new Same().produce("t", 1)).offset;
      // @ts-expect-error
      await new Ayder().produce("t", 1, { delay: 5 });
      // @ts-expect-error
      new AyderError("no_such_code", "");`,
    );
    const flags = ["--noEmit", "--strict", "--module", "nodenext", "--target", "es2022"];
    const checked = await $`${join(ROOT, "node_modules/.bin/tsc")} ${flags} typed.ts`
      .cwd(app)
      .nothrow()
      .quiet();

    expect([checked.exitCode, `${checked.stdout}`]).toEqual([0, ""]);
  });
});
