"""Posts at a site, where nothing becomes public unasked."""

from __future__ import annotations

import asyncio
import unittest

import weft_client as weft
from local_site import LocalSite
from network import Network


class SiteTest(unittest.TestCase):
    """The owner's program, with the key and the login in the site's folder."""

    def test_new_stream(self) -> None:
        """Only the first post to a stream needs `public`, also for a later client."""
        with Network() as net, LocalSite(net.weft, "--dir=site", "--host=127.0.0.1") as site:
            site.start()
            url, key, token = site.url, "site/owner.key", site.login()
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
