// The manifest lists a segment only once its header is durable. A listed file that is blank has lost its content.

import { expect, test } from "bun:test";
import { inspectLog, startProblems } from "../../../../src/engine/log/mod.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

function withBlank(name, bytes) {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  node.produce(topic, "acknowledged");
  node.rest();
  const disk = node.disk.reopened();
  disk.files.remove(name);
  disk.files.create(name);
  disk.files.write(name, 0, new Uint8Array(bytes));
  return { disk, topic };
}

test.each([0, 8192])("after a crash, a listed segment of %d zeros stops the start", (bytes) => {
  const { disk } = withBlank("000000000001.log", bytes);

  expect(inspectLog(disk.files).problems.join()).toContain("000000000001.log");
  expect(() => SimNode.ready(disk)).toThrow("000000000001.log");
});

test.each([0, 8192])("an unlisted segment of %d zeros is an unfinished preallocation", (bytes) => {
  const { disk, topic } = withBlank("000000000009.log", bytes);

  expect(inspectLog(disk.files).problems).toEqual([]);
  expect(SimNode.ready(disk).texts(topic)).toEqual(["acknowledged"]);
});

test("another segment in the place of a listed one stops the start, which moves nothing", () => {
  const { disk } = withBlank("000000000001.log", 0);
  const spare = new Uint8Array(disk.files.size("000000000002.log"));
  disk.files.read("000000000002.log", 0, spare);
  disk.files.write("000000000001.log", 0, spare);

  expect(() => SimNode.ready(disk)).toThrow("the content of 000000000001.log");
  expect(disk.files.list()).toContain("000000000001.log");
});

test("a member does not take the segment of another disk of its cluster for its own", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "kept");
  cluster.settle();
  const [member, other] = cluster.followers();
  member.kill();
  member.disk.files.putBack("000000000001.log", other.disk.files);
  expect(inspectLog(member.disk.files).problems.join()).toContain("content of 000000000001.log");

  member.start();
  cluster.until(() => member.replica?.isReady === true);

  expect(member.hasSaid("log_damaged")).toBe(true);
  expect(member.texts(topic)).toEqual(["kept"]);
});

test("a trial start names a member's segment that is cut off, although its peers could refill it", () => {
  const cluster = SimCluster.ready();
  cluster.produce(cluster.topic("t"), new Uint8Array(10_000));
  const { files } = cluster.leader().disk.reopened();
  expect(startProblems(files)).toEqual([]);
  files.truncate("000000000001.log", 8192);

  expect(startProblems(files).join()).toContain("Cannot find all of 000000000001.log");
});
