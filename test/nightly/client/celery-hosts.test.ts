// Django's ORM beside Celery, with only the URL set: under each pool and web server of the manual, and beside the previous client.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { $ } from "bun";
import {
  celeryPackages,
  oldestPackages,
  PACKAGE,
  pathWithWheel,
  serverPackages,
} from "../../support/celery/install.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { python } from "../../support/packages.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";

setDefaultTimeout(180_000);
const [newest, oldest, servers] = await Promise.all([
  celeryPackages(),
  oldestPackages(),
  serverPackages(),
]);
const isInstalled = newest !== "" && oldest !== "" && servers !== "";
const GUNICORN = "-m gunicorn -w 2 --log-level error blog";
const HOSTS = [
  ["prefork", "Gunicorn", `${GUNICORN} --preload -b`],
  ["threads", "Gunicorn with threads", `${GUNICORN} --threads 4 -b`],
  [
    "solo",
    "uWSGI",
    "-c __import__('pyuwsgi').run() --master --die-on-term -p 2 --logto /dev/null -w blog --http-socket",
  ],
  ["gevent", "Gunicorn with gevent", `${GUNICORN} -k gevent -b`],
  // Django itself needs the patches before it loads.
  [
    "eventlet",
    "Gunicorn with gevent and --preload",
    `${GUNICORN} -c python:patched -k gevent --preload -b`,
  ],
];

function blogOn(node, cwd, more) {
  const url = `ayder://:dev@${new URL(node.url).host}/blog`;
  const env = { HOME: cwd, CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url, ...more };
  return {
    run: (words) => $`${python} -m blog ${words.split(" ")}`.cwd(cwd).env(env).text(),
    start: (words, own = {}) =>
      Bun.spawn([python, ...words.split(" ")], { cwd, env: { ...env, ...own }, stdout: "ignore" }),
  };
}

for (const [age, packages] of Object.entries({ oldest, newest }))
  for (const [pool, server, words] of HOSTS)
    test.if(isInstalled)(`the ${age} Celery's ${pool} pool serves ${server}`, async () => {
      await using node = await startNode({ dataDir: testDirectory() });
      const cwd = testDirectory();
      const blog = blogOn(node, cwd, {
        PYTHONPATH: await pathWithWheel(cwd, `${packages}:${servers}`),
      });
      const address = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
      await blog.run("migrate");
      await using _worker = blog.start(`-m celery -A blog worker -c 2 -l error -P ${pool}`);
      await using _server = blog.start(`${words} ${address}`, { SENDS_AT_START: "1" });
      const get = (text) =>
        fetch(`http://${address}/${text}`, { keepalive: false }).then((it) => it.text());
      await waitUntil("the server answers", () => get("first").catch(() => false), 90_000);

      const texts = Array.from({ length: 8 }, (_, n) => `post-${n}`);

      expect(await Promise.all(texts.map(get))).toEqual(texts.map((it) => `["${it}"]`));
    });

test.if(isInstalled)(
  "the previous workers and senders share queues, chords and results",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const [cwd, release] = [testDirectory(), testDirectory()];
    await $`git archive ${RELEASES.at(-1).commit} clients/python | tar -x -C ${release}`.cwd(
      join(PACKAGE, "../.."),
    );
    const current = blogOn(node, cwd, { PYTHONPATH: await pathWithWheel(cwd, newest) });
    const old = blogOn(node, cwd, {
      PYTHONPATH: await pathWithWheel(release, newest, join(release, "clients/python")),
      TRANSPORT: "ayder.celery:Transport",
    });
    await current.run("migrate");
    await using _old = old.start("-m celery -A blog worker -c 1 -l error -n old -Q old,both");
    await using _new = current.start("-m celery -A blog worker -c 1 -l error -n new -Q new,both");

    for (const sender of [old, current])
      for (const queues of ["old new", "new old", `${"both ".repeat(30)}old new`])
        expect(await sender.run(queues)).toBe(`${queues}\n`);
  },
);
