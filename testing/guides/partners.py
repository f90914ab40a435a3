"""Partners of a page: text that one partner's commands print, and another partner pastes."""

from __future__ import annotations

import re

from page import Command, PageError

# A word without the quotes of a message around it.
WORD = r"[^\s`]+"


class Clipboard:
    """Replaces each `…` of a command by printed text, which stays unchanged."""

    def __init__(self) -> None:
        # Ids from earlier lines, by their placeholder.
        self._ids: dict[str, str] = {}

    def fill(self, command: Command, printed: str) -> Command:
        """Fills `command` from `printed`, the output of the other partners."""
        text = re.sub(r"\S+…", lambda found: self._ids.get(found[0], found[0]), command.text)
        if "…" in text:
            text = self._paste_line(text, printed) or re.sub(
                r"(\S*)…", lambda found: _last_word(found[1], printed, command), text
            )
        return Command(command.line, text, command.exit_code)

    def _paste_line(self, text: str, printed: str) -> str | None:
        """Pastes a whole `weft` command. A lone `…` is the rest of its line."""
        stated = re.search(r"weft .*…", text)
        if not stated:
            return None
        words = stated[0].split()
        parts = (
            "(.+)" if word == "…" else f"({WORD})" if "…" in word else f"({re.escape(word)})"
            for word in words
        )
        lines = list(re.finditer(" ".join(parts), printed))
        if not lines:
            return None
        values = zip(words, lines[-1].groups(), strict=True)
        self._ids.update((word, value) for word, value in values if word.endswith("…"))
        return text.replace(stated[0], lines[-1][0])


def _last_word(start: str, printed: str, command: Command) -> str:
    """The last line that is one word with the beginning `start`, such as an address."""
    words: list[str] = re.findall(rf"^{re.escape(start)}{WORD}$", printed, re.MULTILINE)
    if not start or not words:
        raise PageError(command.line, f"no partner has printed this: {command.text.strip()}")
    return words[-1]
