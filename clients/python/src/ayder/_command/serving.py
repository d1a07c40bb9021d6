"""Runs the workers of a command until a signal or a failure, and logs a line for each task."""

from __future__ import annotations

import json
import math
import os
import re
import sys
from contextlib import ExitStack, suppress
from datetime import datetime, timezone
from typing import TextIO

from .._job import Job
from .._log import log
from .._records import given
from .._signals import Ends, stopping_on_signals
from .._tasks.crew import Crew
from .._tasks.definition import id_of
from .._tasks.worker import TaskWorkOptions
from .._waiting import Event
from .application import Application, shut_down
from .health import health_check
from .npm import is_gone
from .options import Options
from .pool import Pool
from .process import Launch

_BARE = re.compile(r"[\w./:-]+", re.ASCII)
# Another thread can get a signal, which the main one notices only when it wakes.
WAKE_SECONDS = 0.2
NEEDS_INIT = (
    "As PID 1, ayder-worker needs an init, or programs that tasks leave behind stay as zombies:"
    " use docker run --init, or tini"
)


def _say(out: TextIO | None, *words: str, **fields: object) -> None:
    if out is None:
        return
    time = datetime.now(timezone.utc).isoformat("T", "milliseconds").replace("+00:00", "Z")
    pairs = [
        f"{name}={it if _BARE.fullmatch(str(it)) else json.dumps(it, ensure_ascii=False)}"
        for name, it in given(**fields).items()
    ]
    with suppress(OSError):
        out.write(" ".join([time, *words, *pairs]) + "\n")
        out.flush()


def _crew_of(
    application: Application, options: Options, launch: Launch, out: TextIO | None, ran: Event
) -> Crew:
    def settled(job: Job, outcome: str) -> None:
        if outcome != "released":
            ran.set()
        name, ms = job.headers["task"], round(job._seconds * 1000)
        _say(
            out,
            task=name,
            id=id_of(job, name),
            attempt=job.attempt,
            outcome=outcome,
            ms=ms,
            reason=job._reason,
        )

    def ready() -> None:
        log.put(lambda: _say(out, "ready", set=space.name))

    space = application.space
    settings = TaskWorkOptions(
        concurrency=options.processes or options.concurrency,
        lease=options.lease,
        until_empty=options.until_empty,
        stop_timeout=options.stop_timeout,
        resolve=application.resolve,
        on_settled=settled,
    )
    pool = Pool(launch, space.name, options) if options.processes else None
    return Crew(space, application.home, settings, pool, ready)


def _run(crews: list[Crew], signalled: Ends, launch: Launch) -> None:
    left = {crew.ended for crew in crews}
    changed = Event()

    def ended() -> Ends:
        changed.wait(WAKE_SECONDS)
        changed.clear()
        left.difference_update(done := [end for end in left if end.done()])
        return done

    for crew in crews:
        crew.ended.add_done_callback(lambda _: changed.set())
        crew.start()
    try:
        while left and not signalled:
            if any(map(is_gone, launch.npm)):
                log.warning("npm has ended, so the worker stops")
                break
            # A process that has lost one set must end, so that its supervisor notices.
            failures = filter(None, (end.result() for end in ended()))
            if not all(isinstance(it, ChildProcessError) for it in failures):
                break
            # After a failure of children, running tasks may take their time, until a signal comes.
            if any(crew.has_failed for crew in crews):
                for crew in crews:
                    crew.stop(math.inf)
    except SystemExit as end:
        # The application's own handler of the signal has asked for this end.
        if end.code or not signalled:
            raise
    finally:
        for crew in crews:
            crew.stop(None)
        while left:
            ended()
        log.flush()
    for crew in crews:
        if (failure := crew.ended.result()) is not None:
            raise failure


def serve(
    applications: list[Application], options: Options, launch: Launch, out: TextIO | None
) -> None:
    """Raises the error after which a worker could not go on."""
    crews: list[Crew] = []

    def is_healthy() -> bool:
        return all(it.was_ready for it in crews) and any(it.is_alive for it in crews)

    if os.getpid() == 1:
        print(NEEDS_INIT, file=sys.stderr)
    with ExitStack() as stack:
        if options.health is not None:
            stack.enter_context(health_check(options.health, is_healthy))
        signalled = stack.enter_context(stopping_on_signals(second_hurries=True))
        stack.callback(shut_down, applications)
        while not signalled:
            ran = Event()
            crews = [_crew_of(it, options, launch, out, ran) for it in applications]
            _run(crews, signalled, launch)
            # A task may have sent another to a set whose worker had already found it empty.
            if not (options.until_empty and len(crews) > 1 and ran.is_set()):
                break
