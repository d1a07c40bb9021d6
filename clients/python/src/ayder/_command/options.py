"""The options of both commands."""

from __future__ import annotations

import math
import os
import re
from argparse import ArgumentParser, ArgumentTypeError
from dataclasses import dataclass, fields
from typing import Any

_UNITS = {"k": 2**10, "m": 2**20, "g": 2**30}


@dataclass(frozen=True)
class Options:
    concurrency: int = 1
    processes: int = 0
    max_tasks: float = math.inf
    max_memory: float = math.inf
    grace: float = 5
    stop_timeout: float | None = None
    lease: float = 0
    health: tuple[str, int] | None = None
    until_empty: bool = False

    @staticmethod
    def of(parsed: dict[str, Any]) -> Options:
        """Raises ValueError for options that do not go together."""
        given = {it.name: parsed[it.name] for it in fields(Options) if parsed[it.name] is not None}
        if "processes" not in given:
            if needy := given.keys() & {"max_tasks", "max_memory", "grace"}:
                raise ValueError(f"--{min(needy).replace('_', '-')} needs --processes")
        elif "concurrency" in given:
            raise ValueError("--processes excludes --concurrency: a child runs one task at a time")
        elif os.name != "posix":
            raise ValueError("--processes needs a POSIX system")
        if given.get("lease") == 0:
            raise ValueError("--lease must be longer than 0")
        return Options(**given)


def count(text: str) -> int:
    if int(text) < 1:
        raise ArgumentTypeError("must be at least 1")
    return int(text)


def seconds(text: str) -> float:
    if not 0 <= float(text) < math.inf:
        raise ArgumentTypeError("must be finite and not negative")
    return float(text)


def size(text: str) -> float:
    found = re.fullmatch(r"(\d+(?:\.\d+)?)(?:([kmg])ib)?", text.lower())
    if not found or float(found[1]) == 0:
        raise ArgumentTypeError("must be a size such as 512, 512MiB or 1GiB")
    return float(found[1]) * _UNITS[found[2] or "m"]


def address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not 1 <= int(port) <= 65535:
        raise ArgumentTypeError("needs a port from 1 to 65535")
    return host.strip("[]"), int(port)


def add_options(parser: ArgumentParser, stop_seconds: float | None) -> None:
    stop = f"until a stop gives running tasks back; default: {stop_seconds or 'no limit'}"
    for name, kind, value, about in (
        ("concurrency", count, "N", "tasks at once in this process; default: 1"),
        ("processes", count, "N", "children, of which each runs one task at a time"),
        ("max-tasks", count, "N", "replace a child after so many tasks"),
        ("max-memory", size, "SIZE", "replace a child above this resident memory: 512MiB, 1GiB"),
        ("grace", seconds, "SECONDS", "from a task's notice to its child's kill; default: 5"),
        ("stop-timeout", seconds, "SECONDS", stop),
        ("lease", seconds, "SECONDS", "until a lost worker's tasks return; default: the queue's"),
        ("health", address, "[HOST:]PORT", "answer 200 while it takes tasks, and otherwise 503"),
    ):
        parser.add_argument(f"--{name}", type=kind, metavar=value, help=about)
    parser.add_argument("--until-empty", action="store_true", help="end when no task is ready")
    parser.set_defaults(stop_timeout=stop_seconds)
