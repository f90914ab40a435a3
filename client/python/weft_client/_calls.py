"""Calls of the Rust library: one socket pair each, with one JSON value per line.

Python waits only on its own socket, so Ctrl-C and the cancellation of a task end each call.
`client/python/src/calls` has the other end.
"""

from __future__ import annotations

import asyncio
import ctypes
import functools
import json
import logging
import os
import socket
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import closing, suppress
from typing import Any

from ._library import LIBRARY
from ._values import plain
from .errors import NotFoundError, ProofError, RefusedError, UnreachableError, UsageError, WeftError

_LOG = logging.getLogger("weft_client")
_READ_BYTES = 1 << 16
# Longest wait of an interrupted change for the end of its thread, which a slow disk can delay.
_END_SECONDS = 2
_ERRORS = {2: UsageError, 3: UnreachableError, 4: RefusedError, 5: NotFoundError, 6: ProofError}


def request(settings: Mapping[str, object], name: str, /, **arguments: object) -> bytes:
    """Encodes a call. The arguments `once` and `again` apply to each call that moves money."""
    once = arguments.pop("once", None)
    flags = {flag: arguments.pop(flag, False) for flag in ("again", "confirm_unpaid")}
    if once is not None and flags["again"]:
        raise UsageError("`once` and `again` exclude each other; give a new payment a new id")
    try:
        line = {"settings": settings, "call": {name: arguments}, "once": once, **flags}
        return json.dumps(line, default=plain, allow_nan=False).encode() + b"\n"
    except (TypeError, ValueError) as error:
        raise UsageError(f"invalid argument of {name}: {error}") from None


def run(line: bytes, timeout: float | None = None) -> Iterator[Any]:
    """Yields the items of a call. After the first, `timeout` seconds without an item end it."""
    with closing(_Call(timeout)) as call, suppress(socket.timeout):
        call.socket.setblocking(True)
        # The library refuses a long request before its end.
        with suppress(ConnectionError):
            call.socket.sendall(line)
        while not call.has_ended:
            call.socket.settimeout(call.time_left())
            yield from call.items(call.socket.recv(_READ_BYTES))


async def run_async(line: bytes, timeout: float | None = None) -> AsyncIterator[Any]:
    """As `run`, on the event loop."""
    loop = asyncio.get_running_loop()
    with closing(_Call(timeout)) as call, suppress(asyncio.TimeoutError):
        call.socket.setblocking(False)
        with suppress(ConnectionError):
            await loop.sock_sendall(call.socket, line)
        while not call.has_ended:
            # A socket that always has data would never let other tasks run.
            await asyncio.sleep(0)
            received = loop.sock_recv(call.socket, _READ_BYTES)
            for item in call.items(await asyncio.wait_for(received, call.time_left())):
                yield item


def run_change(line: bytes) -> Any:
    """Returns the item of a call that moves money. Otherwise an equal call continues this one."""
    with closing(_Change()) as call:
        call.socket.setblocking(True)
        with suppress(ConnectionError):
            call.socket.sendall(line)
        while not call.has_result:
            call.receive(call.socket.recv(_READ_BYTES))
        return call.take_result()


async def run_change_async(line: bytes) -> Any:
    """As `run_change`, on the event loop."""
    loop = asyncio.get_running_loop()
    with closing(_Change()) as call:
        call.socket.setblocking(False)
        with suppress(ConnectionError):
            await loop.sock_sendall(call.socket, line)
        while not call.has_result:
            call.receive(await loop.sock_recv(call.socket, _READ_BYTES))
        # The last point at which the task can be cancelled, so no `await` may follow.
        await asyncio.sleep(0)
        return call.take_result()


