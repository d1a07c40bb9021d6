"""The child's side of `--processes`: runs one call at a time, and tells the parent its end."""

from __future__ import annotations

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from .._errors import failure_of
from .._job import Job
from .._records import Wire
from .._runtime import in_thread, runtime
from .._service import Attempt, fatal_of
from .._tasks.call import Call, handlers_of
from .._tasks.definition import GROUP, Definition, arguments_of
from .._transaction import Transaction
from .._waiting import Event, Queue
from .application import Application, flush_output, limit_exit, shut_down
from .channel import VARIABLE, Channel


def _ignore(*_: object) -> None:
    pass


def _ignore_signals() -> None:
    """With a handler, because the programs of a task would inherit SIG_IGN."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _ignore)
        signal.siginterrupt(number, False)


def _spare_forks() -> None:
    """A task's fork, as of `multiprocessing`, must end at SIGTERM, however early that comes."""
    pid, numbers, saved = os.getpid(), (signal.SIGINT, signal.SIGTERM), threading.local()

    def before() -> None:
        saved.pid, saved.mask = os.getpid(), signal.pthread_sigmask(signal.SIG_BLOCK, numbers)

    def after() -> None:
        if saved.pid == pid != os.getpid():
            signal.signal(signal.SIGINT, signal.default_int_handler)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, saved.mask)

    os.register_at_fork(before=before, after_in_parent=after, after_in_child=after)


def _resident_bytes() -> int:
    """Without /proc, as on macOS, it is the peak."""
    import resource  # Windows has none.

    try:
        return int(Path("/proc/self/statm").read_text().split()[1]) * resource.getpagesize()
    except OSError:
        unit = 1 if sys.platform == "darwin" else 1024
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit


class Parent:
    """The worker that has started this process."""

    def __init__(self, variable: str) -> None:
        descriptor, _, self._tasks = variable.partition(":")
        self._socket = socket.socket(fileno=int(descriptor))
        self._socket.set_inheritable(False)
        # For the main thread: a handler to call, or an exit code.
        self._orders: Queue[Callable[[], None] | int] = Queue()
        self._is_calling = False
        _ignore_signals()
        _spare_forks()

    @staticmethod
    def find() -> Parent | None:
        variable = os.environ.pop(VARIABLE, None)
        return None if variable is None else Parent(variable)

    def serve(self, applications: list[Application]) -> NoReturn:
        _ignore_signals()  # The application may have set handlers of its own.
        named = (it for it in applications if it.space.name == self._tasks)
        if (application := next(named, None)) is None:
            sys.exit(f"A child does not find the task set {self._tasks}")
        self._application = application
        self._handlers = handlers_of(application.home, self._orders.put)
        listening = runtime().submit(self._listen())
        listening.add_done_callback(lambda it: self._orders.put(1 if it.exception() else 0))
        signal.signal(signal.SIGURG, self._interrupt)
        while callable(order := self._orders.get()):
            self._is_calling = True
            order()
            self._is_calling = False
            if signal.getsignal(signal.SIGTERM) is not _ignore:
                _ignore_signals()
        shut_down(applications)
        limit_exit(order)
        sys.exit(order)

    def _interrupt(self, *_: object) -> None:
        """Lets `finally` run in a plain function that has not heeded its notice."""
        if self._is_calling:
            raise SystemExit(1)

    async def _listen(self) -> None:
        self._channel = await Channel.open(self._socket)
        self._channel.send("ready")
        while (message := await self._channel.receive()) and message["kind"] != "exit":
            if message["kind"] == "run":
                job = Job(message["topic"], message["job"])
                job.stopping, attempt = Event(), Attempt(job.aborted)
                is_interrupted = False
                runtime().spawn(self._answer(job, attempt, message["weigh"]))
                continue
            is_stopping, is_aborted, job.is_cancelled, is_cut = message["flags"]
            if is_stopping:
                job.stopping.set()
            if is_aborted:
                job.aborted.set()
            if (job.is_cancelled or is_cut) and not is_interrupted:
                is_interrupted = True
                attempt.interrupt()

    async def _answer(self, job: Job, attempt: Attempt, weighs: bool) -> None:
        try:
            reply = await self._run(job, attempt)
            flush_output()  # A later task may get this process killed.
            self._channel.send("done", **reply, memory=_resident_bytes() if weighs else 0)
        except SystemExit as end:
            self._orders.put(end.code if isinstance(end.code, int) else int(end.code is not None))
        except Exception as error:
            self._channel.send("done", failure=failure_of(error))

    async def _find(self, name: str) -> Definition | None:
        space, resolve = self._application.space, self._application.resolve
        if name in space.definitions or resolve is None:
            return space.definitions.get(name)
        self._channel.send("clock", runs=False)
        found = await in_thread(lambda: space.resolve(name, resolve))
        self._channel.send("clock", runs=True)
        if isinstance(found, BaseException):
            space.cluster.warn(f"A child cannot load the task {name}: {found!r}")
            return None
        return found

    async def _run(self, job: Job, attempt: Attempt) -> Wire:
        space, name = self._application.space, job.headers["task"]
        if (task := await self._find(name)) is None:
            space.cluster.warn(f"A child does not know the task {name}: has its file changed?")
            job.release(delay=5)
            return {"verdict": job._verdict}
        txn = Transaction(space.tracing, space.cluster.encoder)
        call = Call(space, task, job, txn, arguments_of(job) or {})
        span = space.tracing.processing(GROUP, [job], is_job=True)
        # The channel is empty, so this is written before the handler can block or exit.
        self._channel.send("begun")
        self._handlers[call.is_async].start(attempt, span, call)
        failure = await attempt.failure
        txn._seal()
        if call.run is not None:
            if call.run._writing is not None:
                self._channel.send("clock", runs=False)
            await call.run._end()
        if isinstance(failure, SystemExit):
            raise failure
        reply: Wire = {"verdict": job._verdict}
        if failure is not None:
            return reply | {"failure": failure_of(fatal_of(failure) or failure)}
        if (outcome := call.outcome) is not None:
            reply["outcome"] = (
                outcome.decode() if isinstance(outcome, bytes) else failure_of(outcome)
            )
        return reply | {"txn": txn._dump()}
