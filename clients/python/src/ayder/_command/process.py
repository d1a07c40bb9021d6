"""A child's process group, of which nothing outlives the child or its parent.

A child is a new interpreter. A fork would inherit locks of threads, and connections to databases.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from dataclasses import dataclass, field

from .channel import ROLE, VARIABLE
from .npm import launchers

# However the parent ends, the kernel closes this shell's input. A thread in the child would need
# the GIL, and Linux's signal at a parent's death would spare the child's programs.
_KEEPER = 'trap "" HUP INT TERM; read line; kill -s KILL -- "-$1"'


@dataclass(frozen=True)
class Launch:
    """How a child starts. It is noted before the application can change any of it."""

    command: list[str]
    env: dict[str, str] = field(default_factory=lambda: dict(os.environ))
    folder: str = field(default_factory=os.getcwd)
    npm: list[int] = field(default_factory=launchers)
    """The processes with whose end the worker stops."""

    @staticmethod
    def again(*more: str) -> Launch:
        """This process's own command line, with the interpreter's options."""
        return Launch([sys.executable, *sys.orig_argv[1:], *more])


class Process:
    def __init__(self, launch: Launch, tasks: str) -> None:
        self.socket, theirs = socket.socketpair()
        self._has_ended = False
        with theirs:
            self._child = subprocess.Popen(
                launch.command,
                cwd=launch.folder,
                env=launch.env | {VARIABLE: f"{theirs.fileno()}:{tasks}", ROLE: "child"},
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        try:
            self._keeper = subprocess.Popen(
                ["/bin/sh", "-c", _KEEPER, "ayder-keeper", str(self._child.pid)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
        except OSError:
            self.kill()
            raise

    def interrupt(self) -> None:
        """Raises SystemExit in a plain function."""
        with suppress(ProcessLookupError):
            if not self._has_ended:
                os.kill(self._child.pid, signal.SIGURG)

    def kill(self) -> None:
        # macOS refuses a group that has only zombies.
        with suppress(ProcessLookupError, PermissionError):
            if not self._has_ended:
                os.killpg(self._child.pid, signal.SIGKILL)

    def wait(self) -> int:
        """Blocks until the child has ended, and ends what it has left."""
        code = self._child.wait()
        self.kill()
        self._has_ended = True
        with self._keeper:
            self._keeper.kill()
        # As a container's first process, the parent inherits the programs that were killed.
        with suppress(ChildProcessError):
            while True:
                os.waitpid(-self._child.pid, 0)
        return code


def describe_exit(code: int) -> str:
    if code >= 0:
        return f"exited with code {code}"
    names = {it.value: it.name for it in signal.Signals}
    return f"was killed by {names.get(-code, f'signal {-code}')}"
