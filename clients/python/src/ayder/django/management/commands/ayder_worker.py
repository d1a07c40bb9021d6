"""`manage.py ayder_worker`: runs the project's tasks until Ctrl-C or SIGTERM."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management import BaseCommand, CommandError
from django.db import connections

from ayder import AyderError
from ayder._command.application import Application, limit_exit
from ayder._command.channel import tell_role
from ayder._command.child import Parent
from ayder._command.options import Options, add_options
from ayder._command.process import Launch
from ayder._command.serving import serve

from ..._framework import InvalidTask, task_backends
from ..._lookup import import_own_tasks
from ...backend import AyderBackend


class Command(BaseCommand):  # type: ignore[misc]
    help = "Runs tasks. At Ctrl-C or SIGTERM it finishes those that have begun."

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add("--backend", default="default", help="its alias in TASKS")
        add("--queue", action="append", help="may be repeated; default: all of QUEUES")
        add_options(parser, None)
        parser.epilog = "--concurrency and --processes count for each queue."

    def execute(self, *args: object, **options: Any) -> Any:
        # Before the checks, which import most of the project.
        tell_role(bool(options["processes"]))
        return super().execute(*args, **options)

    def handle(self, *_: object, **options: Any) -> None:
        if options["processes"]:
            import_own_tasks()
        try:
            self._run(task_backends[options["backend"]], options)
        except (AyderError, ImproperlyConfigured, InvalidTask, OSError, ValueError) as error:
            raise CommandError(str(error)) from error

    def _run(self, backend: object, options: dict[str, Any]) -> None:
        try:
            settings = Options.of(options)
        except ValueError as error:
            raise CommandError(str(error), returncode=2) from error
        if not isinstance(backend, AyderBackend):
            raise CommandError(f"The backend {options['backend']!r} in TASKS is no AyderBackend")
        if not (queues := sorted(set(options["queue"] or backend.queues))):
            raise CommandError("QUEUES is empty, so name the queues with --queue")
        applications = [Application(it.tasks, it.resolve) for it in map(backend._runner, queues)]
        # Only the handlers use the database from here on.
        connections.close_all()
        if (parent := Parent.find()) is not None:
            parent.serve(applications)
        if out := self.stdout if options["verbosity"] else None:
            out.write(f"Running the tasks of {', '.join(queues)}")
            out.flush()
        serve(applications, settings, self._launch(backend.alias, queues), out)
        if self._called_from_command_line:
            limit_exit(0)

    def _launch(self, alias: str, queues: list[str]) -> Launch:
        """A child repeats what `manage.py` sets up, but not a program that has `call_command`."""
        if self._called_from_command_line:
            return Launch.again("--skip-checks")
        words = ["--skip-checks", f"--backend={alias}", *(f"--queue={it}" for it in queues)]
        env = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, sys.path))}
        return Launch([sys.executable, "-m", "django", "ayder_worker", *words], env)
