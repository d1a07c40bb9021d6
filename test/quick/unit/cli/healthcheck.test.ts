// The health check of a container finds the node that `docker run` has started with flags.

import { expect, test } from "bun:test";
import { settingsOf } from "../../../../src/tools/cli/healthcheck.ts";

test.each([
  ["ayder --port 8080", "", "--port 8080"],
  ["/usr/local/bin/ayder serve --port=8080", "", "--port=8080"],
  ["/sbin/docker-init -- ayder --port 8080", "", "--port 8080"],
  ["ayder --port 8080", "--port 9", "--port 9"],
  ["ayder sandbox --port 8080", "", ""],
  ["/sbin/init --port 8080", "", ""],
])("with the first process %p and the flags %p, the node has the flags %p", (first, own, flags) => {
  const argv = own === "" ? [] : own.split(" ");
  const readFile = (path: string): string | undefined =>
    path === "/proc/1/cmdline" ? `${first.replaceAll(" ", "\0")}\0` : undefined;

  expect(settingsOf({ argv, env: {}, readFile }).join(" ")).toBe(flags);
});
