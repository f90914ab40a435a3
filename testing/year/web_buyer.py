"""The buyer over HTTP, a program in TypeScript that runs all year."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from program import Weft
from service import Service

ROOT = Path(__file__).resolve().parents[2]
ESBUILD = "target/tools/javascript/node_modules/.bin/esbuild"
KEY = "web.key"


class WebBuyer(Service):
    """Buys with the account of `KEY`."""

    def __init__(self, weft: Weft) -> None:
        super().__init__(weft, "web-buyer")

    def start_buying(self, offer: str, budget: int, nodes: str) -> None:
        """Bundles the program, and starts it."""
        script = self.weft.folder / "web-buyer.mjs"
        subprocess.run(["sh", "xtask/lint/install.sh"], cwd=ROOT, check=True)
        flags = "--bundle --platform=node --format=esm --log-level=warning --external:*-wasm.js"
        bundle = [ESBUILD, "testing/year/web_buyer.ts", *flags.split(), f"--outfile={script}"]
        subprocess.run(bundle, cwd=ROOT, check=True)
        wasm, node = str(ROOT / "web/explorer/client.wasm"), shutil.which("node") or "node"
        self.spawn([node, str(script), wasm, offer, KEY, str(budget)], {"WEFT_NODE": nodes})

    def texts(self) -> list[str]:
        """A call that fails can repeat its last chunk, at no cost."""
        return list({row["chunk"]: row["text"] for row in self.rows()}.values())
