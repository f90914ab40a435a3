"""Runner of one page: applies directives, runs commands and compares their output."""

from __future__ import annotations

import contextlib
import shlex
import tempfile
import time
from pathlib import Path

from page import Block, Command, PageError, first_missing
from terminal import TIMEOUT_S, Terminal

REPOSITORY = Path(__file__).resolve().parents[2]
# The last output of the start of `weft dev`.
DEV_READY = "… market buy …"
POLL_S = 0.1
# Output in an error message.
SHOWN_CHARS_MAX = 4000


def run_page(
    blocks: list[Block],
    programs: Path,
    verbose: bool = False,
    timeout_s: float = TIMEOUT_S,
    shared: Path | None = None,
) -> None:
    """Runs the blocks in `shared` or a fresh folder. Raises `PageError` at the first fault."""
    with tempfile.TemporaryDirectory(prefix="weft-guide-") as name:
        folder = Path(name)
        with contextlib.closing(Terminal(shared or folder, programs, timeout_s)) as terminal:
            steps = (step for block in blocks for step in _expand(block))
            for index, step in enumerate(steps):
                log, start = folder / f"{index}.log", time.monotonic()
                try:
                    _run_with_retries(terminal, step, log)
                except PageError as error:
                    raise PageError(error.line, f"{error}\n{_tail(log)}") from None
                if verbose:
                    print(f"line {step.line}, {time.monotonic() - start:.1f} s\n{_tail(log)}")


def _expand(block: Block) -> list[Block]:
    """Translates a block with directives into plain `sh` blocks."""

    def shell(text: str, *stated: str) -> Block:
        return Block(block.line, "sh", text, {}, list(stated))

    directives, steps = block.directives, []
    if "dev" in directives:
        steps.append(shell(f"weft dev --quiet {directives['dev']} &", DEV_READY))
    if "file" in directives:
        steps.append(shell(f"printf %s {shlex.quote(block.text)} > {directives['file']}"))
    elif block.language != "sh" or "skip" in directives:
        pass
    elif "background" in directives:
        steps.append(shell(f"(set -e; {block.text}) &", *block.stated))
    elif "repository" in directives:
        steps += [shell(f"pushd {shlex.quote(str(REPOSITORY))}"), block, shell("popd")]
    else:
        steps.append(block)
    return steps


def _run_with_retries(terminal: Terminal, block: Block, log: Path) -> None:
    log.touch()
    commands, deadline = list(block.commands()), time.monotonic() + terminal.timeout_s
    while True:
        try:
            _run(terminal, block, commands, log)
            break
        except PageError:
            if "retry" not in block.directives or time.monotonic() >= deadline:
                raise
        log.write_bytes(b"")
        time.sleep(POLL_S)
    terminal.check_jobs()


def _run(terminal: Terminal, block: Block, commands: list[Command], log: Path) -> None:
    earlier_job = terminal.last_job
    for command in commands:
        terminal.run(command, log)
    deadline = time.monotonic() + terminal.timeout_s
    while missing := first_missing(block.stated, log.read_text(errors="replace")):
        if terminal.last_job == earlier_job or time.monotonic() >= deadline:
            raise PageError(block.line, f"the output lacks this line: {missing}")
        terminal.check_jobs()
        time.sleep(POLL_S)


def _tail(log: Path) -> str:
    return log.read_text(errors="replace")[-SHOWN_CHARS_MAX:]
