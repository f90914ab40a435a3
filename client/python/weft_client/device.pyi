from typing import Any

from ._values import FilePath, Value

class Device:
    def __init__(
        self,
        seed_file: FilePath,
        gateway: str,
        name: str,
        token: str,
        network: str,
        ca_file: FilePath | None = None,
        address: str | None = None,
    ) -> None: ...
    # None only for a replaced key. `Any` keeps released programs valid that expect a text.
    def register(self) -> str | Any: ...
    def seal(self, stream: str, reading: Value, content_type: int = 0) -> tuple[bytes, bytes]: ...
    def post(self, stream: str, reading: Value, content_type: int = 0) -> str: ...
    def send(self, body: bytes, identifier: bytes) -> str: ...
    def flush(self, timeout: float = 30) -> None: ...
