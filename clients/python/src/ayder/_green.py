"""All that the package knows of gevent and eventlet, which it never imports first.

Their patches turn threads into greenlets, and locks into objects that no other thread may touch.
The private loop stays in a thread of the system, and reaches greenlets only through a `Courier`.
"""

from __future__ import annotations

import asyncio
import os
import selectors
import socket
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from typing import Any

# A forked child shares eventlet's epoll, and can take the parent's socket out of it.
LISTEN_SECONDS = 1

# Where each library has its `socketpair` and its `Semaphore`.
_MODULES = {
    "gevent": ("gevent.socket", "gevent.lock"),
    "eventlet": ("eventlet.green.socket", "eventlet.semaphore"),
}


def _patcher() -> str | None:
    """The library that has patched this process so far."""
    if getattr(sys.modules.get("gevent.monkey"), "saved", None):
        return "gevent"
    if getattr(sys.modules.get("eventlet.patcher"), "already_patched", None):
        return "eventlet"
    return None


def _original(module: str, name: str) -> Any:
    match _patcher():
        case "gevent":
            return sys.modules["gevent.monkey"].get_original(module, name)
        case "eventlet":
            return getattr(sys.modules["eventlet.patcher"].original(module), name)
    return getattr(import_module(module), name)


system_lock: Callable[[], threading.Lock] = _original("_thread", "allocate_lock")
system_rlock: Callable[[], threading.RLock] = _original("_thread", "RLock")
system_ident: Callable[[], int] = _original("_thread", "get_ident")
_start_new_thread = _original("_thread", "start_new_thread")


def _are_threads_green() -> bool:
    return threading.get_ident() != system_ident()


def _is_main_thread() -> bool:
    """By the system's id, which no patch changes. After a fork, `main_thread` has the parent's."""
    return threading.get_native_id() in (os.getpid(), threading.main_thread().native_id)


def is_main_program() -> bool:
    """Whether the caller may take signals. After eventlet's patch, `main_thread` does not tell."""
    if _patcher() is None:
        return threading.current_thread() is threading.main_thread()
    return _is_main_thread() and sys.modules["greenlet"].getcurrent().parent is None


def start_system_thread(function: Callable[[], object], name: str) -> None:
    if _are_threads_green():
        _start_new_thread(function, ())
    else:
        threading.Thread(target=function, name=name, daemon=True).start()


def start_thread(function: Callable[[], object], name: str) -> None:
    """For the application's code: a greenlet of the main thread, if its own threads are such."""
    own_courier()
    if courier := courier_of_threads():
        courier.call(lambda: threading.Thread(target=function, name=name, daemon=True).start())
    else:
        start_system_thread(function, name)


def unpatched(lookup: Callable[..., Any]) -> Callable[..., Any]:
    """The system's `getaddrinfo` in place of a patched one."""
    is_patched = _patcher() is not None and lookup is socket.getaddrinfo
    return _original("socket", "getaddrinfo") if is_patched else lookup


def new_loop() -> asyncio.AbstractEventLoop:
    """An event loop that waits in the kernel, not in a hub."""
    if _patcher() is None or os.name != "posix":
        return asyncio.new_event_loop()

    # The patches remove or replace all public selectors.
    class Selector(selectors._PollLikeSelector):
        _selector_cls = _original("select", "poll")
        _EVENT_READ = _original("select", "POLLIN")
        _EVENT_WRITE = _original("select", "POLLOUT")

    return asyncio.SelectorEventLoop(Selector())


class Courier:
    """A greenlet that calls functions in its thread, on behalf of any other."""

    def __init__(self, library: str) -> None:
        sockets, locks = map(import_module, _MODULES[library])
        self.pid = os.getpid()
        self.new_semaphore = locks.Semaphore
        self._reader, self._writer = sockets.socketpair()
        self._reader.settimeout(LISTEN_SECONDS)
        self._writer.setblocking(False)
        self._peek = sockets.MSG_PEEK
        self._calls: deque[Callable[[], object]] = deque()
        self._spawn = sys.modules[library].spawn
        self._spawn(self._serve)

    def call(self, function: Callable[[], object]) -> None:
        self._calls.append(function)
        with suppress(OSError):
            self._writer.send(b".")

    def _serve(self) -> None:
        try:
            # A forked child inherits this greenlet, and must leave its parent's calls alone.
            while self.pid == os.getpid():
                if self._calls:
                    self._calls.popleft()()
                    continue
                with suppress(TimeoutError):
                    self._reader.recv(1, self._peek)
                    if self.pid == os.getpid():
                        self._reader.recv(4096)
        except OSError:
            self.pid = 0  # The application has closed all descriptors.
        except (Exception, KeyboardInterrupt, SystemExit):
            # A signal's handler raises in whichever greenlet runs.
            self._spawn(self._serve)
            raise


_main: Courier | None = None


def own_courier() -> Courier | None:
    """The courier of the calling thread, if other greenlets must run while the caller waits."""
    global _main
    if (library := _patcher()) is None:
        return None
    is_main = _is_main_thread()
    if not is_main and sys.modules["greenlet"].getcurrent().parent is None:
        return None
    hub = sys.modules["gevent" if library == "gevent" else "eventlet.hubs"].get_hub()
    courier: Courier | None = getattr(hub, "ayder_courier", None)
    if courier is None or courier.pid != os.getpid():
        courier = hub.ayder_courier = Courier(library)
    if is_main:
        _main = courier
    return courier


def courier_of_threads() -> Courier | None:
    """The main thread's courier, if threads are greenlets and it has used the client since."""
    return _main if _main and _main.pid == os.getpid() and _are_threads_green() else None
