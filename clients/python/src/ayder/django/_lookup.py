"""Finds the `Task` that a record names.

Any producer can name any path, and an import runs code. So only the project's own modules are
imported for it, and nothing but a `Task` is returned.
"""

from __future__ import annotations

import sys
from importlib import import_module
from inspect import getattr_static
from pathlib import Path
from pkgutil import iter_modules
from typing import Any

from django.apps import apps
from django.conf import settings

from ._framework import base


def find_task(path: str) -> Any:
    """The `Task` whose `module_path` this is, or None. Raises what the module's import raises."""
    parts = path.split(".")
    if "__main__" in parts or not all(part.isidentifier() for part in parts):
        return None
    # The name has a dot too if the task is in a class.
    for end in range(len(parts) - 1, 0, -1):
        found = _module(".".join(parts[:end]))
        for part in parts[end:]:
            # A module's `__getattr__` or a lazy object would run code.
            found = getattr_static(found, part, None)
        if issubclass(type(found), base.Task) and found.module_path == path:
            return found
    return None


def import_own_tasks() -> None:
    """Imports the project's `tasks` modules. Those of libraries may be meant for Celery."""
    project = (settings.SETTINGS_MODULE or "").partition(".")[0]
    names = [f"{project}.tasks"] if project else []
    for app in apps.app_configs.values():
        is_library = {"site-packages", "dist-packages"} & set(Path(app.path).parts)
        if not is_library or app.name.startswith(f"{project}."):
            names.append(f"{app.name}.tasks")
    while names:
        folders = getattr(_module(name := names.pop()), "__path__", [])
        inside = (it.name for it in iter_modules(folders))
        names += [f"{name}.{it}" for it in inside if not it.startswith(("_", "test", "conftest"))]


def _module(name: str) -> Any:
    project = (settings.SETTINGS_MODULE or "").partition(".")[0]
    own = [project, *(app.name for app in apps.app_configs.values())]
    if sys.modules.get(name) is None and not any(f"{name}.".startswith(f"{it}.") for it in own):
        return None
    try:
        # This also waits for an import that another thread has begun.
        return import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        return None
