// The second copies of `meta.json`, `manifest` and `state`: damage to one of a pair, crashes between the writes, and a full disk.

import { describe, expect, test } from "bun:test";
import { encodeManifest, manifestOf } from "../../../../src/engine/log/format/manifest.ts";
import {
  encodeChecked,
  encodeStateSlot,
  readWhole,
  stateSlotPosition,
} from "../../../../src/engine/log/format/metadata.ts";
import {
  copyOf,
  damagedSmallFiles,
  mendSmallFiles,
  replaceFile,
  writeSlot,
} from "../../../../src/engine/log/format/small-files.ts";
import { backupOf, inspectLog, PlainFiles, Salvage } from "../../../../src/engine/log/mod.ts";
import {
  raiseFormat,
  readMeta,
  readPromises,
  setAside,
  writeState,
} from "../../../../src/engine/log/recovery/identity.ts";
import { diskOf } from "../../../releases/disk.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

type Directory = SimNode["disk"]["files"];

const limits = {
  segmentBytes: 1 << 16,
  reserveBytes: 1 << 16,
  slabBytes: 1 << 14,
  tailBytes: 1 << 14,
};
const FIRST = ["manifest", "meta.json", "state"];
const ALL = FIRST.flatMap((name) => [name, copyOf(name)]);

const present = (files: Directory): string[] => ALL.filter((name) => files.list().includes(name));
const contents = (files: Directory) => files.list().map((name) => [name, readWhole(files, name)]);
const valuesOf = (files: Directory) => [manifestOf(files), readMeta(files), readPromises(files)];

function filled(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), { limits, ...options });
  node.produce(node.topic("t"), "record");
  node.rest();
  return node;
}

function expectWhole(node: SimNode): void {
  const { files } = node.disk;
  expect(node.texts(node.broker.topic("t")?.id ?? 0)).toEqual(["record"]);
  node.rest();
  for (const name of FIRST) expect(readWhole(files, copyOf(name))).toEqual(readWhole(files, name));
  expect(inspectLog(files).problems).toEqual([]);
}

function vote(files: Directory): void {
  const { counter, state } = readPromises(files);
  const slot = encodeStateSlot(counter + 1, { ...state, term: state.term + 1, vote: "other" });
  writeSlot(files, "state", stateSlotPosition(counter + 1), slot);
}

const WRITES: Record<string, (files: Directory) => void> = {
  manifest: (files) => {
    const manifest = manifestOf(files);
    const nextSequence = manifest.nextSequence + 1;
    replaceFile(files, "manifest", encodeManifest({ ...manifest, nextSequence }));
  },
  meta: (files) => replaceFile(files, "meta.json", encodeChecked({ ...readMeta(files), new: 1 })),
  vote,
  state: (files) => {
    const { counter, state } = readPromises(files);
    writeState(files, counter + 1, { ...state, term: state.term + 1 });
  },
};

function flip(files: Directory, name: string): void {
  const at = name.startsWith("state") ? stateSlotPosition(readPromises(files).counter) + 20 : 20;
  files.write(name, at, Uint8Array.of((readWhole(files, name)?.[at] ?? 0) ^ 1));
  files.sync(name);
}

function zero(files: Directory, name: string): void {
  files.write(name, 0, new Uint8Array(files.size(name) ?? 0));
  files.sync(name);
}

const HARMS: Record<string, (files: Directory, name: string) => void> = {
  flipped: flip,
  zeroed: zero,
  cut: (files, name) => files.truncate(name, Math.floor((files.size(name) ?? 0) / 2)),
  removed: (files, name) => files.remove(name),
  older: (files, name) => {
    const old = files.copy(0);
    for (const write of Object.values(WRITES)) write(files);
    files.putBack(name, old);
  },
};

describe.each(ALL)("%s", (name) => {
  test.each(Object.entries(HARMS))(
    "%s: every reader goes on, and a start mends it",
    (how, harm) => {
      const node = filled();
      const { files } = node.disk;
      harm(files, name);
      const intact = files.copy(0);
      intact.remove(name);
      expect(valuesOf(files)).toEqual(valuesOf(intact));
      // A crash or a full disk can leave these, too.
      const isNormal = ["removed", "older"].includes(how) || (how === "flipped" && name === ALL[5]);
      expect(inspectLog(files).problems).toEqual(
        name.endsWith(".copy") && isNormal ? [] : [expect.stringContaining(`${name} is `)],
      );
      expect([...new Salvage(files).records()]).toHaveLength(1);
      expect([...backupOf(PlainFiles.of(files), {})]).not.toBeEmpty();
      expectWhole(node.restarted({ limits }));
    },
  );

  test.each(Object.entries(HARMS))("%s on a full disk: no stale copy stays", (_, harm) => {
    const node = filled();
    const { files } = node.disk;
    harm(files, name);
    const values = valuesOf(files);
    const full = files.copy(0);
    mendSmallFiles(full);
    expect(damagedSmallFiles(full)).toEqual([]);
    expect(valuesOf(full)).toEqual(values);
    for (const first of FIRST) if (full.size(copyOf(first)) !== undefined) full.remove(first);
    expect(valuesOf(full)).toEqual(values);

    files.freeBytesLimit = 0;
    const next = node.restarted({ limits });
    expect(next.texts(next.broker.topic("t")?.id ?? 0)).toEqual(["record"]);
  });
});

