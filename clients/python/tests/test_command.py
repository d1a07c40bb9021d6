"""What is particular to Python in `ayder-worker`."""

import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

MODULE = """
import asyncio, multiprocessing, os, re, subprocess, sys, time
task = tasks.task(attempts=1, result_ttl=60, on_dead=lambda _, __, txn: txn.add(f"{tasks.name}/n"))
@task
async def sound():
    tasks.current.progress(1)
    tasks.current.txn.add(f"{tasks.name}/n", 10).schedule(tasks.name, "later", every=3600)
    return "é"
@task
def leave():
    sys.exit(3)
@task
def fail():
    raise KeyError("k")
@task
def terminate():
    os.kill(os.getpid(), 15)
    fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[20])
    fork.start(), fork.terminate(), fork.join()
    (program := subprocess.Popen(["sleep", "20"])).terminate()
    return fork.exitcode, program.wait()
@task
def hold_the_gil():
    subprocess.Popen(["sleep", "60"])
    print("began", flush=True)
    re.match("(a+)+b", "a" * 32)
def shutdown():
    print("shutdown")
"""


@pytest.fixture
def command(node, name, tmp_path):
    @contextmanager
    def start(client, *words):
        head = f"import ayder\ntasks = ayder.{client}({node.url!r}).tasks({name!r})"
        (tmp_path / "jobs.py").write_text(head + MODULE)
        line = [sys.executable, "-m", "ayder._command", *words, "--processes=1"]
        with subprocess.Popen(line, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as worker:
            try:
                yield worker
            finally:
                worker.kill()

    return start


@pytest.mark.parametrize(("client", "target"), [("Ayder", "jobs"), ("AsyncAyder", "jobs.py:tasks")])
def test_tasks_end_in_a_child_as_in_one_process(ayder, name, command, client, target):
    sound, _, fail, terminate = map(ayder.tasks(name).send, ("sound", "leave", "fail", "terminate"))

    with command(client, target, "--until-empty") as worker:
        output = worker.communicate(timeout=60)[0]

    assert (worker.returncode, output.count("shutdown")) == (0, 3)
    assert 'reason="Its process exited with code 3"' in output
    assert (sound.result(0), sound.progress(), terminate.result(0)) == ("é", 1, [-15, -15])
    assert ", in fail\n" in fail.status().error.message
    assert ayder.keys.get(f"{name}/n").json() == 12


@pytest.mark.parametrize("numbers", [[signal.SIGKILL], [signal.SIGINT, signal.SIGTERM]])
def test_a_child_that_holds_the_gil_ends_with_its_programs(ayder, name, command, numbers):
    handle = ayder.tasks(name).send("hold_the_gil")

    with command("Ayder", "jobs") as worker:
        assert "began\n" in worker.stdout
        for number in numbers:
            worker.send_signal(number)
        worker.communicate(timeout=15)  # Each of them holds the pipe open.

    expected = (-9, 1) if signal.SIGKILL in numbers else (0, 0)
    assert (worker.returncode, handle.status().attempts) == expected
