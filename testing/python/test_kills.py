"""Long tests: a follower whose node is killed, a buyer that is killed, and reader tokens."""

from __future__ import annotations

import logging
import os
import random
import time
import unittest
from itertools import islice

from network import Network
from weft_client import Client, RefusedError

KILLS = 5
READINGS = int(os.environ.get("READINGS", "100000"))


class KillTest(unittest.TestCase):
    """Each test has its own network."""

    def setUp(self) -> None:
        """Creates the folder."""
        logging.getLogger("weft_client").addHandler(logging.NullHandler())
        self.net = Network()
        self.addCleanup(self.net.close)

    def test_follower(self) -> None:
        """The killed node has its readings from gossip, which it stores without a sync."""
        self.net.init("--nodes 2 --work-bits 4")
        self.net.serve("ready", "node --config net/node0.toml")
        start = "node --config net/node1.toml --set api.readers=tokens"
        node = self.net.serve("ready", start)
        token = self.net.weft.value("token", "new", "app", "--read", "count", "--dir", "net")
        with self.assertRaises(RefusedError) as raised:
            Client(node.ready["api"]).follow("count")
        self.assertEqual(raised.exception.code, "unauthorized")
        readings = Client(node.ready["api"], token=token["token"]).follow("count", timeout=120)
        poster = self.net.python(
            f"Client(key='net/demo0.key').post_many('count', range({READINGS}))"
        )
        cursors = []
        for number, reading in enumerate(islice(readings, READINGS)):
            self.assertEqual(reading.value, number)
            cursors.append(reading.cursor)
            if len(cursors) % (READINGS // (KILLS + 1) + 1) == 0:
                node.kill()
                node = self.net.serve("ready", start)
        self.assertEqual(len(cursors), READINGS, poster.communicate()[1])
        elsewhere = self.net.client().follow("count", after=cursors[-100], timeout=5)
        self.assertEqual([reading.cursor for reading in elsewhere], cursors[-99:])
        print(f"follower: {len(cursors)} readings once and in order, over {KILLS} kills")

    def test_buyer(self) -> None:
        """The seller collects the price of each chunk once. The limit would allow a second time."""
        count, price = 600, 3
        self.net.start_dev()
        seller = self.net.sell(count, price)
        source = (
            "import time\n"
            f"offer, client = {seller.ready['offer']!r}, Client(key='weft-dev/demo0.key')\n"
            f"for reading in client.buy(offer, {3 * count * price}, first_chunk=0):\n"
            "    print(reading.value)\n"
            "    time.sleep(0.002)\n"
            f"    if reading.value == {count - 1}: break"
        )
        received: list[int] = []
        for run in range(KILLS + 1):
            buyer = self.net.python(source)
            assert buyer.stdout
            if run < KILLS:
                received += map(int, islice(buyer.stdout, 20))
                time.sleep(random.uniform(0, 0.02))
                buyer.kill()
            received += map(int, buyer.stdout)
        self.assertEqual(list(dict.fromkeys(received)), list(range(count)), buyer.communicate()[1])
        seller.process.terminate()
        summary = seller.next("summary")
        # The blinding of a chunk costs as much as one of its five readings.
        paid = int(summary["ticks"]) / 6
        self.assertEqual((summary["channels"], paid), (1, count / 5))
        print(f"buyer: {count // 5} chunks, {paid:g} paid, over {KILLS} kills")
