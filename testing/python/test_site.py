"""Posts at a site, where nothing becomes public unasked."""

from __future__ import annotations

import asyncio
import unittest

import weft_client as weft
from network import Network
from program import free_port


class SiteTest(unittest.TestCase):
    """The owner's program, with the key and the login in the site's folder."""

    def test_new_stream(self) -> None:
        """Only the first post to a stream needs `public`, also for a later client."""
        with Network() as net:
            port = free_port()
            names = ("https", "mqtt", "mqtts", "coap", "peers", "readers")
            ports = " ".join(f"--set=ports.{name}={free_port()}" for name in names)
            net.serve("ready", f"up --dir site --host 127.0.0.1 --port {port} {ports}")
            url, key = f"http://127.0.0.1:{port}", "site/owner.key"
            token = (net.weft.folder / "site/local.token").read_text().strip()
            client = weft.Client(url, key=key, token=token)
            later = weft.AsyncClient(url, key=key, token=token, timeout=60)

            self.assertRaisesRegex(weft.UsageError, "`public`", client.post, "hall/temp", 1)
            client.post("hall/temp", 2, public=True)
            client.post_many("hall/temp", [3, 4])
            client.flush()
            asyncio.run(later.post("hall/temp", 5))
            with self.assertRaisesRegex(weft.UsageError, "`public`"):
                asyncio.run(later.post("hall/tmep", 6))
            # Without a token, the client cannot see its earlier readings.
            blind = weft.Client(url, key=key)
            self.assertRaisesRegex(weft.UsageError, "cannot tell", blind.post, "hall/temp", 7)
