"""The parent's side of `--processes`: keeps children ready, and runs each call in one of them."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from time import monotonic, time_ns

from .._errors import AyderError, ChildFailure
from .._job import RELEASE, Hold
from .._log import log
from .._records import Wire
from .._runtime import in_thread, runtime
from .._service import Attempt
from .._tasks.call import Call
from .._tasks.definition import GROUP
from .application import EXIT_SECONDS, SHUTDOWN_SECONDS
from .channel import Channel
from .options import Options
from .process import Launch, Process, describe_exit

LOOK_SECONDS = 0.05
# A signal can hit a child while it loads, through no fault of the module.
KILLED_STARTS_MAX = 3


class _Child:
    def __init__(self, process: Process, channel: Channel) -> None:
        self.process, self.channel = process, channel
        self.was_ready = self.is_dismissed = False
        self.tasks = 0
        self.reply: asyncio.Future[Wire] | None = None
        self.set_clock: Callable[[bool], None] = lambda _: None

    def answer(self, reply: Wire) -> None:
        if self.reply is not None and not self.reply.done():
            self.reply.set_result(reply)


class Pool:
    """Runs on the private loop."""

    def __init__(self, launch: Launch, tasks: str, options: Options) -> None:
        self._launch, self._tasks, self._options = launch, tasks, options
        self._children: set[_Child] = set()
        self._ready: set[_Child] = set()
        self._places: list[asyncio.Task[None]] = []
        self._is_full = asyncio.Event()

    @property
    def size(self) -> int:
        return len(self._ready)

    async def open(
        self, stopping: asyncio.Event, wake: Callable[[], None], fail: Callable[[Exception], None]
    ) -> None:
        self._stopping, self._wake, self._fail = stopping, wake, fail
        self._places = [runtime().spawn(self._fill()) for _ in range(self._options.processes)]
        await self._is_full.wait()

    async def close(self) -> None:
        for child in self._children:
            self._dismiss(child, is_orderly=child.was_ready and child.reply is None)
        await asyncio.gather(*self._places)

    async def _fill(self) -> None:
        """Keeps one place filled."""
        failures = 0
        try:
            while not self._stopping.is_set():
                was_ready, code = await self._live()
                failures = 0 if was_ready else failures + 1
                is_hopeless = failures and (code >= 0 or failures == KILLED_STARTS_MAX)
                if is_hopeless and not self._stopping.is_set():
                    raise ChildProcessError(f"A child {describe_exit(code)} while it loaded")
        except Exception as error:
            self._fail(error)

    async def _live(self) -> tuple[bool, int]:
        # Under gevent, only the main thread can start a process.
        process = await in_thread(lambda: Process(self._launch, self._tasks))
        child = _Child(process, await Channel.open(process.socket))
        self._children.add(child)
        if self._stopping.is_set():
            self._dismiss(child, is_orderly=False)
        listening = asyncio.create_task(self._listen(child))
        code = await in_thread(process.wait)
        was_expected, child.is_dismissed = child.is_dismissed, True
        self._ready.discard(child)
        # Its last reply may be unread. But a fork of it may also keep the socket open.
        await asyncio.wait([listening], timeout=1)
        child.channel.close()
        self._children.discard(child)
        if child.was_ready and child.reply is None and not was_expected:
            log.warning("An idle child %s", describe_exit(code))
        child.answer({"is_lost": True, "failure": {"reason": f"Its process {describe_exit(code)}"}})
        return child.was_ready, code

    async def _listen(self, child: _Child) -> None:
        while message := await child.channel.receive():
            if message["kind"] == "done":
                child.answer(message)
            elif message["kind"] == "clock":
                child.set_clock(message["runs"])
            elif not child.is_dismissed:
                child.was_ready = True
                self._ready.add(child)
                if self.size == self._options.processes:
                    self._is_full.set()
                self._wake()
        self._ready.discard(child)
        self._kill_later(child)

    def _kill_later(self, child: _Child) -> None:
        asyncio.get_running_loop().call_later(SHUTDOWN_SECONDS + EXIT_SECONDS, child.process.kill)

    def _dismiss(self, child: _Child, is_orderly: bool) -> None:
        self._ready.discard(child)
        child.is_dismissed = True
        if is_orderly:
            child.channel.send("exit")
            self._kill_later(child)
        else:
            child.process.kill()

    async def run(self, hold: Hold, call: Call, seconds: float) -> BaseException | None:
        job, options, limit = hold.job, self._options, hold.deadline
        if (child := next((it for it in self._ready if it.reply is None), None)) is None:
            hold.verdict = RELEASE  # The child that it was leased for has just died.
            return None

        def set_clock(runs: bool) -> None:
            hold.deadline = min(limit, monotonic() + seconds) if runs else limit

        attempt = hold.attempt = Attempt(job.aborted)
        child.channel.send(
            "run", topic=job.topic, job=job._wire, weigh=options.max_memory < math.inf
        )
        child.reply, child.set_clock = asyncio.get_running_loop().create_future(), set_clock
        child.reply.add_done_callback(lambda _: attempt.end(None))
        set_clock(True)
        start_ns = time_ns()
        if (cut := await self._watch(child, hold, attempt)) is not None:
            self._dismiss(child, is_orderly=False)
            return _traced(call, hold, start_ns, cut)
        reply, child.reply = child.reply.result(), None
        if "is_lost" in reply:
            return _traced(call, hold, start_ns, ChildFailure(reply["failure"]))
        child.tasks += 1
        if child.tasks >= options.max_tasks or reply.get("memory", 0) > options.max_memory:
            self._dismiss(child, is_orderly=True)
        if verdict := reply.get("verdict"):
            job._verdict = verdict[0], verdict[1]
        if "txn" in reply:
            call.txn._load(reply["txn"])
        if outcome := reply.get("outcome"):
            call.outcome = outcome.encode() if isinstance(outcome, str) else ChildFailure(outcome)
        return ChildFailure(reply["failure"]) if "failure" in reply else None

    async def _watch(self, child: _Child, hold: Hold, attempt: Attempt) -> BaseException | None:
        """Passes the job's events on until the attempt ends. Returns why it was cut, if it was."""
        job, told, held = hold.job, [False] * 3, monotonic()
        while not (await asyncio.wait([attempt.failure], timeout=LOOK_SECONDS))[0]:
            if (flags := [job.stopping.is_set(), job.aborted.is_set(), job.is_cancelled]) != told:
                child.channel.send("notice", flags=(told := flags))
            if not (hold.is_over or hold.is_lapsed):
                held = monotonic()
            elif monotonic() - held >= self._options.grace:
                hold.cut(RELEASE, AyderError("stopped", "Its lease is lost, and its grace is over"))
        return attempt.failure.result()


def _traced(call: Call, hold: Hold, start_ns: int, error: BaseException) -> BaseException:
    """Makes the span that has died with its child."""
    with suppress(type(error)), call.tracing.processing(GROUP, [hold.job], True, start_ns):
        raise error
    return error.with_traceback(None)
