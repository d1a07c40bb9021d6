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
from .._runtime import ends_within, in_thread, runtime, wait_for
from .._service import Attempt
from .._tasks.call import Call
from .._tasks.definition import GROUP
from .application import EXIT_SECONDS, SHUTDOWN_SECONDS
from .channel import Channel
from .options import Options
from .process import Launch, Process, describe_exit
from .restarts import Restarts

LOOK_SECONDS = 0.05


class _Child:
    def __init__(self, process: Process, channel: Channel) -> None:
        self.process, self.channel = process, channel
        self.has_loaded = self.is_dismissed = False
        self.serving_since = math.inf
        self.tasks = 0
        """How many it has begun."""
        self.reply: asyncio.Future[Wire] | None = None
        self.attempt: Attempt | None = None
        self.overdue_reply: Wire | None = None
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
        self._has_ready = asyncio.Event()
        self.grace = options.grace

    @property
    def size(self) -> int:
        return len(self._ready)

    async def open(
        self, stopping: asyncio.Event, wake: Callable[[], None], fail: Callable[[Exception], None]
    ) -> None:
        self._stopping, self._wake, self._fail = stopping, wake, fail
        self._places = [runtime().spawn(self._fill()) for _ in range(self._options.processes)]
        await self._has_ready.wait()

    async def close(self) -> None:
        for child in self._children:
            self._dismiss(child, is_orderly=child.has_loaded and child.reply is None)
        await asyncio.gather(*self._places)

    async def _fill(self) -> None:
        """Keeps one place filled."""
        restarts = Restarts()
        try:
            while not self._stopping.is_set():
                how = await self._live(restarts)
                if restarts.is_hopeless and not self._stopping.is_set():
                    raise ChildProcessError(
                        f"Children keep dying before their first task. The last one {how}"
                    )
                if restarts.pause:
                    await wait_for(self._stopping, restarts.pause)
        except Exception as error:
            self._fail(error)

    async def _live(self, restarts: Restarts) -> str:
        """Runs one child, and returns how it has ended."""
        try:
            # Under gevent, only the main thread can start a process.
            process = await in_thread(lambda: Process(self._launch, self._tasks))
        except OSError as error:
            log.warning("A child could not start: %s", error)
            restarts.note(has_crashed=True, tasks=0, served=0)
            return f"could not start: {error}"
        child = _Child(process, await Channel.open(process.socket))
        self._children.add(child)
        if self._stopping.is_set():
            self._dismiss(child, is_orderly=False)
        listening = asyncio.create_task(self._listen(child, restarts.idle))
        how = describe_exit(await in_thread(process.wait))
        served = max(0, monotonic() - child.serving_since)
        has_crashed, child.is_dismissed = not child.is_dismissed, True
        self._ready.discard(child)
        # Its last reply may be unread. But a fork of it may also keep the socket open.
        await asyncio.wait([listening], timeout=1)
        child.channel.close()
        self._children.discard(child)
        if has_crashed and child.reply is None:
            log.warning("An idle child %s", how)
        loss = {"is_lost": True, "failure": {"reason": f"Its process {how}"}}
        child.answer(child.overdue_reply or loss)
        restarts.note(has_crashed, child.tasks, served)
        return how

    async def _listen(self, child: _Child, idle: float) -> None:
        while message := await child.channel.receive():
            if message["kind"] == "done" and child.attempt and child.attempt.failure.done():
                # What has made the task overdue may still run, so it ends only with the child.
                child.overdue_reply = message
                self._dismiss(child, is_orderly=True)
            elif message["kind"] == "done":
                child.answer(message)
            elif message["kind"] == "clock":
                child.set_clock(message["runs"])
            elif message["kind"] == "begun":
                child.tasks += 1
            else:
                child.has_loaded = True
                asyncio.get_running_loop().call_later(idle, self._admit, child)
        self._ready.discard(child)
        self._kill_later(child)

    def _admit(self, child: _Child) -> None:
        if not child.is_dismissed:
            child.serving_since = monotonic()
            self._ready.add(child)
            self._has_ready.set()
            self._wake()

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

        attempt = hold.attempt = child.attempt = Attempt(job.aborted)
        child.channel.send(
            "run", topic=job.topic, job=job._wire, weigh=options.max_memory < math.inf
        )
        child.reply, child.set_clock = asyncio.get_running_loop().create_future(), set_clock
        child.reply.add_done_callback(lambda _: attempt.end(None))
        set_clock(True)
        start_ns, begun_before = time_ns(), child.tasks
        await self._watch(child, hold, attempt)
        reply, child.reply = child.reply.result(), None
        cut = attempt.failure.result()
        if "is_lost" in reply:
            if child.tasks == begun_before:
                hold.verdict = RELEASE
                return None
            return _traced(call, hold, start_ns, cut or ChildFailure(reply["failure"]))
        if cut is not None:
            return cut
        if child.tasks >= options.max_tasks or reply.get("memory", 0) > options.max_memory:
            self._dismiss(child, is_orderly=True)
        if verdict := reply.get("verdict"):
            job._verdict = verdict[0], verdict[1]
        if "txn" in reply:
            call.txn._load(reply["txn"])
        if outcome := reply.get("outcome"):
            call.outcome = outcome.encode() if isinstance(outcome, str) else ChildFailure(outcome)
        return ChildFailure(reply["failure"]) if "failure" in reply else None

    async def _watch(self, child: _Child, hold: Hold, attempt: Attempt) -> None:
        """Waits until the handler has ended or the child is gone: a notice, the grace, the kill."""
        job, told, grace_began, is_interrupted = hold.job, [False] * 4, monotonic(), False
        while not await ends_within(attempt.gone, LOOK_SECONDS):
            now, is_cut = monotonic(), attempt.failure.done()
            flags = [job.stopping.is_set(), job.aborted.is_set(), job.is_cancelled, is_cut]
            if flags != told:
                child.channel.send("notice", flags=(told := flags))
            grace_ends = min(grace_began + self.grace, hold.grace_limit)
            if not (is_cut or hold.is_over or hold.is_lapsed):
                grace_began = now
            elif now >= grace_ends:
                hold.cut(RELEASE, AyderError("stopped", "Its lease is lost, and its grace is over"))
                self._dismiss(child, is_orderly=False)
            elif is_cut and not is_interrupted and now >= (grace_began + grace_ends) / 2:
                is_interrupted = child.is_dismissed = True
                child.process.interrupt()


def _traced(call: Call, hold: Hold, start_ns: int, error: BaseException) -> BaseException:
    """Makes the span that has died with its child."""
    with suppress(type(error)), call.tracing.processing(GROUP, [hold.job], True, start_ns):
        raise error
    return error.with_traceback(None)
