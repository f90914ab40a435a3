"""Runner of one page: applies directives, runs commands and compares their output."""

from __future__ import annotations

import contextlib
import shlex
import tempfile
import time
from pathlib import Path

from page import Block, Command, PageError, first_missing
from partners import Clipboard
from terminal import TIMEOUT_S, Terminal

REPOSITORY = Path(__file__).resolve().parents[2]
# The last output of the start of `weft dev`.
DEV_READY = "… market buy …"
# A line that `weft up` prints once the site is ready.
SITE_READY = "console …"
POLL_S = 0.1
# Output in an error message.
SHOWN_CHARS_MAX = 4000


def run_page(
    blocks: list[Block],
    programs: Path,
    verbose: bool = False,
    timeout_s: float = TIMEOUT_S,
    shared: Path | None = None,
    namespaces: bool = False,
) -> None:
    """Runs the blocks in `shared` or a fresh folder. Raises `PageError` at the first fault."""
    with tempfile.TemporaryDirectory(prefix="weft-guide-") as name, contextlib.ExitStack() as stack:
        folder, clipboard = Path(name), Clipboard()
        terminals: dict[str, Terminal] = {}
        logs: list[tuple[str, Path]] = []
        steps = ((block.directives.get("at", ""), s) for block in blocks for s in _expand(block))
        for partner, step in steps:
            if partner not in terminals:
                own, namespace = (shared or folder) / partner, partner if namespaces else ""
                terminals[partner] = Terminal(own, programs, timeout_s, namespace)
                stack.callback(terminals[partner].close)
            commands = list(step.commands())
            if partner:
                others = (log.read_text(errors="replace") for who, log in logs if who != partner)
                printed = "".join(others)
                commands = [clipboard.fill(command, printed) for command in commands]
            log, start = folder / f"{len(logs)}.log", time.monotonic()
            logs.append((partner, log))
            try:
                _run_with_retries(terminals[partner], step, commands, log)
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
    if "site" in directives:
        steps.append(shell(f"weft up {directives['site']} &", SITE_READY))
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


def _run_with_retries(terminal: Terminal, block: Block, commands: list[Command], log: Path) -> None:
    log.touch()
    deadline = time.monotonic() + terminal.timeout_s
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
