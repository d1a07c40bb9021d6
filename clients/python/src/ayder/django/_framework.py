"""The tasks framework that the project uses: `django.tasks`, or its backport if that is listed."""

from __future__ import annotations

from importlib import import_module
from typing import Any

import django
from django.conf import settings

_is_listed = any(app.partition(".")[0] == "django_tasks" for app in settings.INSTALLED_APPS)
_is_backport = _is_listed or django.VERSION < (6, 0)
_name = "django_tasks" if _is_backport else "django.tasks"

base: Any = import_module(f"{_name}.base")
signals: Any = import_module(f"{_name}.signals")
exceptions: Any = import_module(f"{_name}.exceptions")
task_backends: Any = import_module(_name).task_backends
BaseTaskBackend: Any = import_module(f"{_name}.backends.base").BaseTaskBackend
InvalidTask: Any = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
normalize_json: Any = import_module(
    "django_tasks.utils" if _is_backport else "django.utils.json"
).normalize_json
