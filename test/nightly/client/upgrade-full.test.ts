// A node of 0.7.0 with a full memory pool, cancel marks and Celery's queues opens whole, although the pool is smaller now.

import { expect, test } from "bun:test";
import { $ } from "bun";
import { patientClient } from "../../support/console-data.ts";
import { python } from "../../support/packages.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";
import { onPython } from "../../support/workers/clients.ts";

const OLD = RELEASES.find(({ version }) => version === "0.7.0");
const MEMORY = { RF_MEMORY_BYTES: "256MiB", RF_KV_BYTES: "192MiB" };
const contentOf = (n) => `${n}`.padEnd(200_000, "x");

const SEND = `
for n in (9, 5, 0): app.send_task("note", [n], priority=n)
app.backend.mark_as_done("earlier", 17)`;
const DRAIN = `
with app.connection() as it:
    taken = iter(lambda: it.default_channel.basic_get("celery", no_ack=True), None)
    print(*(message.payload[0][0] for message in taken), app.AsyncResult("earlier").get(10))`;

function celery({ env }, node, program) {
  const url = `ayder://:dev@${new URL(node.url).host}`;
  const head = `import ayder.celery, celery; app = celery.Celery(broker="${url}", backend="ayder.celery:Backend+${url}")`;
  return $`${python} -c ${head + program}`.env(env).text();
}

/** Stores keys until the pool refuses one. Returns their number. */
async function fillPool(url) {
  for (let count = 0; ; count++) {
    const reply = await call(url, `/kv/bulk/${count}`, { method: "PUT", body: contentOf(count) });
    const text = await reply.text();
    if (reply.ok) continue;
    expect(text).toContain("memory");
    return count;
  }
}

test.if(OLD.isBuilt && hasMinio() && python !== "")(
  "from its directory, its backup and its bucket",
  async () => {
    await using minio = await startMinio();
    using place = bucketPlace(minio, "full");
    const env = { ...place.env, ...MEMORY, RF_BACKUP_INTERVAL_MS: "100" };
    await using old = await startNode({ dataDir: `${place.path}/data`, program: OLD.program, env });
    await celery(await onPython(python).released(`${place.path}/old`, OLD.commit), old, SEND);
    const before = patientClient([old.url]).tasks("mail");
    const handles = await Promise.all([0, 1, 2, 3].map((n) => before.send("note", { n })));
    for (const n of [1, 3]) await handles[n].cancel();
    expect(
      (await (await call(old.url, "/metrics")).text()).match(/^.*cancel_marks.*$/gm).join("\n"),
    ).toMatch(/ (2|240)$/m);
    const count = await fillPool(old.url);
    expect(count).toBeGreaterThan(100);
    expect((await runCommand(["backup", old.url, `${place.path}/backup`], OLD)).code).toBe(0);
    await place.shipped(old.url);
    await old.kill("SIGKILL");
    expect((await place.restore("of-bucket")).code).toBe(0);
    expect((await place.run("restore", `${place.path}/backup`, `${place.path}/of-file`)).code).toBe(
      0,
    );

    for (const name of ["data", "of-file", "of-bucket"]) {
      await using node = await place.start(name, MEMORY);
      const ayder = patientClient([node.url]);
      const tasks = ayder.tasks("mail");
      const ran = [];
      tasks.define("note", ({ n }) => ran.push(n));
      await tasks.work({ untilEmpty: true }).done;

      expect(ran).toEqual([0, 2]);
      expect(await celery(await onPython(python).sources(place.path), node, DRAIN)).toBe(
        "0 5 9 17\n",
      );
      for (let n = 0; n < count; n++)
        expect((await ayder.keys.get(`bulk/${n}`)).text() === contentOf(n)).toBe(true);
    }
  },
  300_000,
);
