// The Helm chart: what it renders, what it refuses, and real nodes with its settings and files.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { YAML } from "bun";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import type { StatefulSet } from "kubernetes-types/apps/v1";
import type { ConfigMap, Service } from "kubernetes-types/core/v1";
import packageFile from "../../../package.json" with { type: "json" };
import { packChart } from "../../../packaging/chart.ts";
import { hasTools } from "../../support/available.ts";
import {
  CHART,
  find,
  helm,
  type Part,
  render,
  renderChart,
  renderParent,
} from "../../support/containers/helm.ts";
import { type Pod, preparePods, secretIn } from "../../support/containers/pod-processes.ts";
import { typeErrorsOf } from "../../support/containers/resource-types.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { loopbackNetwork } from "../../support/process/network.ts";
import { runCommand, waitUntil } from "../../support/process/node.ts";
import { createTopic, produce } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const { version } = packageFile;
const USERS = { billing: { write: ["orders"] } };
const FULL = {
  existingSecret: "own",
  users: { ...USERS, audit: { read: ["*"], existingSecret: "audit" } },
  tls: { existingSecret: "certificate" },
  outside: { service: "NodePort", advertise: "kafka.example:3009{i}" },
  monitoring: { podMonitor: true, alerts: true, dashboard: true },
  env: { RF_SEGMENT_BYTES: 16_777_216, RF_DOCS_URL: "/manual", RF_COMPRESS_FILES: false },
};

const namesOf = (parts: readonly Part[]): string =>
  parts
    .map(({ kind, metadata }) => `${kind}/${metadata?.name}`)
    .sort()
    .join(" ");
const setOf = (parts: readonly Part[]) => find<StatefulSet>(parts, "StatefulSet");
const containerOf = (parts: readonly Part[]) => setOf(parts).spec?.template.spec?.containers[0];
const documentOf = (name: string): string =>
  readFileSync(join(CHART, "../../docs/operating", name), "utf8");

/** What Kubernetes refuses to change. */
function fixedIn(parts: readonly Part[]) {
  const { selector, volumeClaimTemplates } = setOf(parts).spec ?? {};
  return { selector, volumeClaimTemplates };
}

/** What Kubernetes holds after Helm has installed `parts`. */
function installed(parts: readonly Part[], readyReplicas: number): Part[] {
  const given = parts.find(({ kind }) => kind === "StatefulSet") as StatefulSet;
  const annotations = {
    ...given.metadata?.annotations,
    "meta.helm.sh/release-name": "log",
  };
  const set = { ...given, metadata: { ...given.metadata, annotations }, status: { readyReplicas } };
  // The first claim is missing, as while a lost volume is replaced.
  const metadata = {
    ...set.spec?.volumeClaimTemplates?.[0]?.metadata,
    name: `data-${set.metadata.name}-1`,
  };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata };
  return [set, claim, ...parts.filter((part) => part !== given)];
}

/** Requests a path of a pod with the admin token. Undefined if the pod does not answer. */
function ask(parts: readonly Part[], pod: Pod, path: string, init: BunFetchRequestInit = {}) {
  const scheme = containerOf(parts)?.readinessProbe?.httpGet?.scheme;
  return fetch(`${scheme?.toLowerCase()}://${pod.host}:${pod.port("http")}${path}`, {
    headers: { authorization: `Bearer ${secretIn(parts, "log", "tokens")}` },
    redirect: "manual",
    ...init,
  }).catch(() => undefined);
}

const passes = (
  parts: readonly Part[],
  pod: Pod,
  probe: "liveness" | "readiness" | "startup",
  init = {},
) =>
  waitUntil(`the ${probe} probe passes`, async () => {
    const path = containerOf(parts)?.[`${probe}Probe`]?.httpGet?.path ?? "";
    return (await ask(parts, pod, path, { ...init, headers: {} }))?.ok;
  });

test("the chart has the version of the program", () => {
  const chart = YAML.parse(readFileSync(join(CHART, "Chart.yaml"), "utf8"));
  expect(chart).toMatchObject({ version, appVersion: version });
});

