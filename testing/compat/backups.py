"""Files of networks that grow old: backups, and the proof of an agreement with pruned steps."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from program import Weft

# A sample is too young to have pruned steps. These files are from the test of a year.
FILES = Path(__file__).resolve().parent / "files"
PARTIAL_PROOF = (str(FILES / "partial.agreement"), "--committee", str(FILES / "partial.toml"))


def make(weft: Weft, facts: dict[str, str]) -> None:
    """Backs up the gateway with its queue."""
    facts["backup"] = "gateway.backup"
    weft.run("backup", "gateway", facts["backup"], "--config=gateway.toml", "--unencrypted").ok()


def answers(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Restores the backup beside the original, and verifies the partial proof."""
    if "backup" not in facts:
        return {}
    restored = weft.value("restore", facts["backup"], "--to", "restored")
    folder = weft.folder / "restored"
    files = sorted(str(path.relative_to(folder)) for path in folder.rglob("*"))
    verdict = weft.value("verify", *PARTIAL_PROOF)
    return {"restore": restored, "restored files": files, "partial proof": verdict}
