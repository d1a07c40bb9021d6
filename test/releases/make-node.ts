// Lets a release write `directory` and `backup`, and from 0.3.0 `bucket`, with the directory `tiered` whose packs are there.

import { expect } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { listAll } from "../../src/engine/bucket/port.ts";
import { temporaryDirectory } from "../support/disk/real-disk.ts";
import { startMinio } from "../support/process/minio.ts";
import { runCommand, waitUntil } from "../support/process/node.ts";
import type { Release } from "../support/process/releases.ts";
import { BACKGROUND_MS, EAGER, writeEarly } from "./early.ts";
import { type Answers, examine, writeAll } from "./everything.ts";
import { writeFolder } from "./fixture.ts";
import { startOn } from "./running.ts";
import { isSince } from "./session.ts";

type Env = Readonly<Record<string, string>>;

const start = ({ version, program }: Release, dataDir: string, env: Env = {}) =>
  startOn(version, { dataDir, program, env });

async function run({ program }: Release, env: Env, ...words: string[]) {
  const { code, out, output } = await runCommand([...words, "--json"], { program, env });
  expect(code, output).toBe(0);
  return JSON.parse(out);
}

async function makeEarly(release: Release, dataDir: string): Promise<Answers> {
  await using node = await start(release, dataDir, EAGER);
  const notes = await writeEarly(node.session);
  await node.kill("SIGTERM");
  return notes;
}

/** What the release itself answers when it starts on a copy of a directory. */
async function answersOf(
  release: Release,
  dataDir: string,
  notes: Answers,
  resumes: boolean,
  env?: Env,
) {
  const copy = temporaryDirectory();
  using _ = { [Symbol.dispose]: copy.clean };
  cpSync(dataDir, copy.path, { recursive: true });
  await using node = await start(release, copy.path, env);
  return await examine(node.session, notes, resumes);
}

async function makePlain(release: Release, folder: string, scratch: string, early: Answers) {
  const [dataDir, backup] = [join(folder, "directory"), join(folder, "backup")];
  await using node = await start(release, dataDir);
  const notes = { ...early, ...(await writeAll(node.session, "late")) };
  await run(release, {}, "backup", node.url, backup);
  const { hash } = await node.session.ask("/admin/state-hash");
  await node.kill("SIGTERM");
  const restored = join(scratch, "of-backup");
  const { state_hash } = await run(release, {}, "restore", backup, restored);
  return {
    directory: { notes, hash, answers: await answersOf(release, dataDir, notes, true) },
    backup: { notes, hash: state_hash, answers: await answersOf(release, restored, notes, false) },
  };
}

/** One cluster moves its records to packs. A second one takes it over, and writes the late round. */
async function makeTiered(release: Release, folder: string, scratch: string, early: Answers) {
  await using minio = await startMinio();
  const env = { ...minio.env, RF_LOCAL_BYTES: "1", RF_BACKUP_INTERVAL_MS: "100" };
  const keys = async () => (await Array.fromAsync(listAll(minio.bucket, ""))).map(({ key }) => key);
  const stopShipped = async (node: Awaited<ReturnType<typeof start>>) => {
    await Bun.sleep(BACKGROUND_MS);
    const { applied_index: index } = await node.session.ask("/admin/state-hash");
    const { cluster_id } = await waitUntil(`the bucket has entry ${index}`, async () => {
      const { clusters } = await run(release, minio.env, "restore", minio.url, "--list");
      return clusters.find(({ ranges }) => ranges.at(-1)?.to.index >= index);
    });
    await node.kill("SIGTERM");
    return cluster_id;
  };
  await using source = await start(release, join(scratch, "source"), env);
  await waitUntil("there is a pack", async () =>
    (await keys()).some((key) => key.includes("/pack/")),
  );
  await stopShipped(source);

  const dataDir = join(folder, "tiered");
  await run(release, minio.env, "restore", minio.url, dataDir, "--take-over");
  await using heir = await start(release, dataDir, env);
  const notes = { ...early, ...(await writeAll(heir.session, "late")) };
  const clusterId = await stopShipped(heir);
  const objects = new Map<string, Uint8Array>();
  for (const key of await keys()) objects.set(key, await minio.bucket.get(key));
  writeFolder(join(folder, "bucket"), objects);

  const restored = join(scratch, "of-bucket");
  await run(release, minio.env, "restore", minio.url, restored, "--cluster", clusterId, "--borrow");
  return {
    bucket: {
      notes,
      clusterId,
      answers: await answersOf(release, restored, notes, false, minio.env),
    },
    tiered: { notes, answers: await answersOf(release, dataDir, notes, false, minio.env) },
  };
}

/** Returns the release's answers for each of the four. */
export async function makeNode(release: Release, folder: string, scratch: string) {
  const early = await makeEarly(release, join(scratch, "source"));
  cpSync(join(scratch, "source"), join(folder, "directory"), { recursive: true });
  return {
    ...(await makePlain(release, folder, scratch, early)),
    ...(isSince(release.version, "0.3.0") && (await makeTiered(release, folder, scratch, early))),
  };
}