describe.if(hasTools("helm"))("the chart", () => {
  test("renders valid resources for one node and three, with and without its options", async () => {
    const [three, one, full] = await Promise.all([render({}), render({ nodes: 1 }), render(FULL)]);

    expect(namesOf(one)).toBe("Secret/log Service/log Service/log-nodes StatefulSet/log");
    expect(namesOf(three)).toBe(`PodDisruptionBudget/log ${namesOf(one)}`);
    expect(namesOf(full)).toBe(
      "ConfigMap/log-dashboard PodDisruptionBudget/log PodMonitor/log PrometheusRule/log Secret/log-user-billing " +
        "Secret/log-user-pod-monitor Service/log Service/log-0-outside Service/log-1-outside Service/log-2-outside Service/log-nodes StatefulSet/log",
    );
    const builtIn = [...three, ...one, ...full].filter((it) => !it.apiVersion?.includes("coreos"));
    expect(await typeErrorsOf(builtIn)).toBe("");
    expect(containerOf(full)?.env).toEqual(
      expect.arrayContaining([
        { name: "RF_BEARER_TOKENS", valueFrom: { secretKeyRef: { name: "own", key: "tokens" } } },
        { name: "RF_SEGMENT_BYTES", value: "16777216" },
        { name: "RF_DOCS_URL", value: "/manual" },
        { name: "RF_COMPRESS_FILES", value: "false" },
      ]),
    );
    expect(find(full, "PrometheusRule")).toHaveProperty(
      "spec",
      YAML.parse(documentOf("alerts.yml")),
    );
    expect(find<ConfigMap>(full, "ConfigMap", "log-dashboard").data).toEqual({
      "ayder.json": documentOf("dashboard.json"),
    });
    expect(find<Service>(full, "Service", "log-2-outside").spec).toMatchObject({
      selector: { "statefulset.kubernetes.io/pod-name": "log-2" },
      ports: [{ port: 9094, nodePort: 30_092 }],
    });

    // Pods that are not ready must start together and find each other.
    const { spec } = setOf(three);
    const names = find<Service>(three, "Service", spec?.serviceName).spec;
    expect(spec?.podManagementPolicy).toBe("Parallel");
    expect(names).toMatchObject({ clusterIP: "None", publishNotReadyAddresses: true });
    for (const { selector } of [names ?? {}, find<Service>(three, "Service").spec ?? {}])
      expect(selector).toEqual(spec?.template.metadata?.labels);
  });

  test("has the usual values, beside its own rules", async () => {
    const apart = { topologyKey: "zone" };
    const parts = await render({
      commonLabels: { team: "a", "app.kubernetes.io/name": "other" },
      podLabels: { mesh: "off" },
      priorityClassName: "high",
      affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [apart] } },
      podSecurityContext: { runAsUser: "", fsGroup: 7 },
      securityContext: { readOnlyRootFilesystem: false },
      extraVolumes: [{ name: "ca", configMap: { name: "ca" } }],
      extraVolumeMounts: [{ name: "ca", mountPath: "/etc/ca" }],
      initContainers: [{ name: "first", image: "busybox" }],
      restore: { from: "s3://a/b", mode: "borrow", to: "15m" },
      ingress: { host: "log.example", className: "nginx", tlsSecret: "web" },
      users: { audit: FULL.users.audit },
      monitoring: { podMonitor: true, user: "audit" },
    });

    expect(await typeErrorsOf(parts.filter((it) => !it.apiVersion?.includes("coreos")))).toBe("");
    for (const { metadata } of parts)
      expect(metadata?.labels).toMatchObject({ team: "a", "app.kubernetes.io/name": "ayder" });
    const { selector, volumeClaimTemplates, template } = setOf(parts).spec ?? {};
    expect({ selector, volumeClaimTemplates }).toEqual(fixedIn(await render({})));
    expect(template?.metadata?.labels).toEqual({
      ...selector?.matchLabels,
      team: "a",
      mesh: "off",
    });
    const mounts = expect.arrayContaining([{ name: "ca", mountPath: "/etc/ca" }]);
    expect(template?.spec).toMatchObject({
      priorityClassName: "high",
      affinity: {
        podAntiAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: [apart, { labelSelector: selector }],
        },
      },
      securityContext: { fsGroup: 7, runAsNonRoot: true },
      volumes: expect.arrayContaining([{ name: "ca", configMap: { name: "ca" } }]),
      initContainers: [
        { name: "first" },
        { args: expect.arrayContaining(["--borrow", "--to=15m"]), volumeMounts: mounts },
      ],
      containers: [
        {
          volumeMounts: mounts,
          securityContext: { readOnlyRootFilesystem: false, allowPrivilegeEscalation: false },
        },
      ],
    });
    expect(setOf(parts).spec?.template.spec?.securityContext).not.toHaveProperty("runAsUser");
    expect(find(parts, "Ingress")).toHaveProperty(
      "spec.rules.0.http.paths.0.backend.service.name",
      "log",
    );
    expect(find(parts, "PodMonitor")).toHaveProperty(
      "spec.podMetricsEndpoints.0.authorization.credentials",
      { name: "audit", key: "secret" },
    );
  });

  test("as a dependency it has names of its own", async () => {
    const parts = await renderParent({
      ayder: { enabled: true },
      jobs: { nodes: 1 },
      off: { enabled: false },
    });

    expect(namesOf(parts)).toBe(
      "PodDisruptionBudget/log-ayder Secret/log-ayder Secret/log-jobs Service/log-ayder Service/log-ayder-nodes " +
        "Service/log-jobs Service/log-jobs-nodes StatefulSet/log-ayder StatefulSet/log-jobs",
    );
    const selectorOf = (name: string) =>
      find<StatefulSet>(parts, "StatefulSet", name).spec?.selector;
    expect(selectorOf("log-ayder")).not.toEqual(selectorOf("log-jobs"));
  });

  test("a dependency has no default name beside other data of its release", async () => {
    const [plain, own] = await Promise.all([
      render({}, []),
      render({ fullnameOverride: "own" }, []),
    ]);
    const running = installed(plain, 3);
    const keep = { fullnameOverride: "log" };

    for (const stored of [running, running.slice(1)]) {
      await expect(renderParent({ events: {} }, stored)).rejects.toThrow("has data as log, ");
      expect(await renderParent({ events: keep }, stored)).toEqual(plain);
    }
    await expect(renderParent({ events: {} }, installed(own, 3))).rejects.toThrow("data as own, ");
    const disabled = installed(await renderParent({ jobs: {} }, []), 3).slice(1);
    await expect(renderParent({ jobs: {} }, [...running, ...disabled])).rejects.toThrow(
      "log and log-jobs, ",
    );
    const two = await renderParent({ events: keep, jobs: { fullnameOverride: "more" } }, running);
    expect(namesOf(two)).toEndWith("StatefulSet/log StatefulSet/more");
    expect(namesOf(await renderParent({ S3_log: {} }, []))).toEndWith("StatefulSet/log-s3-log");
  });

  test("a release of the chart itself cannot be renamed, and two dependencies cannot share a name", async () => {
    const own = { fullnameOverride: "own" };

    await expect(render(own, installed(await render({}, []), 3))).rejects.toThrow("cannot rename");
    await expect(renderParent({ events: own, jobs: own })).rejects.toThrow("has the name own too");
  });

  test("a restore is refused on volumes that it has not filled itself", async () => {
    const restore = { from: "s3://a/b", mode: "borrow" };
    const [plain, restored] = await Promise.all([render({}, []), render({ restore }, [])]);
    const other = { restore: { ...restore, to: "15m" } };

    expect(await render({ restore }, installed(restored, 3))).toEqual(restored);
    for (const stored of [
      installed(restored, 0),
      installed(plain, 3),
      installed(plain, 3).slice(1),
    ])
      await expect(render(other, stored)).rejects.toThrow("only empty volumes");
  });

  test("renders the same with only the values that 0.5.0 had, as after --reuse-values", async () => {
    const chart = testDirectory();
    cpSync(CHART, chart, { recursive: true, dereference: true });
    const values = YAML.parse(readFileSync(join(CHART, "values.yaml"), "utf8")) as Record<
      string,
      object
    >;
    const kept =
      /^(image|nodes|storage|resources|existingSecret|users|tls|outside|monitoring|env|envFrom|allowDegradedUpgrade|serviceAccountName|podAnnotations|nodeSelector|tolerations|requireSeparateMachines)$/;
    const old = Object.fromEntries(Object.entries(values).filter(([name]) => kept.test(name)));
    const monitoring = { ...old["monitoring"], user: undefined };
    writeFileSync(join(chart, "values.yaml"), JSON.stringify({ ...old, monitoring }));
    const given = { ...FULL, users: {}, image: { repository: "ayder" } };
    // The token of the PodMonitor is random.
    const fixed = (parts: readonly Part[]) => parts.filter(({ kind }) => kind !== "Secret");

    expect(fixed(await renderChart(chart, given))).toEqual(fixed(await render(given)));
  });

  test("passes lint as a release packs it, and then names the release's image", async () => {
    const addresses = { repository: "https://a.example/b/c", registry: "r.example:5000/b" };
    const packed = await packChart(testDirectory(), version, addresses);

    const [lint, text] = await Promise.all([
      helm(["lint", "--strict", packed], FULL),
      helm(["template", "log", packed], FULL),
    ]);

    expect(lint).toContain("0 chart(s) failed");
    expect(text).toContain(`image: "r.example:5000/b/ayder:${version}"`);
    expect(text).toContain("AyderNodeDown");
  });

  test("an upgrade keeps the secrets and the pods, and is refused if it would stop the cluster", async () => {
    const first = await render({ users: USERS }, []);
    const [running, degraded] = [installed(first, 3), installed(first, 2)];
    const only = (...kinds: string[]) => running.filter(({ kind = "" }) => kinds.includes(kind));

    expect(await render({ users: USERS }, running)).toEqual(first);
    expect(await render({ users: USERS, allowDegradedUpgrade: true }, degraded)).toEqual(first);
    await expect(render({}, degraded)).rejects.toThrow("One node is not ready");
    await expect(render({ tls: FULL.tls }, running)).rejects.toThrow("with and without TLS");
    await expect(render({}, only("StatefulSet"))).rejects.toThrow("The Secret log is missing");
    await expect(render({ nodes: 1 }, only("PersistentVolumeClaim"))).rejects.toThrow("nodes=3");
  });

  test.each([
    ["image.repository", { image: {} }],
    ["nodes", { nodes: 2 }],
    ["replicas", { replicas: 3 }],
    ["{i}", { outside: { advertise: "kafka.example:9094" } }],
    ["plain text", { outside: FULL.outside }],
    ["ingress.tlsSecret", { ingress: { host: "log.example" } }],
    ["restore.mode", { restore: { from: "s3://a/b" } }],
    ["users.billing.read", { users: USERS, monitoring: { user: "billing" } }],
    ["users.a.existingSecret", { users: { a: { secret: "visible" } } }],
  ])("refuses values with a message that has %s", async (words, values) => {
    await expect(render(values)).rejects.toThrow(words);
  });

  test.each([1, 3])(
    "with nodes=%d and no TLS, takes writes and links to its manual",
    async (nodes) => {
      const parts = await render({ nodes });
      const pods = preparePods(parts, loopbackNetwork(nodes).hosts);
      await using stack = new AsyncDisposableStack();
      for (const pod of pods) stack.use(pod.start());

      for (const pod of pods) {
        await passes(parts, pod, "readiness");
        const reply = await ask(parts, pod, "/broker/topics/t/produce", {
          method: "POST",
          body: "x",
        });
        expect(await reply?.json()).toMatchObject({ ok: true });
        const refusal = await ask(parts, pod, "/broker/topics", { headers: {} });
        const { docs } = ((await refusal?.json()) ?? {}) as { docs: string };
        expect(docs).toStartWith("/docs/");
        expect((await ask(parts, pod, docs, { redirect: "follow" }))?.status).toBe(200);
      }
    },
  );

  test("a restarted pod holds the roll while another node still dials its old address", async () => {
    const users = { prometheus: { read: ["*"] } };
    const parts = await render({
      users,
      monitoring: { user: "prometheus" },
    });
    const { hosts } = loopbackNetwork(4);
    const [leader, other, restarted] = preparePods(parts, hosts) as [Pod, Pod, Pod];
    await using stack = new AsyncDisposableStack();
    const nodes = [leader, other, restarted].map((pod) => stack.use(pod.start()));
    for (const pod of [leader, other, restarted]) await passes(parts, pod, "startup");
    const probe = async (pod: Pod) =>
      (await ask(parts, pod, containerOf(parts)?.startupProbe?.httpGet?.path ?? ""))?.status;

    await Promise.all([nodes[1]?.kill("SIGTERM"), nodes[2]?.kill("SIGTERM")]);
    const RF_HA_NODES =
      other.env["RF_HA_NODES"]?.replace(`${restarted.host}:`, `${hosts[3]}:`) ?? "";
    stack.use(restarted.start());
    await passes(parts, restarted, "readiness");
    const stale = stack.use(other.start({ RF_HA_NODES }));
    await passes(parts, other, "readiness");

    expect([await probe(restarted), await probe(other), await probe(leader)]).toEqual([
      503, 503, 200,
    ]);
    await stale.kill("SIGTERM");
    stack.use(other.start());
    for (const pod of [other, restarted]) await passes(parts, pod, "startup");
    const authorization = `Bearer ${secretIn(parts, "log-user-prometheus", "secret")}`;
    expect((await ask(parts, leader, "/metrics_all", { headers: {} }))?.status).toBe(401);
    expect((await ask(parts, leader, "/metrics_all", { headers: { authorization } }))?.status).toBe(
      200,
    );
  });

  test.if(hasMinio()).each([1, 3])(
    "with nodes=%d, restores from a bucket into empty volumes, and never over a cluster",
    async (count) => {
      await using minio = await startMinio();
      using place = bucketPlace(minio, "chart");
      {
        await using lost = await place.start("lost");
        await createTopic(lost.url, "orders", 1);
        await produce(lost.url, { topic: "orders", partition: 0 }, "before");
        await place.shipped(lost.url);
      }
      const { env } = place;
      const parts = await render({
        nodes: count,
        env,
        restore: { from: place.url, mode: "take-over" },
      });
      const [first, ...others] = preparePods(parts, loopbackNetwork(count).hosts) as [
        Pod,
        ...Pod[],
      ];
      await using stack = new AsyncDisposableStack();
      const valuesOn = (pod: Pod) =>
        waitUntil("the node answers reads", async () => {
          const reply = await ask(
            parts,
            pod,
            "/broker/consume/orders/g/0?consistency=linearizable",
          );
          return reply?.ok
            ? (await reply.json()).messages.map(({ value }: { value: string }) => value)
            : undefined;
        });

      const restoring = first.init();
      for (const pod of others) {
        expect((await pod.init()).out).toContain("copies the data from log-0");
        stack.use(pod.start());
      }
      expect(await restoring).toMatchObject({ code: 0, out: expect.stringContaining("Restored") });
      const node = stack.use(first.start());
      await waitUntil("all nodes vote", async () => {
        const { membership } = (await (await ask(parts, first, "/ha/membership"))?.json()) ?? {};
        return (
          membership?.nodes.filter((it: { is_voter: boolean }) => it.is_voter).length === count
        );
      });
      const post = { method: "POST", body: "after" };
      await waitUntil(
        "a write succeeds",
        async () =>
          (await ask(parts, first, "/broker/topics/orders/produce?idempotency_key=a", post))?.ok,
      );
      for (const pod of [first, ...others])
        expect(await valuesOn(pod)).toEqual(["before", "after"]);

      await node.kill("SIGKILL");
      expect((await first.init()).out).toContain("belongs to a node");
      if (count === 1) return;
      rmSync(join(first.volume, "log"), { recursive: true });
      expect((await first.init()).out).toContain("the cluster exists on log-1, log-2");
      stack.use(first.start());
      expect(await valuesOn(first)).toEqual(["before", "after"]);
    },
  );

  test("three nodes with TLS and a user keep all writes when the leader dies and loses its volume", async () => {
    const { hosts } = loopbackNetwork(3);
    const out = testDirectory();
    const names = ["log-1", "log-2", ...hosts].join();
    await runCommand(["certs", "--out", out, "--nodes", "log-0", "--hosts", names]);
    const read = (name: string): string => readFileSync(join(out, name), "utf8");
    const tls = { ca: read("ca.pem") };
    const certificate = {
      kind: "Secret",
      metadata: { name: "certificate" },
      data: {
        "ca.crt": btoa(tls.ca),
        "tls.crt": btoa(read("log-0.pem")),
        "tls.key": btoa(read("log-0.key")),
      },
    };
    const values = {
      users: USERS,
      tls: FULL.tls,
      outside: { advertise: "log-{i}.log-nodes.shop.svc:9094" },
      monitoring: { podMonitor: true },
    };
    const parts = [...(await render(values)), certificate];
    const pods = preparePods(parts, hosts) as [Pod, Pod, Pod];
    await using stack = new AsyncDisposableStack();

    const nodes = [stack.use(pods[0].start())];
    await passes(parts, pods[0], "liveness", { tls });
    expect((await ask(parts, pods[0], "/ready", { tls }))?.status).toBe(503);
    nodes.push(stack.use(pods[1].start()), stack.use(pods[2].start()));
    for (const pod of pods) await passes(parts, pod, "readiness", { tls });

    const sent: string[] = [];
    const password = secretIn(parts, "log-user-billing", "secret");
    const write = async (round: string, running: readonly Pod[]): Promise<void> => {
      for (const pod of running) {
        const body = `${round} ${pod.host}`;
        const path = `/broker/topics/orders/produce?partition=0&idempotency_key=k${sent.length}`;
        const post = () => ask(parts, pod, path, { method: "POST", body, tls });
        await waitUntil("a write succeeds", async () => (await post())?.ok);
        sent.push(body);
      }
      for (const listener of ["kafka", "kafka-outside"]) {
        const brokers = running.map((pod) => `${pod.host}:${pod.port(listener)}`);
        const kafka = new Kafka({
          brokers,
          ssl: tls,
          sasl: { mechanism: "plain", username: "billing", password },
          logLevel: logLevel.NOTHING,
          retry: { retries: 100, initialRetryTime: 50, maxRetryTime: 250 },
        });
        const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
        const admin = kafka.admin();
        stack.defer(() => producer.disconnect());
        stack.defer(() => admin.disconnect());
        await Promise.all([producer.connect(), admin.connect()]);
        const value = `${round} ${listener}`;
        await producer.send({ topic: "orders", messages: [{ value, partition: 0 }] });
        sent.push(value);
        const told = (await admin.describeCluster()).brokers;
        expect(new Set(told.map(({ port }) => port))).toEqual(new Set([pods[0].port(listener)]));
      }
    };
    await write("before", pods);

    const scraper = "log-user-pod-monitor";
    expect(JSON.stringify(find(parts, "PodMonitor"))).toContain(
      `"credentials":{"name":"${scraper}"`,
    );
    expect((await ask(parts, pods[0], "/metrics_all", { tls, headers: {} }))?.status).toBe(401);
    const headers = { authorization: `Bearer ${secretIn(parts, scraper, "secret")}` };
    const leader = await waitUntil("a node leads", async () => {
      for (const pod of pods) {
        const metrics = await (await ask(parts, pod, "/metrics_all", { tls, headers }))?.text();
        if (/^ramforge_ha_role\S* 0$/m.test(metrics ?? "")) return pod;
      }
      return undefined;
    });
    await nodes[pods.indexOf(leader)]?.kill("SIGKILL");
    await write(
      "after",
      pods.filter((pod) => pod !== leader),
    );

    rmSync(join(leader.volume, "log"), { recursive: true });
    stack.use(leader.start());
    await passes(parts, leader, "readiness", { tls });
    const path = "/broker/consume/orders/g/0?consistency=linearizable";
    const { messages } = await waitUntil("the node answers reads", async () => {
      const reply = await ask(parts, leader, path, { tls });
      return reply?.ok ? ((await reply.json()) as { messages: { value: string }[] }) : undefined;
    });
    expect([...new Set(messages.map(({ value }) => value))]).toEqual(sent);
  });
});
