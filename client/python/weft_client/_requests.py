"""Settings and requests that the blocking and the asynchronous client share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Literal, Union

from ._calls import request
from ._values import FilePath, When, expand_home, time_text
from .errors import WeftError
from .results import Posted, Reading

SealLevel = Literal["gateway", "batch", "message"]
Area = Union[str, Iterable[float]]


class Requests:
    def __init__(
        self,
        nodes: str | Sequence[str] | None = None,
        *,
        key: FilePath | None = None,
        token: str | None = None,
        devices: FilePath | None = None,
        operator_token: str | None = None,
        ca_file: FilePath | None = None,
        timeout: float | None = None,
        committee: FilePath | None = None,
    ) -> None:
        """Connects with the first call. Several `nodes` of one network are tried in order.

        `key` is a key file or URI of the command line, and `token` a reader token. The defaults are
        those of `weft`: the `WEFT_` variables, then the context, then a node on this machine and
        `~/.config/weft/key`, which is created when first needed. `timeout` is the time in seconds
        from a signature until a change without an outcome is reported as open; the default is 60.

        `devices` selects the gateway whose devices the client manages: its registry file, or its
        URL with `operator_token`. `committee` is the genesis or committee file against which proofs
        are verified; the default is that of `weft committee trust`.
        """
        self._settings = {
            "nodes": nodes if nodes is None or isinstance(nodes, str) else ",".join(nodes),
            "key": expand_home(key),
            "token": token,
            "devices": expand_home(devices),
            "operator_token": operator_token,
            "ca_file": expand_home(ca_file),
            "timeout": timeout,
            "committee": expand_home(committee),
        }

    def _request(self, name: str, /, **arguments: object) -> bytes:
        return request(self._settings, name, **arguments)

    def _query(
        self, name: str, stream: str, since: When | None, until: When | None, **more: object
    ) -> bytes:
        return self._request(
            name, stream=stream, since=time_text(since), until=time_text(until), **more
        )

    def _follow(self, stream: str, after: str | None, **more: object) -> bytes:
        cursor = None if after is None else str(after)
        return self._request("follow", stream=stream, after=cursor, **more)

    def _proof(self, subject: str | Posted | Reading) -> bytes:
        return self._request("proof", id=getattr(subject, "body", subject))


class AsyncRequests(Requests, ABC):
    @abstractmethod
    async def _collect(self, line: bytes) -> list[Any]:
        """Returns all items of a call."""

    @abstractmethod
    async def _change(self, line: bytes) -> Any:
        """Returns the item of a call that moves money."""


def listed(values: str | Iterable[str]) -> list[str]:
    """One text stands for a list with that text."""
    return [values] if isinstance(values, str) else list(values)


def joined(degrees: Area | None) -> str | None:
    """The text of a place or an area."""
    return degrees if degrees is None or isinstance(degrees, str) else ",".join(map(str, degrees))


def selector(
    tags: Mapping[str, str] | None, fields: str | Iterable[str], **more: object
) -> dict[str, object]:
    """The arguments that select series, and further ones."""
    texts = {name: str(value) for name, value in (tags or {}).items()}
    return {"tags": texts, "fields": listed(fields), **more}


@contextmanager
def acknowledgements() -> Iterator[list[Posted]]:
    """A list of acknowledged readings, which an error takes along."""
    posted: list[Posted] = []
    try:
        yield posted
    except WeftError as error:
        error.posted = posted
        raise
