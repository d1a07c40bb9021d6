// The Kubernetes manifest: its fields are valid, its resources refer to each other correctly, and its settings form a cluster.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { YAML } from "bun";
import type { StatefulSet } from "kubernetes-types/apps/v1";
import type { Secret, Service } from "kubernetes-types/core/v1";
import packageFile from "../../../package.json" with { type: "json" };
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { typeErrorsOf } from "../../support/containers/resource-types.ts";
import { kubernetesContainers } from "../../support/containers/shipped.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KafkaClient } from "../../support/kafka.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";

const ROOT = join(import.meta.dir, "../../..");
const TOKEN = "a-token-of-this-test";
setDefaultTimeout(300_000);

type Part = Service | Secret | StatefulSet;
const parts = YAML.parse(
  await Bun.file(join(ROOT, "docs/operating/kubernetes.yml")).text(),
) as readonly Part[];
const find = <T extends Part>(kind: string, name: string): T => {
  const found = parts.find((part) => part.kind === kind && part.metadata?.name === name);
  if (found === undefined) throw new Error(`The manifest has no ${kind} ${name}`);
  return found as T;
};
const nodes = find<StatefulSet>("StatefulSet", "ayder").spec;
const container = nodes?.template.spec?.containers[0];

test("every field has the name and the type that Kubernetes publishes", async () => {
  const misspelled = JSON.parse(JSON.stringify(parts).replace("maxSkew", "maxSkewed"));

  expect(parts).toHaveLength(4);
  expect(await typeErrorsOf(parts)).toBe("");
  expect(await typeErrorsOf(misspelled)).toContain("maxSkewed");
});

test("services select the nodes, and probes and services name existing ports", () => {
  const ports = container?.ports?.map(({ name }) => name);
  const probes = [container?.startupProbe, container?.livenessProbe, container?.readinessProbe];

  for (const name of ["ayder", "ayder-nodes"])
    expect(nodes?.template.metadata?.labels).toMatchObject(
      find<Service>("Service", name).spec?.selector ?? { missing: "" },
    );
  expect(nodes?.serviceName).toBe("ayder-nodes");
  expect(find<Service>("Service", "ayder-nodes").spec?.publishNotReadyAddresses).toBe(true);
  for (const probe of probes) expect(ports).toContain(String(probe?.httpGet?.port));
  expect(container?.image).toBe(`ayder:${packageFile.version}`);
});

test("a scrape gets the cluster's series, and a stopping node first leaves the Service", () => {
  expect(nodes?.template.metadata?.annotations?.["prometheus.io/path"]).toBe("/metrics_all");
  expect(container?.lifecycle?.preStop?.exec?.command).toEqual(["sleep", "5"]);
});

test("the settings form a cluster in which every node takes writes, and has an address outside", async () => {
  const directory = testDirectory();
  const ports = freePorts("127.0.0.1", 3);
  const settings = Object.fromEntries(
    (container?.env ?? []).flatMap(({ name, value }) =>
      value === undefined ? [] : [[name, value]],
    ),
  );
  const names = settings["RF_HA_NODES"]?.split(",") ?? [];
  expect(names).toHaveLength(nodes?.replicas ?? 0);
  const pods = kubernetesContainers(TOKEN);
  const started = names.map((text, i) => {
    const [id = ""] = text.split(":");
    expect(text).toBe(`${id}:${id}.ayder-nodes:7000`);
    return startNode({
      dataDir: join(directory, id),
      env: {
        ...settings,
        RF_HTTP_ADDR: "127.0.0.1",
        RF_KAFKA_ADDR: "127.0.0.1:0",
        RF_LISTENERS: pods[i]?.env["RF_LISTENERS"]?.replace('"9094"', '"0"') ?? "",
        RF_BEARER_TOKENS: TOKEN,
        RF_HA_NODE_ID: id,
        RF_HA_NODES: names
          .map((name, j) => name.replace(/:.*/, `:127.0.0.1:${ports[j]}`))
          .join(","),
      },
    });
  });
  const [first, second, third] = await Promise.all(started);
  await using _first = first as NonNullable<typeof first>;
  await using _second = second as NonNullable<typeof second>;
  await using _third = third as NonNullable<typeof third>;

  for (const node of [_first, _second, _third]) {
    const reply = await fetch(`${node.url}/broker/topics/orders/produce`, {
      method: "POST",
      body: "x",
      redirect: "manual",
      headers: { authorization: `Bearer ${TOKEN}` },
    });
    expect([reply.status, await reply.json()]).toMatchObject([200, { synced: true }]);
  }
  const outside = _first.lines.find((line) => "listener" in line) as { readonly port: number };
  const told = await waitUntil("all nodes are listed", async () => {
    using client = await KafkaClient.connect(outside.port, { token: TOKEN }).catch(() => undefined);
    const reply = await client?.ask(METADATA, { topics: [] });
    return reply?.brokers.length === 3 ? reply.brokers : undefined;
  });
  expect(told.map(({ host, port }) => `${host}:${port}`).sort()).toEqual(
    [0, 1, 2].map((i) => `127.0.0.1:1909${i}`),
  );
});
