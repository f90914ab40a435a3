"""Quick tests of tags, fields and statistics."""

from __future__ import annotations

import asyncio
import unittest
from datetime import datetime, timedelta, timezone

import weft_client as weft
from network import Network
from program import PATIENCE

# 23:00 in Berlin, where the next day has 25 hours.
START = datetime(2025, 10, 25, 21, tzinfo=timezone.utc)


class SeriesTest(unittest.TestCase):
    """A kitchen and a freezer share one stream."""

    def test_series(self) -> None:
        """Selectors and statistics keep the two rooms apart."""
        net = Network()
        self.addCleanup(net.close)
        net.start_dev()
        client = net.client()
        values = [{"room": "kitchen", "t": hour, "hum": 50} for hour in range(28)]
        times = [START + timedelta(hours=hour) for hour in range(28)]
        client.post_many("air", values, times=times, batch=True)
        client.proof(client.post("air", {"room": "freezer", "t": -18}, time=START))
        freezer = {"room": "freezer"}

        newest = client.read("air", last=1, per_series=True)
        self.assertEqual([one.values["t"] for one in newest], [-18, 27])
        self.assertEqual([one.values["t"] for one in client.read("air", tags=freezer)], [-18])
        followed = client.follow("air", after="0", tags=freezer, timeout=PATIENCE)
        self.assertEqual(next(followed).values["t"], -18)
        table = client.table("air", fields="hum")
        self.assertEqual((table.num_rows, table.column_names[3:]), (28, ["hum", "room"]))

        listed = [(one.tags["room"], one.field) for one in client.series("a*")]
        self.assertEqual(listed, [("freezer", "t"), ("kitchen", "hum"), ("kitchen", "t")])
        days = client.series("air", every="1d", zone="Europe/Berlin", fields="t")
        figures = [(one.count, one.min, one.mean, one.max) for one in days[1].intervals]
        self.assertEqual(figures, [(1, 0, 0, 0), (25, 1, 13, 25), (2, 26, 26.5, 27)])
        self.assertEqual(days[1].intervals[1].time, START + timedelta(hours=1))
        call = weft.AsyncClient(net.url).series(
            "air", every=timedelta(days=1), zone="Europe/Berlin", fields=["t"]
        )
        self.assertEqual(asyncio.run(call), days)
        with self.assertRaisesRegex(weft.UsageError, "unknown time zone"):
            client.series("air", every="1d", zone="Berlin")
