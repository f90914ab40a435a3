"""An application that reads a stream which its node buys, and connects again after each end."""

from __future__ import annotations

import http.client
import json
import threading
from urllib.parse import urlsplit

RETRY_PAUSE = 0.5


class Subscriber:
    """`texts` has the readings in the order of their arrival."""

    def __init__(self, node: str, offer: str, token: str) -> None:
        self.texts: list[str] = []
        self.problem = ""
        self._address = urlsplit(node).netloc
        self._path = f"/v1/market/streams/{offer}/live"
        self._headers = {"Authorization": f"Bearer {token}"}
        self.is_served = threading.Event()
        self._ended = threading.Event()
        threading.Thread(target=self._follow, daemon=True).start()

    def end(self) -> None:
        """Makes no further connection."""
        self._ended.set()

    def _follow(self) -> None:
        while not self._ended.wait(RETRY_PAUSE):
            connection = http.client.HTTPConnection(self._address)
            try:
                connection.request("GET", self._path, headers=self._headers)
                self._read(connection.getresponse())
            except (OSError, http.client.HTTPException) as error:
                self.problem = str(error)
            finally:
                connection.close()

    def _read(self, answer: http.client.HTTPResponse) -> None:
        if answer.status != http.client.OK:
            self.problem = answer.read().decode()
            return
        self.is_served.set()
        event = b""
        for line in answer:
            name, _, value = line.strip().partition(b": ")
            if name == b"event":
                event = value
            elif name == b"data" and event == b"reading":
                self.texts.append(json.loads(value)["text"])
            elif name == b"data":
                self.problem = value.decode()
