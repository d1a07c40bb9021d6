// Checks `docker-compose.yml` without any variables set: docker-compose and the nodes accept every service, and all
// ports are reachable only from this machine.

import { expect, test } from "bun:test";
import { YAML } from "bun";
import { insecureReason, loadConfig } from "../../../../src/base/config/mod.ts";
import { hasTools } from "../../../support/available.ts";

interface Service {
  readonly image?: string;
  readonly ports: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

const text = await Bun.file("docker-compose.yml").text();
// Replace `${NAME:-default}` with the default, as compose does if NAME is not set.
const unset = text.replaceAll(/\$\{\w+:-([^}]*)\}/g, '"$1"');
const { services } = YAML.parse(unset) as { readonly services: Readonly<Record<string, Service>> };
const IMAGE = { RF_HTTP_ADDR: "0.0.0.0", RF_DATA_DIR: "/data" };

test.each(Object.entries(services))(
  "the service %s starts without further settings",
  (_name, { environment }) => {
    const env = { ...IMAGE, ...environment };

    const loaded = loadConfig({ argv: [], env, readFile: () => undefined });

    expect(loaded).toMatchObject({ ok: true, value: { config: { httpPort: 1109 } } });
    const cluster = loaded.ok ? loaded.value.config.cluster : undefined;
    expect(cluster && insecureReason(cluster)).toBeUndefined();
    expect(loadConfig({ argv: [], env: IMAGE, readFile: () => undefined })).toMatchObject({
      ok: false,
      error: { problems: [{ variable: "RF_BEARER_TOKENS" }] },
    });
  },
);

test.each(Object.entries(services))(
  "the service %s tells Kafka clients its published port, or its name in containers",
  (name, { environment, ports }) => {
    const env = { ...IMAGE, ...environment };

    const loaded = loadConfig({ argv: [], env, readFile: () => undefined });

    const [outside, inside] = (loaded.ok && loaded.value.config.kafka?.listeners) || [];
    expect(ports).toContain(
      `${outside?.advertisedHost}:${outside?.advertisedPort}:${outside?.port}`,
    );
    expect(inside).toMatchObject({
      host: "0.0.0.0",
      port: 19_092,
      advertisedHost: name,
      advertisedPort: undefined,
    });
  },
);

test("all ports are published only on 127.0.0.1, and each one once", () => {
  const ports = Object.values(services).flatMap((service) => service.ports);

  expect(ports.filter((port) => !port.startsWith("127.0.0.1:"))).toEqual([]);
  expect(new Set(ports).size).toBe(ports.length);
  expect(services["ayder"]?.ports).toEqual(["127.0.0.1:1109:1109", "127.0.0.1:9092:9092"]);
});

test("no two services build an image of the same name", () => {
  const names = Object.values(services).flatMap(({ image }) => image ?? []);

  expect(new Set(names).size).toBe(names.length);
});

test.if(hasTools("docker-compose"))("docker-compose accepts the file", () => {
  const { PATH = "", HOME = "/" } = process.env;
  const ran = Bun.spawnSync(["docker-compose", "--profile", "cluster", "config", "--services"], {
    env: { PATH, HOME },
    stderr: "pipe",
  });

  expect(ran.exitCode, ran.stderr.toString()).toBe(0);
  expect(ran.stdout.toString().trim().split("\n").sort()).toEqual(Object.keys(services).sort());
});
