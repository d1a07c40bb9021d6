"""Notices the end of an `npm run` that has started this process. Its shell passes no signal on."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

_MARK = "npm_lifecycle_event"


def launchers() -> list[int]:
    """The processes from the parent up to npm. What has left npm's group is meant to outlive it."""
    found: list[int] = []
    if _MARK not in os.environ or os.name != "posix":
        return found
    pid = os.getppid()
    # There may be no /proc, or the next one is another user's.
    with suppress(OSError):
        while pid and os.getpgid(pid) == os.getpgrp():
            found.append(pid)
            if f"{_MARK}=".encode() not in Path(f"/proc/{pid}/environ").read_bytes():
                break
            pid = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
    return found


def is_gone(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False