test.each(FIRST)("with both copies of %s damaged, a start refuses and changes nothing", (name) => {
  const node = filled();
  const { files } = node.disk;
  for (const one of [...FIRST, copyOf(name)]) zero(files, one);
  const before = contents(files);
  expect(damagedSmallFiles(files)).toHaveLength(4);
  expect(() => node.restarted({ limits })).toThrow(name);
  expect(contents(files)).toEqual(before);
});

test("there are no copies and no revisions below format 7, and they come with it", async () => {
  const { files } = await diskOf("0.5.0");
  expect(present(files)).toEqual(FIRST);
  for (const name of FIRST)
    expect(Buffer.from(readWhole(files, name)!).includes("revision")).toBe(false);
  const old = files.copy(0);
  raiseFormat(files, 7);
  expect(present(files)).toEqual(ALL);
  // With the first manifest of before too, that would be a rollback by hand.
  replaceFile(files, "manifest", readWhole(files, "manifest")!.slice());
  files.putBack("meta.json", old);
  expect(readMeta(files)?.format).toBe(7);
});

test("a copy that finds no room is removed, and comes back", () => {
  const { files } = filled().disk;
  files.truncate("manifest.copy", 0);
  const write = files.write.bind(files);
  files.write = (name, position, bytes) => {
    if (name === "manifest.copy.tmp") files.freeBytesLimit = 0;
    write(name, position, bytes);
  };
  WRITES["manifest"]?.(files);
  expect(files.list().filter((name) => name.startsWith("manifest"))).toEqual(["manifest"]);
  files.write = write;
  files.freeBytesLimit = 1 << 20;
  WRITES["manifest"]?.(files);
  expect(present(files)).toEqual(ALL);
});

test("setting a directory aside moves the copies, too", () => {
  const { files } = filled().disk;
  setAside(files);
  expect(files.list()).toEqual(["set-aside"]);
});

/** Runs `act` on copies of a directory, with a power failure at each file operation in turn, and last without one. */
function* crashed(from: Directory, act: (files: Directory) => void): Generator<Directory> {
  for (let count = 1, isDone = false; !isDone; count++) {
    const files = from.copy(1 << 20);
    files.crashAfterPrimitives(count);
    try {
      act(files);
      isDone = true;
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    files.crash();
    yield files;
  }
}

/** Expects that the loss of any one file leaves these values. */
function expectTwice(files: Directory, values: ReturnType<typeof valuesOf>): void {
  for (const name of ALL) {
    const harmed = files.copy(0);
    harmed.remove(name);
    expect(valuesOf(harmed)).toEqual(values);
  }
}

test.each(Object.entries(WRITES))("a crash in a write of %s is no damage", (_, write) => {
  const { files: before } = filled().disk;
  const after = before.copy(1 << 20);
  write(after);
  after.crash();
  expectTwice(after, valuesOf(after));
  for (const files of crashed(before, write)) {
    const values = valuesOf(files);
    expect([valuesOf(before), valuesOf(after)]).toContainEqual(values);
    expect(damagedSmallFiles(files)).toEqual([]);
    mendSmallFiles(files);
    expectTwice(files, values);
  }
});

test.each(ALL)("a crash while an older %s is mended loses nothing", (name) => {
  const { files: before } = filled().disk;
  HARMS["older"]?.(before, name);
  for (const files of crashed(before, mendSmallFiles)) {
    mendSmallFiles(files);
    expectTwice(files, valuesOf(before));
  }
});

test.each(["state", "state.copy"])(
  "a start makes a vote durable whose sync of %s failed",
  (name) => {
    const node = filled();
    const { files } = node.disk;
    const sync = files.sync.bind(files);
    files.sync = (one) => {
      if (one === name) files.failNextSync();
      sync(one);
    };
    expect(() => vote(files)).toThrow("EIO");
    files.sync = sync;
    const { term } = readPromises(files).state;
    node.restarted({ limits }).rest();
    files.crash();
    expect(readPromises(files).state.term).toBeGreaterThanOrEqual(term);
    expectTwice(files, valuesOf(files));
  },
);
