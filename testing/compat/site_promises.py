"""Reduces the answers of a site to what is promised, and does not depend on the speed of a check.

Two recordings can agree by chance, so the values that may differ are named here.
"""

from __future__ import annotations

from typing import Any

from expect import shape

# Sentences for people. A single word in such a field is a value, such as the cause `above`.
PROSE = {
    *("by_size", "cause", "description", "detail", "message", "next", "opens", "problem"),
    *("summary", "text", "title", "verdict"),
}
# Advice for people; standstills, to which each check adds one; locks, which are listed lazily.
OMITTED = {"doubts", "findings", "halts", "locked", "module_state", "problems", "trust", "warnings"}
# Sizes of stored data, and counters of what goes on during a check.
MOVING = {"buyers", "bytes", "later", "revision", "waiting"}
# What follows the ledger, in an answer that names a commit of the check.
POSITION = {"commit", "cursor", "leaf", "sequence"}


def promised(value: Any, last_commit: int) -> Any:
    """Replaces what may change by its type. `null` and an empty list count as values."""
    if value is None:
        return "<null>"
    if isinstance(value, list):
        return [promised(item, last_commit) for item in value] or "<empty>"
    if not isinstance(value, dict):
        return value
    commit = value.get("commit")
    is_new = isinstance(commit, int) and commit > last_commit
    is_reading = "content_type" in value or set(value) == {"name", "text"}
    fields = {}
    for name, field in value.items():
        is_prose = name in PROSE and isinstance(field, str) and " " in field and not is_reading
        is_moving = name in MOVING and isinstance(field, int)
        if name in OMITTED:
            continue
        if is_prose or is_moving or (is_new and name in POSITION):
            fields[name] = shape(field)
        else:
            fields[name] = promised(field, last_commit)
    return fields


def before(value: Any, end_ms: int) -> Any:
    """Removes the items of all lists whose time is after the recording, such as new receipts."""
    if isinstance(value, dict):
        return {name: before(field, end_ms) for name, field in value.items()}
    if isinstance(value, list):
        return [before(item, end_ms) for item in value if not is_after(item, end_ms)]
    return value


def is_after(item: Any, end_ms: int) -> bool:
    """Tells whether an item has a time, or belongs to an incident, after the recording."""
    times = [item.get("time"), item.get("incident")] if isinstance(item, dict) else []
    return any(isinstance(time, int) and time >= end_ms for time in times)
