// Applications with OpenTelemetry's SDKs, which only the environment configures. For each line of its input, each makes a span
// with a log record and two measurements in it.

import { join } from "node:path";
import { $ } from "bun";
import { hasTools } from "../available.ts";
import { fromNpm, fromPip, python } from "../packages.ts";
import { npmVersion, type Place, printed, run, type Sender } from "./sender.ts";

const PYTHON_APP = `
import sys
from opentelemetry._logs import SeverityNumber
from opentelemetry.exporter.otlp.proto.http._log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk._logs import LoggerProvider
from opentelemetry.sdk._logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
traces, logs = TracerProvider(), LoggerProvider()
traces.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
logs.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter()))
meter = MeterProvider([PeriodicExportingMetricReader(OTLPMetricExporter())]).get_meter("app")
orders, latency = meter.create_counter("orders"), meter.create_histogram("latency")
attributes = {"city": "Köln"}
for line in sys.stdin:
    with traces.get_tracer("app").start_as_current_span(line.strip(), attributes=attributes):
        logs.get_logger("app").emit(body=line.strip(), severity_number=SeverityNumber.ERROR, attributes=attributes)
        orders.add(3, attributes)
        latency.record(7.5, attributes)`;

const JAVASCRIPT_APP = `
const { createInterface } = require("node:readline");
const { diag, DiagConsoleLogger, DiagLogLevel, metrics, trace } = require("@opentelemetry/api");
const { logs } = require("@opentelemetry/api-logs");
const { NodeSDK } = require("@opentelemetry/sdk-node");
diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);
const sdk = new NodeSDK();
sdk.start();
const meter = metrics.getMeter("app");
const [orders, latency] = [meter.createCounter("orders"), meter.createHistogram("latency")];
const attributes = { city: "Köln" };
createInterface({ input: process.stdin })
  .on("line", (line) =>
    trace.getTracer("app").startActiveSpan(line, { attributes }, (span) => {
      logs.getLogger("app").emit({ body: line, severityNumber: 17, attributes });
      orders.add(3, attributes);
      latency.record(7.5, attributes);
      span.end();
    }),
  )
  .on("close", () => sdk.shutdown());`;

/** An SDK with its application. */
interface Sdk extends Sender {
  /** Runs the application for one line, with only the page's endpoint and token, and `env`. Returns its output. */
  readonly sendOnce: (place: Place, line: string, env: object) => Promise<string>;
}

function sdk(
  own: Pick<Sender, "name" | "isInstalled" | "version">,
  command: readonly string[],
  paths: object,
): Sdk {
  const variablesOf = (place: Place, pattern: RegExp) =>
    Object.fromEntries(
      printed("opentelemetry", place)
        .matchAll(pattern)
        .map(([, name, value]) => [name, value]),
    );
  return {
    ...own,
    topic: "telemetry",
    retries: true,
    start: async (place) =>
      run(place, command, { ...variablesOf(place, /^(\w+)=(.*)$/gm), ...paths }),
    namesOf: (values) =>
      values
        .map((value) => JSON.parse(`${value}`))
        .filter(({ signal }) => signal === "traces")
        .map(({ name }) => name),
    sendOnce: (place, line, env) =>
      $`echo ${line} | ${command} 2>&1`
        .env({
          ...variablesOf(place, /^(\w+_(?:ENDPOINT|HEADERS))=(.*)$/gm),
          ...{ PATH: process.env["PATH"], OTEL_SERVICE_NAME: "shop", ...paths, ...env },
        })
        .cwd(place.folder)
        .nothrow()
        .text(),
  };
}

const [npm, pip] = await Promise.all([
  fromNpm(
    "opentelemetry",
    "@opentelemetry/api@1.9.1 @opentelemetry/api-logs@0.223.3 @opentelemetry/sdk-node@0.223.3",
  ),
  fromPip("senders", "opentelemetry-sdk==1.45.2 opentelemetry-exporter-otlp-proto-http==1.45.2"),
]);

/** The SDK for Python. */
export const pythonSdk = sdk(
  {
    name: "OpenTelemetry's SDK for Python",
    isInstalled: pip !== "",
    version: () => $`cat ${pip}/opentelemetry/sdk/version/__init__.py | grep __version__`.text(),
  },
  [python, "-c", PYTHON_APP],
  { PYTHONPATH: pip },
);

/** The SDK for JavaScript, on Node.js. */
export const javaScriptSdk = sdk(
  {
    name: "OpenTelemetry's SDK for JavaScript",
    isInstalled: npm !== "" && hasTools("node"),
    version: () => npmVersion(npm, "@opentelemetry/core"),
  },
  ["node", "-e", JAVASCRIPT_APP],
  { NODE_PATH: join(npm, "node_modules") },
);
