"""Calls that manage the devices of a gateway, with their arguments and results."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from . import _items
from ._calls import run
from ._requests import AsyncRequests, Requests
from ._values import FilePath, expand_home
from .results import Posted

Reason = Literal["maintenance", "stolen", "compromised"]


@dataclass(frozen=True)
class InputSettings:
    """How the gateway reads and answers a sender that cannot change, as in `weft device set`."""

    time_field: str | None = None
    zone: str | None = None
    reply: str | None = None
    topics: Sequence[str] = field(default_factory=list)
    ignore: Sequence[str] = field(default_factory=list)
    immediate: bool | None = None
    """Whether the readings never wait for a bundle."""
    deduplicate: bool | None = None
    """Whether equal messages that state a time are one reading."""
    retain: Literal["flagged", "last"] | None = None
    """Whether MQTT retains only messages with RETAIN, or the newest reading of each stream."""
    keep_levels: bool | None = None
    """For a new device: whether the stream of a long topic keeps the levels of that topic."""
    merge_points: bool | None = None
    """Whether InfluxQL merges points with one series and time. By default only at a site."""
    tag_fields: Sequence[str] | None = None
    """Paths of members that are tags in later readings."""
    name_fields: Sequence[str] | None = None
    """Members that name the records of a list in later readings."""
    without: Sequence[str] = field(default_factory=list)
    """In a change: entries to remove from `topics`, `ignore` and `tag_fields`, which else grow."""


@dataclass(frozen=True)
class DeviceToken:
    """A new device token. Nobody can show it again."""

    name: str
    token: str = field(repr=False)
    address: str | None
    """The address of a claimed device."""
    endpoint: str | None
    """For a private device: the endpoint for its readers."""


@dataclass(frozen=True)
class NamedDevice:
    """A claimed device with its published name, and the account that signs its readings."""

    name: str
    address: str
    signer: str


@dataclass(frozen=True)
class ListedDevice:
    """A device of the gateway or of the account. `state` is that of `weft device list`."""

    name: str
    enabled: bool
    state: str
    address: str | None
    private: bool
    batch: bool
    quota: dict[str, int] | None
    """The daily limits; None for a device without an entry at the gateway."""
    input: InputSettings
    shown_name: str | None = None
    """The name for people, after `weft device rename`."""


class DeviceCalls(Requests):
    """A change applies at a running gateway when its call returns."""

    def add_device(
        self,
        name: str,
        *,
        claim: bool = False,
        private: bool = False,
        public: bool = False,
        batch: bool = False,
        listen: str | None = None,
        quota: dict[str, int] | None = None,
        settings: InputSettings | None = None,
    ) -> DeviceToken:
        """Adds a device to the gateway. The options are those of `weft device new`.

        `quota` can have `messages_per_day`, `bytes_per_day` and `work_per_day`.
        """
        device = _new(
            name, quota, settings, claim=claim, private=private, public=public, batch=batch
        )
        return DeviceToken(**self._device("add", device={**device, "listen": listen}))

    def devices(self) -> list[ListedDevice]:
        """Lists the devices of the gateway, and those that the account owns."""
        return list(map(_listed, self._device("list")))

    def enable_device(self, device: str) -> Posted | None:
        """Enables a device. For a claimed device, returns the change on the ledger."""
        return _posted(self._device("enable", device=device))

    def disable_device(self, device: str, *, reason: Reason | None = None) -> Posted | None:
        """Disables a device. For a claimed device, returns the change on the ledger."""
        return _posted(self._device("disable", device=device, reason=reason))

    def replace_device_token(self, name: str) -> DeviceToken:
        """Gives a device a new token, which ends the old one."""
        return DeviceToken(**self._device("replace_token", name=name))

    def replace_device(self, name: str, *, key: FilePath | None = None) -> DeviceToken | None:
        """Enables new hardware under the name. A device that signs by itself needs a new `key`."""
        return _token(self._device("replace", name=name, key=expand_home(key)))

    def set_device_input(self, name: str, settings: InputSettings, *, reset: bool = False) -> None:
        """Changes the input settings that have a value. Keeps the others, unless `reset`."""
        self._device("set_input", name=name, input=asdict(settings), reset=reset)

    def claim_device(self, name: str) -> NamedDevice:
        """Makes the account the owner of a sensor without a key, and publishes its name."""
        return NamedDevice(**self._device("claim", name=name))

    def name_device(self, device: str, name: str) -> NamedDevice:
        """Publishes a name for a claimed device, given by its address or its present name."""
        return NamedDevice(**self._device("name", device=device, name=name))

    def retire_device(self, device: str) -> Posted:
        """Ends a claimed device for good. Its owner gets its balance and its bonds."""
        return _items.posted(self._device("retire", device=device))

    def _device(self, operation: str, **arguments: object) -> Any:
        [item] = run(self._request("device", operation=operation, **arguments))
        return item


class AsyncDeviceCalls(AsyncRequests):
    """The methods of `DeviceCalls` as coroutines."""

    async def add_device(
        self,
        name: str,
        *,
        claim: bool = False,
        private: bool = False,
        public: bool = False,
        batch: bool = False,
        listen: str | None = None,
        quota: dict[str, int] | None = None,
        settings: InputSettings | None = None,
    ) -> DeviceToken:
        """Adds a device to the gateway. The options are those of `weft device new`."""
        device = _new(
            name, quota, settings, claim=claim, private=private, public=public, batch=batch
        )
        return DeviceToken(**await self._device("add", device={**device, "listen": listen}))

    async def devices(self) -> list[ListedDevice]:
        """Lists the devices of the gateway, and those that the account owns."""
        return list(map(_listed, await self._device("list")))

    async def enable_device(self, device: str) -> Posted | None:
        """Enables a device. For a claimed device, returns the change on the ledger."""
        return _posted(await self._device("enable", device=device))

    async def disable_device(self, device: str, *, reason: Reason | None = None) -> Posted | None:
        """Disables a device. For a claimed device, returns the change on the ledger."""
        return _posted(await self._device("disable", device=device, reason=reason))

    async def replace_device_token(self, name: str) -> DeviceToken:
        """Gives a device a new token, which ends the old one."""
        return DeviceToken(**await self._device("replace_token", name=name))

    async def replace_device(self, name: str, *, key: FilePath | None = None) -> DeviceToken | None:
        """Enables new hardware under the name. A device that signs by itself needs a new `key`."""
        return _token(await self._device("replace", name=name, key=expand_home(key)))

    async def set_device_input(
        self, name: str, settings: InputSettings, *, reset: bool = False
    ) -> None:
        """Changes the input settings that have a value. Keeps the others, unless `reset`."""
        await self._device("set_input", name=name, input=asdict(settings), reset=reset)

    async def claim_device(self, name: str) -> NamedDevice:
        """Makes the account the owner of a sensor without a key, and publishes its name."""
        return NamedDevice(**await self._device("claim", name=name))

    async def name_device(self, device: str, name: str) -> NamedDevice:
        """Publishes a name for a claimed device, given by its address or its present name."""
        return NamedDevice(**await self._device("name", device=device, name=name))

    async def retire_device(self, device: str) -> Posted:
        """Ends a claimed device for good. Its owner gets its balance and its bonds."""
        return _items.posted(await self._device("retire", device=device))

    async def _device(self, operation: str, **arguments: object) -> Any:
        [item] = await self._collect(self._request("device", operation=operation, **arguments))
        return item


def _new(
    name: str, quota: dict[str, int] | None, settings: InputSettings | None, **options: bool
) -> dict[str, object]:
    inputs = asdict(settings or InputSettings())
    return {"name": name, "quota": quota or {}, "input": inputs, **options}


def _listed(item: Any) -> ListedDevice:
    return ListedDevice(**{**item, "input": InputSettings(**item["input"])})


def _posted(item: Any) -> Posted | None:
    return None if item is None else _items.posted(item)


def _token(item: Any) -> DeviceToken | None:
    return None if item is None else DeviceToken(**item)
