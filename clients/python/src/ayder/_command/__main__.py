"""`ayder-worker MODULE[:NAME]...`: loads the application's modules, and serves their tasks."""

from __future__ import annotations

import os
import sys
import traceback
from argparse import ArgumentParser
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType

from .._errors import AyderError
from .._signals import keeping_handlers
from .._tasks.api import AsyncTasks, Tasks
from .application import Application, awaited, call_hook, limit_exit
from .channel import tell_role
from .child import Parent
from .options import Options, add_options
from .process import Launch
from .serving import serve

STOP_SECONDS = 25


def _import(name: str) -> ModuleType:
    sys.path.insert(0, os.getcwd())
    if not name.endswith(".py"):
        return import_module(name)
    # The file gets the name by which the application imports it, or it would run twice.
    path = Path(os.path.abspath(name))
    root = next(it for it in path.parents if not (it / "__init__.py").exists())
    sys.path.insert(0, str(root))
    if root != path.parent:
        parts = path.relative_to(root).with_suffix("").parts
        return import_module(".".join(parts).removesuffix(".__init__"))
    spec = spec_from_file_location(path.stem, path)
    assert spec is not None and spec.loader is not None
    sys.modules.setdefault(path.stem, module := module_from_spec(spec))
    spec.loader.exec_module(module)
    return module


def _fail(why: object) -> int:
    print(f"ayder-worker: {why}", file=sys.stderr)
    return 1


def _run(targets: list[str], options: Options) -> int:
    tell_role(options.processes > 0)
    parent, launch = Parent.find(), Launch.again()
    modules: dict[str, ModuleType] = {}
    started: list[object] = []
    applications: list[Application] = []
    for target in targets:
        source, _, name = target.partition(":")
        try:
            module = modules[source] = modules.get(source) or _import(source)
            if (startup := getattr(module, "startup", None)) not in started:
                started.append(startup)
                with keeping_handlers():
                    call_hook(startup)
            tasks = awaited(getattr(module, name := name or "tasks", None))
        except (Exception, SystemExit):
            traceback.print_exc()
            return _fail(f"{source} does not load")
        if not isinstance(tasks, Tasks | AsyncTasks):
            return _fail(f"{source} has no task set named {name}: name yours as MODULE:NAME")
        if tasks._inline is not None:
            return _fail("Inline tasks run when they are sent, and have no worker")
        if any(it.space.name == tasks._space.name for it in applications):
            return _fail(f"Two task sets have the name {tasks._space.name}")
        applications.append(Application(tasks, shutdown=getattr(module, "shutdown", None)))
    if parent is not None:
        parent.serve(applications)
    try:
        serve(applications, options, launch, sys.stdout)
    except (AyderError, OSError) as error:
        return _fail(error)
    except SystemExit as error:
        return _fail(f"The application has called sys.exit({error.code!r})")
    return 0


def main() -> int:
    parser = ArgumentParser(
        "ayder-worker", description="Runs tasks until Ctrl-C or SIGTERM.", allow_abbrev=False
    )
    about = "a dotted module or a .py file, and its task set; default NAME: tasks"
    parser.add_argument("targets", nargs="+", metavar="MODULE[:NAME]", help=about)
    add_options(parser, STOP_SECONDS)
    parser.epilog = "With several sets, --concurrency and --processes count for each."
    given = parser.parse_intermixed_args()
    try:
        options = Options.of(vars(given))
    except ValueError as error:
        parser.error(str(error))
    limit_exit(code := _run(given.targets, options))
    return code


if __name__ == "__main__":
    sys.exit(main())
