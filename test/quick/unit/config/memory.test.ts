// The limits that a node reads from its control groups, and the warnings about settings that exceed its memory.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  type ConfigInput,
  containerLimits,
  loadConfig,
  poolSizeOf,
} from "../../../../src/base/config/mod.ts";
import { MemoryPool } from "../../../../src/base/model/memory-pool.ts";

const MIB = 1 << 20;
const NONE = Number.POSITIVE_INFINITY;

const limitsOf = (groups: string, files: Readonly<Record<string, string>>) =>
  containerLimits((path) =>
    path === "/proc/self/cgroup" ? groups : files[path.replace("/sys/fs/cgroup/", "")],
  );

test("cgroup v1 as in Docker: the hard limit and the quota count, and the soft limit does not", () => {
  const limits = limitsOf("5:cpuset:/x\n4:memory:/docker/a\n3:cpu,cpuacct:/docker/a\n0::/\n", {
    "memory/memory.limit_in_bytes": "2147483648\n",
    "memory/memory.soft_limit_in_bytes": "268435456\n",
    "cpu/cpu.cfs_quota_us": "250000\n",
    "cpu/cpu.cfs_period_us": "100000\n",
  });

  expect(limits).toEqual({ memoryBytes: 2048 * MIB, processors: 2 });
});

test("cgroup v1 as in ECS: the limit of a parent that is not mounted counts", () => {
  const limits = limitsOf("4:memory:/ecs/task/a\n", {
    "memory/memory.limit_in_bytes": "9223372036854771712\n",
    "memory/memory.stat":
      "rss 4096\nhierarchical_memory_limit 536870912\nhierarchical_memsw_limit 1073741824\n",
  });

  expect(limits.memoryBytes).toBe(512 * MIB);
});

test("cgroup v2: the lowest limit of the group and its parents counts", () => {
  const limits = limitsOf("0::/a.slice/b.service\n", {
    "a.slice/b.service/memory.max": "max\n",
    "a.slice/b.service/memory.high": "2000\n",
    "a.slice/b.service/cpu.max": "25000 100000\n",
    "a.slice/memory.max": "1000\n",
    "a.slice/cpu.max": "max 100000\n",
  });

  expect(limits).toEqual({ memoryBytes: 1000, processors: 1 });
});

test("groups without limits differ from groups that cannot be read", () => {
  const files = {
    "memory.max": "max\n",
    "cpu/cpu.cfs_quota_us": "-1",
    "cpu/cpu.cfs_period_us": "9",
  };

  expect(limitsOf("1:cpu:/\n0::/\n", files)).toEqual({ memoryBytes: NONE, processors: NONE });
  expect(limitsOf("0::/\n", {})).toEqual({ memoryBytes: undefined, processors: NONE });
});

test("any path and any content give positive limits", () => {
  const path = fc.array(fc.constantFrom("/", "..", ".", "a", ":", " ")).map((all) => all.join(""));
  fc.assert(
    fc.property(path, fc.oneof(fc.string(), fc.integer().map(String)), (group, text) => {
      const { memoryBytes = 1, processors } = containerLimits((file) =>
        file === "/proc/self/cgroup" ? `1:cpu,memory:/${group}\n0::/${group}\n` : text,
      );
      return memoryBytes > 0 && processors >= 1;
    }),
  );
});

function load(memoryMib: number, env: ConfigInput["env"] = {}, more: Partial<ConfigInput> = {}) {
  const machine = { memoryBytes: memoryMib * MIB, readFile: () => undefined };
  const loaded = loadConfig({ ...machine, argv: [], env, ...more });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config, notices } = loaded.value;
  const warnings = notices.filter(({ event }) => event === "memory_overcommitted");
  return { config, warnings: warnings.map(({ fields }) => fields["message"]) };
}

test.each([256, 1024, 65_536])("the defaults fit into %d MiB", (memoryMib) => {
  expect(load(memoryMib).warnings).toEqual([]);
});

test("RF_MEMORY_BYTES states a hidden limit, and raises none", () => {
  const sizeWith = (mib: number, value: string) =>
    poolSizeOf(load(mib, { RF_MEMORY_BYTES: value }).config);

  expect(load(8192, { RF_MEMORY_BYTES: "512MiB" }).config).toEqual(load(512).config);
  expect(sizeWith(512, "1GiB")).toEqual({
    limitBytes: 512 * MIB,
    processBytes: 160 * MIB,
    marginBytes: 64 * MIB,
    lentBytes: 0,
    isEnforced: true,
  });
  expect(sizeWith(512, "OFF").isEnforced).toBe(false);
  expect(() => sizeWith(512, "0")).toThrow("such as 512MiB");
});

test("compiled code takes nothing from the pool of a small node", () => {
  const poolMib = (mib: number, measuredMib: number) => {
    const pool = new MemoryPool(poolSizeOf(load(mib).config));
    pool.measuredBytes = measuredMib * MIB;
    return pool.fullBytes / MIB;
  };

  expect([50, 88, 104].map((mib) => poolMib(256, mib))).toEqual([128, 128, 112]);
  expect([160, 176].map((mib) => poolMib(512, mib))).toEqual([272, 256]);
});

test("only a setting that cannot fit gets a warning", () => {
  expect(load(512, { RF_ROCKET_BYTES: "280MiB", RF_KV_BYTES: "280MiB" }).warnings).toEqual([]);
  expect(load(2048, { RF_QUERY_BYTES: String(4096 * MIB) }).warnings).toEqual([
    expect.stringContaining("RF_QUERY_BYTES allows 4096 MiB"),
  ]);
});

test("a limit that the runtime misses neither lowers nor refuses the limit of the keys", () => {
  const reported = { reportedMemoryBytes: 8192 * MIB };

  expect(load(1024, {}, reported).config.keyBytesMax).toBe(4096 * MIB);
  expect(load(1024, { RF_KV_BYTES: String(4096 * MIB) }, reported).warnings).toHaveLength(1);
});

test.each([
  [256, "auto", 0, 128],
  [256, "7", 1, 96],
  [512, "auto", 0, 272],
  [512, "7", 2, 208],
  [1024, "auto", 5, 544],
  [2048, "auto", 7, 1504],
])(
  "%d MiB with %s threads on 8 processors starts %d, and has a pool of %d",
  (mib, setting, threads, poolMib) => {
    const { config } = load(mib, { RF_HTTP_THREADS: setting }, { processors: 8 });
    const pool = new MemoryPool(poolSizeOf(config));
    expect(pool.fullBytes).toBe(new MemoryPool(poolSizeOf(load(mib).config)).fullBytes);
    expect([pool.admitThreads(config.httpThreads), pool.fullBytes / MIB]).toEqual([
      threads,
      poolMib,
    ]);
  },
);

test("the shares of any memory permit progress", () => {
  fc.assert(
    fc.property(
      fc.oneof(fc.integer({ min: 64, max: 2048 }), fc.integer({ min: 64, max: 2 ** 20 })),
      (mib) => {
        const pool = new MemoryPool(poolSizeOf(load(mib).config));
        Object.assign(pool, { hasTenants: true, measuredBytes: mib * MIB });
        return pool.fullBytes > 0 && pool.requestBytes() > 3 * MIB;
      },
    ),
  );
});
