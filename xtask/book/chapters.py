"""Chapters of the book: their order, and their links to the rest of the repository.

docs/README.md is the only table of contents. Its headings are the parts of the book, and the pages
that it links to are the chapters.
"""

from __future__ import annotations

import posixpath
import re
import shutil
from pathlib import Path

FRONT = "README.md"
CONTENTS = "docs/README.md"
# Code matches first, so that brackets in it are no link.
CODE_OR_LINK = re.compile(
    r"```.*?```|`[^`]*`|(?P<image>!?)\[(?P<text>[^][]*)\]\((?P<target>[^)\s]+)\)", re.DOTALL
)


class Book:
    """The pages of the repository `root` that form the book."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._pages = [FRONT, CONTENTS]
        self.summary = [self._entry(page) for page in self._pages]
        for part in self._read(CONTENTS).split("\n## ")[1:]:
            title, _, text = part.partition("\n")
            self.summary += ["", f"# {title}", ""]
            for page in _linked_pages(CONTENTS, text):
                self._add(page, indent="")

    def omitted(self) -> list[str]:
        """Lists the pages below docs that are no chapter."""
        paths = (path.relative_to(self._root) for path in self._root.glob("docs/**/*.md"))
        return sorted({path.as_posix() for path in paths} - set(self._pages))

    def write(self, folder: Path, repository_url: str) -> None:
        """Writes the input of mdBook. Without a URL, links to source files become plain text."""
        for page in self._pages:
            text = self._convert(page, folder, repository_url)
            _prepare(folder / page).write_text(text, encoding="utf-8")
        (folder / "SUMMARY.md").write_text("\n".join(self.summary) + "\n", encoding="utf-8")

    def _add(self, page: str, indent: str) -> None:
        """Adds a chapter, and below it the linked pages in the folder of the same name."""
        if page in self._pages:
            return
        self._pages.append(page)
        self.summary.append(f"{indent}- {self._entry(page)}")
        for linked in _linked_pages(page, self._read(page)):
            if posixpath.dirname(linked) == page.removesuffix(".md"):
                self._add(linked, indent + "  ")

    def _convert(self, page: str, folder: Path, repository_url: str) -> str:
        def convert_link(link: re.Match[str]) -> str:
            path = _local_path(page, link)
            if not path or path in self._pages:
                return link[0]
            if link["image"]:
                shutil.copyfile(self._root / path, _prepare(folder / path))
                return link[0]
            if not repository_url:
                return link["text"]
            _, mark, heading = link["target"].partition("#")
            return f"[{link['text']}]({repository_url}/blob/HEAD/{path}{mark}{heading})"

        return CODE_OR_LINK.sub(convert_link, self._read(page))

    def _entry(self, page: str) -> str:
        title = self._read(page).partition("\n")[0].removeprefix("# ")
        return f"[{title}]({page})"

    def _read(self, page: str) -> str:
        return (self._root / page).read_text(encoding="utf-8")


def _linked_pages(page: str, text: str) -> list[str]:
    paths = (_local_path(page, link) for link in CODE_OR_LINK.finditer(text))
    return [path for path in paths if path and path.endswith(".md")]


def _local_path(page: str, link: re.Match[str]) -> str | None:
    """The target of a link from the top folder, if it is another file of the repository."""
    file = (link["target"] or "").partition("#")[0]
    if not file or ":" in file:
        return None
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), file)).lstrip("/")


def _prepare(path: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    return path
