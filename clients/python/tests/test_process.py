"""Forks, signals, TLS, traces, and the private node."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from ayder import Ayder, AyderError
from ayder.testing import start_node


def python(node, name, program):
    head = f"from ayder import *\nurl, name = {node.url!r}, {name!r}\n"
    return subprocess.Popen([sys.executable, "-c", head + program], stdout=subprocess.PIPE)


def test_a_client_that_was_used_before_a_fork_works_on_both_sides(node, name):
    program = """
import gc, os
ayder = Ayder(url)
ayder.produce(name, 0, partition=0)
records = ayder.tail(name, start="earliest")
next(records)
children = []
for _ in range(3):
    if (pid := os.fork()) == 0:
        del records
        for n in range(50):
            ayder.produce(name, n, partition=0)
            gc.collect(0)
        raise SystemExit
    children.append(pid)
assert [os.waitpid(pid, 0)[1] for pid in children] == [0, 0, 0]
assert [next(records).offset for _ in range(150)] == list(range(1, 151))
print(ayder.produce(name, 0, partition=0).offset)
"""
    assert python(node, name, program).communicate(timeout=60)[0] == b"151\n"


BLOCKING = """
import time
def slow(job, txn):
    print("began", flush=True)
    time.sleep(1)
    txn.add(f"{name}/done")
ayder = Ayder(url)
other, worker = ayder.consume(f"{name}.other", "g", print), ayder.work(name, "q", slow)
other.wait()
worker.wait()
"""
ASYNC = """
import asyncio
async def slow(job, txn):
    print("began", flush=True)
    await asyncio.sleep(1)
    txn.add(f"{name}/done")
async def main():
    ayder = AsyncAyder(url)
    both = ayder.consume(f"{name}.other", "g", print), ayder.work(name, "q", slow)
    await asyncio.gather(*(one.wait() for one in both))
asyncio.run(main())
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("program", [BLOCKING, ASYNC], ids=["blocking", "asyncio"])
def test_a_signal_lets_the_job_in_hand_finish(node, name, program, number):
    node.client.produce_many(name, [1, 2])
    with python(node, name, program) as child:
        child.stdout.readline()
        child.send_signal(number)
        assert child.wait(60) == 0

    assert node.client.keys.get(f"{name}/done").json() == 1
    assert node.client.queues.get(name, "q").ready == 1


def test_an_untrusted_certificate_is_an_error_at_once(tmp_path):
    command = ["certs", "--out", tmp_path, "--nodes", "n", "--hosts", "127.0.0.1"]
    subprocess.run([os.environ["AYDER_BIN"], *command], check=True, capture_output=True)
    with start_node({"RF_TLS_CERT": tmp_path / "n.pem", "RF_TLS_KEY": tmp_path / "n.key"}) as node:
        with pytest.raises(AyderError, match="certificate verify failed") as caught:
            Ayder(node.url, timeout=600).produce("t", 1)

        assert (caught.value.code, caught.value.is_outcome_unknown) == ("untrusted", False)
        assert Ayder(node.url, verify=tmp_path / "ca.pem").produce("t", 1).offset == 0


def test_a_job_continues_its_producer_s_trace_and_a_page_links_to_it(node, name, until):
    provider, spans = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
    ayder = Ayder(node.url, trace=True)
    ayder.topics.create(f"{name}.out")
    ayder.produce(name, 1)
    node.client.produce(f"{name}.plain", 1)

    ayder.work(name, "q", lambda _, txn: txn.produce(f"{name}.out", 2), until_empty=True).wait()
    with ayder.consume(name, "g", lambda *_: None):
        until(lambda: len(spans.get_finished_spans()) == 3)

    sent, job, page = spans.get_finished_spans()
    assert (sent.name, job.name) == (f"send {name}", f"process {name}")
    assert (job.parent.span_id, page.parent) == (sent.context.span_id, None)
    assert [one.links[0].context.span_id for one in (job, page)] == [sent.context.span_id] * 2
    result = next(ayder.tail(f"{name}.out", start="earliest"))
    assert f"{job.context.span_id:016x}" in result.headers["traceparent"]
    assert next(ayder.tail(f"{name}.plain", start="earliest")).headers == {}


def test_the_fixture_gives_an_empty_node(ayder_node):
    assert list(ayder_node.client.topics.list()) == []
    assert ayder_node.kafka.startswith("127.0.0.1:")


def test_a_node_that_cannot_start_says_why_and_leaves_nothing(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    for settings, cause in (({"RF_SEGMENT_BYTES": 1}, "SEGMENT"), ({"RF_TYPO": 1}, "RF_TYPO")):
        with pytest.raises(RuntimeError, match=cause):
            start_node(settings)
    assert list(Path(tmp_path).iterdir()) == []

    monkeypatch.delenv("AYDER_BIN")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(RuntimeError, match="set AYDER_BIN"):
        start_node()


@pytest.mark.parametrize(("settings", "delay"), [({}, 0), ({"RF_GROUP_INITIAL_DELAY_MS": 5}, 5)])
def test_groups_have_no_delay(tmp_path, monkeypatch, settings, delay):
    binary = tmp_path / "ayder"
    binary.write_text(f"""#!/bin/sh
echo "$RF_GROUP_INITIAL_DELAY_MS" > "{tmp_path}/delay"
exec "{os.path.abspath(os.environ["AYDER_BIN"])}"
""")
    binary.chmod(0o755)
    monkeypatch.setenv("AYDER_BIN", str(binary))

    with start_node(settings):
        assert int((tmp_path / "delay").read_text()) == delay
