"""`manage.py ayder_worker`: runs the project's tasks until Ctrl-C or SIGTERM."""

from __future__ import annotations

from argparse import ArgumentParser
from concurrent.futures import FIRST_COMPLETED, wait
from contextlib import ExitStack
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management import BaseCommand, CommandError
from django.db import connections

from ayder import AyderError
from ayder._signals import stopping_on_signals

from ..._framework import InvalidTask, task_backends
from ...backend import AyderBackend


class Command(BaseCommand):  # type: ignore[misc]
    help = "Runs tasks. At Ctrl-C or SIGTERM it finishes those that have begun."

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add("--backend", default="default", help="its alias in TASKS")
        add("--queue", action="append", help="may be repeated; default: all of QUEUES")
        add("--concurrency", type=int, default=1, help="tasks at once in each queue; default: 1")
        add("--stop-timeout", type=float, help="seconds until a stop gives running tasks back")

    def handle(self, *_: object, **options: Any) -> None:
        try:
            self._run(task_backends[options["backend"]], options)
        except (AyderError, ImproperlyConfigured, InvalidTask, ValueError) as error:
            raise CommandError(str(error)) from error

    def _run(self, backend: object, options: dict[str, Any]) -> None:
        if not isinstance(backend, AyderBackend):
            raise CommandError(f"The backend {options['backend']!r} in TASKS is no AyderBackend")
        if not (queues := sorted(set(options["queue"] or backend.queues))):
            raise CommandError("QUEUES is empty, so name the queues with --queue")
        for queue in queues:
            backend.check_queue(queue)
        # Only the handlers' threads use the database from here on.
        connections.close_all()
        settings = {name: options[name] for name in ("concurrency", "stop_timeout")}
        with stopping_on_signals(), ExitStack() as stack:
            workers = [stack.enter_context(backend.work(queue, **settings)) for queue in queues]
            if options["verbosity"]:
                self.stdout.write(f"Running the tasks of {', '.join(queues)}")
                self.stdout.flush()
            # A process that has lost one queue must end, so that its supervisor notices.
            wait([worker._core.ended for worker in workers], return_when=FIRST_COMPLETED)
            for worker in workers:
                worker._core.stop(None)
