"""Compares what a program answers now with what was recorded.

An answer may gain fields. A recorded field may not vanish or change its type, nor its value where
two recordings gave the same one.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Any

# Text for people, and what changes by itself: only the type of these fields is promised.
LOOSE = {
    "busy_ms",
    "buy",
    "cause",
    "certified",
    "detail",
    "error",
    "messages",
    "next",
    "no_lower_bound",
    "said",
    "title",
    "version",
}
# The first item of a list that describes all items of a list of any length.
EACH = "<each>"

# A number or null. Each release gives null once the forecast exceeds the retention, which for an
# old sample happens at the second measurement, a few seconds after the start.
FORECAST = ".days_until_full"


def shape(value: Any) -> Any:
    """Replaces all values by their types."""
    if isinstance(value, dict):
        return {name: shape(field) for name, field in value.items()}
    if isinstance(value, list):
        return [EACH, shape(value[0])] if value else []
    return kind(value)


def kind(value: Any) -> str:
    """Names the JSON type of a value. A recorded null says nothing of the type."""
    if value is None:
        return "<any>"
    if value in ("<string>", "<number>", "<boolean>", "<any>"):
        return str(value)
    if isinstance(value, bool):
        return "<boolean>"
    return "<string>" if isinstance(value, str) else "<number>"


# States of what is final: a commit is certified some moments after it was made.
FINAL = {"committed", "certified"}


def loosen(value: Any) -> Any:
    """Replaces numbers by their types: counters that depend on what happened before."""
    if isinstance(value, dict):
        return {name: loosen(field) for name, field in value.items()}
    if isinstance(value, list):
        return [loosen(item) for item in value]
    is_number = kind(value) == "<number>" or (isinstance(value, str) and value.isdigit())
    return kind(value) if is_number else value


def stable(first: Any, second: Any, loose: Container[str] = LOOSE, name: str = "") -> Any:
    """Keeps what two recordings share; other values are replaced by their types."""
    if isinstance(first, dict) and isinstance(second, dict):
        shared = [field for field in first if field in second]
        return {field: stable(first[field], second[field], loose, field) for field in shared}
    if isinstance(first, list) and isinstance(second, list):
        if len(first) == len(second):
            return [stable(one, other, loose, name) for one, other in zip(first, second)]
        return shape(first or second)
    if name not in loose and first == second:
        return first
    return kind(first) if kind(first) == kind(second) else "<any>"


def breaks(recorded: Any, present: Any, path: str = "") -> Iterator[str]:
    """Names every difference that a user's program would notice."""
    if recorded in ("<any>", None) or (path.endswith(FORECAST) and kind(present) == "<any>"):
        return
    if isinstance(recorded, dict):
        if not isinstance(present, dict):
            yield f"{path}: was an object, is {present!r:.80}"
            return
        for name, field in recorded.items():
            if name == "commit" and isinstance(field, int) and is_later(present, field):
                continue
            if name in present:
                yield from breaks(field, present[name], f"{path}.{name}")
            else:
                yield f"{path}.{name}: is missing, was {field!r:.80}"
    elif isinstance(recorded, list):
        yield from list_breaks(recorded, present, path)
    elif recorded == present and type(recorded) is type(present):
        return
    elif recorded in ("<string>", "<number>", "<boolean>"):
        if kind(present) != recorded or isinstance(present, (dict, list)):
            yield f"{path}: was of type {recorded}, is {present!r:.80}"
    elif not {str(recorded), str(present)} <= FINAL:
        yield f"{path}: was {recorded!r:.80}, is {present!r:.80}"


def is_later(present: dict[str, Any], commit: int) -> bool:
    """Tells whether an answer is that of a later commit: a node makes one now and then."""
    now = present.get("commit")
    return isinstance(now, int) and now > commit


def list_breaks(recorded: list[Any], present: Any, path: str) -> Iterator[str]:
    """Compares lists item by item; by name, if they have names; or each item with the first."""
    if not isinstance(present, list):
        yield f"{path}: was a list, is {present!r:.80}"
    elif recorded and all(isinstance(item, dict) and "name" in item for item in recorded):
        yield from breaks(by_name(recorded), by_name(present), path)
    elif recorded[:1] == [EACH]:
        items = [item for item in present if item != EACH]
        if not items:
            yield f"{path}: is empty"
        for index, item in enumerate(items):
            yield from breaks(recorded[1], item, f"{path}[{index}]")
    elif len(recorded) != len(present) and recorded:
        yield f"{path}: had {len(recorded)} items, has {len(present)}"
    else:
        for index, (item, now) in enumerate(zip(recorded, present)):
            yield from breaks(item, now, f"{path}[{index}]")


def by_name(items: list[Any]) -> dict[str, Any]:
    """Turns a list of things with names into an object. Each repeat of a name gets a `'`."""
    named: dict[str, Any] = {}
    for item in items:
        if isinstance(item, dict) and "name" in item:
            name = item["name"]
            while name in named:
                name = f"{name}'"
            named[name] = item
    return named
