"""Starts a private node for the tests of an application.

No node outlives the process that started it, and no data outlives its node.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from ._asyncio import AsyncAyder
from ._blocking import Ayder

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Node", "start_node"]

_SECONDS_MAX = 30
_DEFAULTS = {
    "RF_HTTP_ADDR": "127.0.0.1:0",
    "RF_KAFKA_ADDR": "127.0.0.1:0",
    "RF_GROUP_INITIAL_DELAY_MS": "0",
}
# However this process ends, the kernel closes the node's standard input, and the node stops.
_FIXED = {"RF_STOP_WITH_STDIN": "1", "RF_LOG_FORMAT": "json", "RF_LOG_LEVEL": "info"}
# Its arguments are the binary and the folder for temporary files. The trap defers signals.
_KEEPER = """trap : HUP INT PIPE TERM
directory=$(mktemp -d "$2/ayder-test-XXXXXXXX") || exit
RF_DATA_DIR=${RF_DATA_DIR-$directory/data} "$1"
status=$?
rm -rf "$directory"
exit $status"""


def start_node(settings: Mapping[str, object] | None = None, *, token: str = "dev") -> Node:
    """Starts an empty node on free ports of 127.0.0.1. Raises RuntimeError if it cannot.

    The binary is that of `AYDER_BIN`, or `ayder` on the PATH. `settings` are variables, such as
    `{"RF_AUTO_CREATE_TOPICS": 0}`; those of the environment have no effect.
    """
    named = os.environ.get("AYDER_BIN")
    binary = shutil.which(named or "ayder")
    if binary is None:
        raise RuntimeError(
            f"AYDER_BIN names {named}, which is no executable file"
            if named
            else "No Ayder binary was found: put ayder on the PATH, or set AYDER_BIN"
        )
    own = {name: str(value) for name, value in (settings or {}).items() if value is not None}
    if fixed := own.keys() & _FIXED:
        raise TypeError(f"A test node does not take the setting {min(fixed)}")
    tokens = {} if "RF_USERS" in own else {"RF_BEARER_TOKENS": token}
    path = {"PATH": os.environ.get("PATH", os.defpath)}
    return Node(os.path.abspath(binary), path | _DEFAULTS | tokens | own | _FIXED, token)


class Node:
    """A running node. As a context manager it stops at the end of the block."""

    def __init__(self, binary: str, env: Mapping[str, str], token: str) -> None:
        self.url = ""
        self.kafka = ""
        """The address for Kafka's clients."""
        self.token = token
        self._causes: deque[str] = deque(maxlen=10)
        self._decided = threading.Event()
        self._keeper = subprocess.Popen(
            ["sh", "-c", _KEEPER, "ayder-test", binary, tempfile.gettempdir()],
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            # In a session of its own, the keeper survives a SIGKILL to the group of the test run.
            start_new_session=True,
        )
        self._reader = threading.Thread(target=self._read_log, daemon=True)
        self._reader.start()
        self._decided.wait(_SECONDS_MAX)
        if not self.url:
            self._end()
            raise RuntimeError("\n".join(["The test node cannot start", *self._causes]))
        self.client = Ayder(self.url, token)
        self.async_client = AsyncAyder(self.url, token)

    def _read_log(self) -> None:
        assert self._keeper.stderr is not None
        with self._keeper.stderr as lines:
            for line in lines:
                try:
                    fields = dict(json.loads(line))
                except (ValueError, TypeError):
                    fields = {}
                event = fields.get("event")
                if event == "kafka_listening":
                    self.kafka = self.kafka or fields["advertised"]
                elif event == "started" and not self._decided.is_set():
                    self.url = fields["url"]
                elif event == "unknown_variable" or fields.get("level", "error") == "error":
                    self._causes.append(line.decode(errors="replace").rstrip())
                # The node only warns of a name far from its settings, and nobody reads its log.
                if event in ("started", "unknown_variable"):
                    self._decided.set()
        self._decided.set()

    def _end(self) -> int:
        assert self._keeper.stdin is not None
        self._keeper.stdin.close()
        # A child that a test has forked may hold the pipe open.
        for patience, number in ((1, signal.SIGTERM), (_SECONDS_MAX, signal.SIGKILL)):
            try:
                self._keeper.wait(patience)
            except subprocess.TimeoutExpired:
                with suppress(ProcessLookupError):
                    os.killpg(self._keeper.pid, number)
        self._reader.join(_SECONDS_MAX)
        return self._keeper.wait()

    def stop(self) -> None:
        """Stops the node and deletes its data. Raises RuntimeError if the node has failed."""
        if status := self._end():
            headline = f"The test node has failed with status {status}"
            raise RuntimeError("\n".join([headline, *self._causes]))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
