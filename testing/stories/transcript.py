"""Transcript: the actions of a story as lines for bash, with the functions of `lab.sh`."""

from __future__ import annotations

import re
import shlex
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

UNIX_SECONDS = re.compile(r"(?<![\w.])\d{10}(?![\w.])")


class Transcript:
    """Secrets, ids and times differ in each run, so the lines have variables in their place."""

    def __init__(self, start_s: int) -> None:
        self.lines = ["START=$(date +%s)"]
        self._start_s = start_s
        self._variables: dict[str, str] = {}

    def add(self, *words: str) -> None:
        """Adds a command."""
        self.lines.append(" ".join(map(self.quote, words)))

    def bind(self, name: str, value: str, pipe: str) -> None:
        """Assigns the output of the last command to a variable; `pipe` extracts `value` from it."""
        variable = f"{name.upper()}{len(self._variables) + 1}"
        self.lines[-1] = f"{variable}=$({self.lines[-1]} | {pipe})"
        self._variables[value] = variable

    @contextmanager
    def aside(self) -> Iterator[list[str]]:
        """Collects lines in a list of their own, because a check that passes needs no line."""
        outer = self.lines
        self.lines = []
        try:
            yield self.lines
        finally:
            self.lines = outer

    def quote(self, word: str) -> str:
        """Returns a word for bash, with the variables in place of their values."""
        escaped = re.sub(r'["$`\\]', r"\\\g<0>", word)
        text = escaped
        for value, variable in self._variables.items():
            text = text.replace(value, f"${{{variable}}}")
        text = UNIX_SECONDS.sub(lambda time: f"$((START{int(time[0]) - self._start_s:+}))", text)
        return shlex.quote(word) if text == escaped else f'"{text}"'
