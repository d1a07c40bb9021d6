"""One trace through the Python and the JavaScript client, with OpenTelemetry's own SDKs."""

import json
import subprocess
from pathlib import Path

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from ayder import Ayder, AyderError

ROOT = Path(__file__).parents[3]
PROGRAM = """
import * as otel from "@opentelemetry/api";
import * as sdk from "@opentelemetry/sdk-trace";

const [library, url, name] = process.argv.slice(1);
const { Ayder } = await import(library);
const exporter = new sdk.InMemorySpanExporter();
const spanProcessors = [new sdk.SimpleSpanProcessor({ exporter })];
otel.trace.setGlobalTracerProvider(new sdk.TracerProvider({ spanProcessors }));
const ayder = new Ayder({ nodes: [url], trace: otel });
ACTION;
console.log(JSON.stringify(exporter.getFinishedSpans().map((span) => ({
  name: span.name,
  trace: span.spanContext().traceId,
  id: span.spanContext().spanId,
  parent: span.parentSpanContext?.spanId ?? null,
  links: span.links.map((link) => link.context.spanId),
  attributes: span.attributes,
}))));
"""


@pytest.fixture
def spans(monkeypatch):
    """The global provider can be set only once in a process, so this leaves it alone."""
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    return exporter.get_finished_spans


@pytest.fixture
def javascript(node, name, tmp_path):
    """Runs a statement on Node, and returns its spans."""
    library = tmp_path / "client.mjs"
    build = [
        ROOT / "node_modules/.bin/bun",
        "build",
        "src/client/mod.ts",
        "--outfile",
        library,
    ]
    subprocess.run(build, cwd=ROOT, check=True, timeout=60)

    def run(action):
        program = PROGRAM.replace("ACTION", action)
        command = ["node", "--input-type=module", "-e", program, library, node.url, name]
        return json.loads(subprocess.check_output(command, cwd=ROOT, timeout=60))

    return run


def described(span):
    return {
        "name": span.name,
        "trace": f"{span.context.trace_id:032x}",
        "id": f"{span.context.span_id:016x}",
        "parent": span.parent and f"{span.parent.span_id:016x}",
        "links": [f"{link.context.span_id:016x}" for link in span.links],
        "attributes": dict(span.attributes),
    }


def test_one_trace_goes_from_node_to_python_and_back(node, name, spans, javascript):
    ayder, back = Ayder(node.url, trace=True), f"{name}.back"

    [node_send] = javascript("await ayder.produce(name, 1)")
    ayder.work(name, "q", lambda *_: ayder.produce(back, 2), until_empty=True).wait()
    [node_job] = javascript(
        "await ayder.work(`${name}.back`, 'q', () => {}, { untilEmpty: true }).done"
    )

    python_send, python_job = map(described, spans())
    chain = [node_send, python_job, python_send, node_job]
    names = [f"send {name}", f"process {name}", f"send {back}", f"process {back}"]
    assert [span["name"] for span in chain] == names
    assert {span["trace"] for span in chain} == {node_send["trace"]}
    assert [span["parent"] for span in chain] == [None, *(span["id"] for span in chain[:-1])]
    assert [span["links"] for span in chain] == [[], [node_send["id"]], [], [python_send["id"]]]
    for first, second in (node_send, python_send), (python_job, node_job):
        assert first["attributes"] | {"messaging.destination.name": back} == second["attributes"]


def test_a_failure_marks_its_span(node, name, spans):
    ayder = Ayder(node.url, trace=True)
    ayder.produce(name, 1)
    with pytest.raises(AyderError):
        ayder.produce(name, 1, headers={"big": "x" * 16_350})
    ayder.work(name, "q", lambda *_: 1 / 0, until_empty=True, queue={"max_attempts": 1}).wait()

    types = [span.attributes.get("error.type") for span in spans()]
    assert types == [None, "invalid_parameter", "ZeroDivisionError"]
    assert [span.status.is_ok for span in spans()] == [True, False, False]
    assert [event.name for event in spans()[2].events] == ["exception"]


def test_a_transaction_is_repeated_under_its_key_in_another_span(node, name, spans):
    ayder = Ayder(node.url, trace=True)
    ayder.topics.create(name)

    def attempt():
        span = trace.get_tracer("shop").start_as_current_span("request")
        with span, ayder.transact(idempotency_key=name) as txn:
            txn.produce(name, 1)
        return txn.result.duplicate

    assert [attempt(), attempt()] == [False, True]
    stored = next(ayder.tail(name, start="earliest"))
    assert described(spans()[0])["id"] in stored.headers["traceparent"]


def test_a_time_limit_marks_the_span_of_a_handler_that_returns(node, name, spans, until):
    ayder = Ayder(node.url, trace=True)
    ayder.produce(name, 1)
    options = {"timeout": 0.1, "until_empty": True, "queue": {"max_attempts": 1}}

    ayder.work(name, "q", lambda job, _: job.aborted.wait(), **options).wait()

    [span] = until(lambda: [one for one in spans() if one.name == f"process {name}"])
    assert span.attributes["error.type"] == "handler_timeout"


def test_a_task_continues_the_trace_of_its_send(node, name, spans):
    tasks = Ayder(node.url, trace=True).tasks(name)
    tasks.task(lambda: None, name="nothing").send()

    tasks.work(until_empty=True).wait()

    send, process = spans()
    assert (send.name, process.name) == (f"send {name}.normal", f"process {name}.normal")
    assert process.parent.span_id == send.context.span_id


def test_an_idle_worker_makes_no_spans(node, name, spans, until):
    ayder = Ayder(node.url, trace=True)
    with ayder.work(name, "q", print):
        until(lambda: any(one.waiting_workers for one in ayder.queues.list(name)))
        ayder.produce(f"{name}.other", 1)

    assert [span.name for span in spans()] == [f"send {name}.other"]