class Dialog:
    """A call that takes further lines while it runs."""

    def __init__(self) -> None:
        self._call = _Call(None)

    def exchange(self, line: bytes) -> list[Any]:
        """Sends `line`, which may be empty, and returns the items of the next replies."""
        self._call.socket.setblocking(True)
        # The reply states why the call has ended.
        with suppress(ConnectionError):
            self._call.socket.sendall(line)
        return self._parse(self._call.socket.recv(_READ_BYTES))

    async def exchange_async(self, line: bytes) -> list[Any]:
        """As `exchange`, on the event loop."""
        loop = asyncio.get_running_loop()
        self._call.socket.setblocking(False)
        with suppress(ConnectionError):
            await loop.sock_sendall(self._call.socket, line)
        return self._parse(await loop.sock_recv(self._call.socket, _READ_BYTES))

    @property
    def is_closed(self) -> bool:
        return self._call.socket.fileno() < 0

    def close(self) -> None:
        self._call.close()

    def _parse(self, received: bytes) -> list[Any]:
        try:
            return list(self._call.items(received))
        except WeftError:
            self.close()
            raise


class _Call:
    """This end of a running call, and the parser of its replies."""

    def __init__(self, timeout: float | None) -> None:
        library, self._process = _load()
        if self._process != os.getpid():
            raise UsageError(
                "this process is a fork of one that used the client, and lacks its threads; "
                'call multiprocessing.set_start_method("spawn"), or fork before the first call'
            )
        self.socket, other = socket.socketpair()
        self.has_ended = False
        self._partial = b""
        self._timeout = timeout
        self._deadline: float | None = None
        if not library.weft_serve(other.detach()):
            self.socket.close()
            raise WeftError("cannot start a thread; run fewer calls at once, or raise `ulimit`")

    def time_left(self) -> float | None:
        return None if self._deadline is None else max(self._deadline - time.monotonic(), 0.001)

    def items(self, received: bytes) -> Iterator[Any]:
        if not received:
            raise WeftError("internal error of the library; report the text on standard error")
        *lines, self._partial = (self._partial + received).split(b"\n")
        for line in lines:
            [(kind, value)] = json.loads(line).items()
            if kind == "item":
                yield value
                if self._timeout is not None:
                    self._deadline = time.monotonic() + self._timeout
            elif kind == "note":
                _LOG.warning("%s", value)
            elif kind == "confirm":
                self.confirm()
            elif kind == "error":
                error = _ERRORS.get(value["exit"], WeftError)(value["message"])
                error.code = value["code"] or error.code
                error.result = value["result"]
                error.body = value["body"]
                raise error
            else:
                self.has_ended = True

    def confirm(self) -> None:
        self.socket.send(b"\n")

    def close(self) -> None:
        # A fork shares the socket: it must neither keep the call alive nor end it.
        with self.socket, suppress(OSError):
            if self._process == os.getpid():
                self.socket.shutdown(socket.SHUT_RDWR)


class _Change(_Call):
    """A call that moves money. The library counts it as unanswered until `take_result`."""

    def __init__(self) -> None:
        super().__init__(None)
        self.has_result = False
        self._items: list[Any] = []

    def receive(self, received: bytes) -> None:
        self._items.extend(self.items(received))

    def confirm(self) -> None:
        self.has_result = True

    def take_result(self) -> Any:
        [item] = self._items
        self.socket.setblocking(True)
        super().confirm()
        # The library only deletes a file now. If the program ended first, the next equal call
        # would count as a repeat.
        while not self.has_ended:
            self.receive(self.socket.recv(_READ_BYTES))
        return item

    def close(self) -> None:
        try:
            # An equal call pays anew while this one runs, so a repeat must begin after its end.
            if not self.has_ended and self._process == os.getpid():
                with suppress(OSError):
                    self.socket.shutdown(socket.SHUT_WR)
                    self.socket.settimeout(_END_SECONDS)
                    while self.socket.recv(_READ_BYTES):
                        pass
        finally:
            super().close()


@functools.cache
def _load() -> tuple[ctypes.CDLL, int]:
    """Returns the library, and the process that has its threads."""
    if not hasattr(LIBRARY, "weft_serve"):
        raise UsageError("this build has only Device; install it again without WEFT_PYTHON_BUILD")
    LIBRARY.weft_serve.restype = ctypes.c_bool
    return LIBRARY, os.getpid()
