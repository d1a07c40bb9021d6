// The OpenTelemetry Collector with the components that the page uses. Go builds it once, into `.tools/otelcol`.

import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { hasTools, isAvailable } from "../available.ts";
import { field, type Place, printed, run, type Sender } from "./sender.ts";

const FOLDER = join(import.meta.dir, "../../../.tools/otelcol");
const PROGRAM = join(FOLDER, "otelcol");
/** The Collector's stable modules have versions of their own. */
const [VERSION, STABLE_VERSION] = ["0.165.0", "1.71.0"];
const CORE = "go.opentelemetry.io/collector";
const CONTRIB = "github.com/open-telemetry/opentelemetry-collector-contrib";
const MANIFEST = JSON.stringify({
  dist: { name: "otelcol", version: VERSION, output_path: "." },
  receivers: [{ gomod: `${CONTRIB}/receiver/filelogreceiver v${VERSION}` }],
  processors: [{ gomod: `${CORE}/processor/batchprocessor v${VERSION}` }],
  exporters: [{ gomod: `${CORE}/exporter/otlphttpexporter v${VERSION}` }],
  providers: ["file", "env"].map((name) => ({
    gomod: `${CORE}/confmap/provider/${name}provider v${STABLE_VERSION}`,
  })),
});

async function build(): Promise<boolean> {
  const stamp = join(FOLDER, "installed");
  if (
    (await Bun.file(stamp)
      .text()
      .catch(() => "")) === MANIFEST
  )
    return true;
  if (!hasTools("go")) return false;
  await Bun.write(join(FOLDER, "manifest.yaml"), MANIFEST);
  const builder = `${CORE}/cmd/builder@v${VERSION}`;
  const { exitCode } = await $`go run ${builder} --config manifest.yaml`.cwd(FOLDER).nothrow();
  if (exitCode === 0) await Bun.write(stamp, MANIFEST);
  return isAvailable("the OpenTelemetry Collector", exitCode === 0);
}

/** Starts the Collector with these configurations merged, and without the fixed port for its own metrics. */
export function startCollector(place: Place, ...configs: readonly string[]): AsyncDisposable {
  const all = [...configs, "service: { telemetry: { metrics: { level: none } } }"];
  for (const [i, config] of all.entries()) writeFileSync(join(place.folder, `config${i}`), config);
  return run(place, [PROGRAM, ...all.map((_, i) => `--config=file:config${i}`)]);
}

/** The Collector, which follows a file of JSON lines. */
export const collector: Sender = {
  name: "OpenTelemetry Collector",
  topic: "logs",
  isInstalled: await build(),
  retries: true,
  version: () => $`${PROGRAM} --version`.text(),
  async start(place) {
    const lineOf = (message: string) =>
      `${JSON.stringify({ level: "info", service: "shop", message })}\n`;
    return {
      ...startCollector(place, printed("otelcol", place)),
      send: (names) => appendFileSync(join(place.folder, "app.log"), names.map(lineOf).join("")),
    };
  },
  namesOf: field("attributes", "message"),
};
