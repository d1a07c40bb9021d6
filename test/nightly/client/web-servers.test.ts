// The clients inside the real web frameworks and servers that the manual names.

import { expect, setDefaultTimeout, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { serverPackages } from "../../support/celery/install.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { fromNpm, python } from "../../support/packages.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { ON_NODE } from "../../support/workers/clients.ts";

setDefaultTimeout(400_000);
const ROOT = join(import.meta.dir, "../../..");
const [next14, next16, site] = await Promise.all([
  fromNpm("next-14", "next@14.2.35 react@18.3.1 react-dom@18.3.1"),
  fromNpm("next-16", "next@16.5.3 react@19.3.1 react-dom@19.3.1"),
  serverPackages(),
]);
const firstReply = (url: string) =>
  waitUntil(
    "the server answers",
    () =>
      fetch(url).then(
        (reply) => reply.json(),
        () => undefined,
      ),
    60_000,
  );

for (const [version, cwd] of [
  [14, next14],
  [16, next16],
] as const)
  test.if(cwd !== "")(
    `the manual's route and a static page stay current in Next.js ${version}`,
    async () => {
      await using node = await startNode({ dataDir: testDirectory() });
      const manual = await Bun.file(join(ROOT, "docs/integrations/javascript.md")).text();
      const route = `${/\/\/ app\/welcome[^`]*/.exec(manual)}`;
      rmSync(join(cwd, ".next"), { recursive: true, force: true });
      await ON_NODE.sources(cwd);
      for (const [file, text] of Object.entries({
        "next.config.js": "module.exports = { experimental: { cpus: 1 } };",
        "app/welcome/route.js": route,
        "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
        "app/page.js": `${route.split("export")[0]} export default async () => <p>{(await tasks.counts()).waiting}</p>;`,
      }))
        await Bun.write(join(cwd, file), text);
      const env = { PATH: process.env["PATH"], NEXT_TELEMETRY_DISABLED: "1", AYDER_URL: node.url };
      const next = (...words: string[]) =>
        Bun.spawn(["node", "node_modules/next/dist/bin/next", ...words], {
          cwd,
          env,
          stdout: "ignore",
        });
      expect(await next("build").exited).toBe(0);
      const [port] = freePorts("127.0.0.1", 1);
      await using _server = next("start", "-H", "127.0.0.1", "-p", `${port}`);
      const url = `http://127.0.0.1:${port}/`;

      for (const waiting of [0, 1, 2]) {
        expect(await firstReply(`${url}welcome`)).toMatchObject({ waiting });
        expect(await (await fetch(url)).text()).toContain(`<p>${waiting}</p>`);
        expect((await fetch(`${url}welcome`, { method: "POST", body: "{}" })).ok).toBe(true);
      }
    },
  );

for (const [name, words] of Object.entries({
  Gunicorn: "-m gunicorn --preload -w 2 --log-level error site_app -b",
  "Gunicorn with gevent": "-m gunicorn -k gevent -w 2 --log-level error site_app -b",
  uWSGI:
    "-c __import__('pyuwsgi').run() --master --die-on-term -p 2 --logto /dev/null -w site_app --http-socket",
}))
  test.if(site !== "")(
    `a Python client from the start of ${name} serves its requests`,
    async () => {
      await using node = await startNode({ dataDir: testDirectory() });
      const cwd = testDirectory();
      await Bun.write(
        join(cwd, "site_app.py"),
        `from ayder import Ayder
ayder = Ayder("${node.url}")
ayder.keys.get("site/n")
def application(_, begin):
    body = b"%d" % ayder.keys.add("site/n")
    begin("200 OK", [("Content-Length", str(len(body))), ("Connection", "close")])
    return [body]`,
      );
      const address = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
      const env = { HOME: cwd, PYTHONPATH: `${site}:${ROOT}/clients/python/src` };
      await using _server = Bun.spawn([python, ...words.split(" "), address], { cwd, env });

      const counts = await Promise.all(
        Array.from({ length: 20 }, () => firstReply(`http://${address}`)),
      );
      expect(counts.sort((a, b) => a - b)).toEqual(counts.map((_, i) => i + 1));
    },
  );
