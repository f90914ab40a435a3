"""A site of `weft up` on this machine, and the requests of its owner."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from program import Answer, StepError, Weft, ask, free_port
from service import Service

if TYPE_CHECKING:
    from typing import Self

# The first four use TCP, and the others UDP.
PORT_NAMES = ("http", "https", "mqtt", "mqtts", "coap", "peers", "readers", "buyers")


def port_flags(first: int) -> list[str]:
    """Returns the flags that give a site the eight ports from `first` on."""
    return [f"--set=ports.{name}={port}" for port, name in enumerate(PORT_NAMES, first)]


class LocalSite:
    """`with site.start():` runs the site until the block ends. Its output is in `logs/`."""

    def __init__(self, weft: Weft, *flags: str, port: int | None = None) -> None:
        """`flags` are those of each `start`. Without `port`, the site reserves free ports."""
        weft.folder.mkdir(exist_ok=True)
        self.weft = weft
        self.service = Service(weft, "site")
        self.port = port or free_port()
        self.ports = {name: number for number, name in enumerate(PORT_NAMES, self.port)}
        self.url = f"http://127.0.0.1:{self.port}"
        self.flags = [*port_flags(self.port), *flags]
        # The event `ready` of the last start.
        self.ready: Any = None

    def start(self, *more: str) -> Self:
        """Starts the site with its ports and flags, and waits until it is ready."""
        return self.resume(*self.flags, *more)

    def resume(self, *flags: str) -> Self:
        """Starts the site with these flags alone, so that its stored settings count."""
        self.ready = self.service.start_until("ready", "up", *flags)
        return self

    def stop(self) -> None:
        """Asks the site to end, and requires that it ends well."""
        self.service.require_running()
        process = self.service.process
        assert process is not None
        self.service.stop()
        if process.returncode != 0:
            said = self.service.notes()[-800:]
            raise StepError(f"the site ended with {process.returncode} when asked to end: {said}")

    def kill(self) -> None:
        """Ends the site as a crash would."""
        self.service.kill()

    def login(self) -> str:
        """Returns the owner's token."""
        folder: str = self.ready["dir"]
        return (self.weft.folder / folder / "local.token").read_text().strip()

    def request(self, token: str, method: str, path: str, body: str | None = None) -> Answer:
        """Sends a request with a bearer token."""
        content = None if body is None else body.encode()
        return ask(self.url, method, path, {"Authorization": f"Bearer {token}"}, content)

    def get(self, path: str) -> Any:
        """Returns the JSON of an answer to the owner, which can be a problem."""
        return self.request(self.login(), "GET", path).value()["body"]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            if kind is None and self.service.process is not None:
                self.stop()
        finally:
            self.kill()
