"""Quiet network for the browser checks: one node with a week of readings and no new ones."""

from __future__ import annotations

import json
import math
import time
from datetime import datetime, timezone
from typing import Any

from program import Server, Weft, ask

# `hall/room` has one reading per 10 minutes for a week, which ended two days ago.
STEP_S = 600
WEEK_READINGS = 1008
START_S = (int(time.time()) // 86_400 - 9) * 86_400
# Readings of `yard/meter`: a download of many pages.
METER_READINGS = 50_200
LONG_NAME = "yard/" + "W" * 50 + " ?#'&"
# `shop/air` has a kitchen and a freezer for four weeks. One reading of the freezer is an outlier.
MONTH_READINGS = 4032
MONTH_START_S = START_S - 20 * 86_400
OUTLIER_S = MONTH_START_S + 3607 * STEP_S
# `shop/shelf` has more series than a chart has lines.
SHELVES = 20
# Texts that a spreadsheet executes or splits, and numbers that print in several ways.
NOTES = (
    '{"=sum":"=1+1","low":-4.50,"note":"a,\\"b\\"\\nc","open":true,"none":null,"é":"@x"}',
    '{"low":1.7e308,"tiny":0.00000001,"id":12345678901234567890123,"time":"-x","\\uff21":1}',
    '{"low":-1.7e308,"note":"<b>bold</b>","low":2,"\\ud83d\\ude00":"\\t=1"}',
    "+5",
)


def iso_time(seconds: int) -> str:
    """Formats a time as RFC 3339 in UTC."""
    return datetime.fromtimestamp(seconds, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def temperature(index: int) -> float:
    """Returns the temperature in reading `index` of `hall/room`."""
    return round(21 + 3 * math.sin(index * math.tau / 144) + index / 500, 2)


class QuietNetwork:
    """Network of one validator in the folder of `weft`."""

    def __init__(self, weft: Weft) -> None:
        self.weft = weft
        self.url = ""
        # The pages of epochs begin with the genesis.
        weft.run("init", "--nodes=1", "--out=net", "--work-bits=2", "--protocol=1").ok()
        for key in ("ann.key", "eve.key"):
            weft.run("key", "new", key).ok()

    def serve(self, readers: str) -> Server:
        """Starts the node on free ports, with this value of `api.readers`."""
        self.weft.environment["WEFT_API__READERS"] = readers
        ports = ("--api", "127.0.0.1:0", "--listen", "127.0.0.1:0")
        node = self.weft.serve("ready", "node", "--config", "net/node0.toml", *ports)
        self.url = node.ready["api"]
        self.weft.use(self.url)
        return node

    def fill(self) -> None:
        """Posts all streams."""
        meter = [{"n": "w", "t": START_S + index, "v": index} for index in range(METER_READINGS)]
        self.post_senml("yard/meter", meter)
        room = [
            {"n": name, "u": unit, "t": START_S + index * STEP_S, "v": value}
            for index in range(WEEK_READINGS)
            for name, unit, value in (("temp", "Cel", temperature(index)), ("hum", "%RH", 48))
        ]
        self.post_senml("hall/room", room)
        self.fill_shop()
        self.post("shed/air", "--data", '{"temp":4}')
        self.post("shed/air", "--data", '{"temp":99}', key="eve.key")
        for note in NOTES:
            self.post(LONG_NAME, "--data", note)
        self.post(LONG_NAME, "--data", "binary", "--content-type", "raw")
        self.post_senml("hall/door", [{"n": "angle", "u": "deg", "v": 12.5}])

    def fill_shop(self) -> None:
        """Posts the streams whose sensors differ by a tag."""
        lines = []
        for at in range(MONTH_START_S, MONTH_START_S + MONTH_READINGS * STEP_S, STEP_S):
            wave = round(math.sin(at / 9000), 1)
            cold = -3.5 if at == OUTLIER_S else wave - 19
            lines += [f"{at},freezer,{cold:.1f}", f"{at},kitchen,{wave + 21:.1f}"]
        self.post_table("shop/air", "time,room,t", lines)
        levels = {shelf: 99 if shelf == 17 else shelf % 7 for shelf in range(SHELVES)}
        lines = [
            f'{START_S + step * STEP_S},"no. {shelf}, left",{level + step % 2}'
            for step in range(4)
            for shelf, level in levels.items()
        ]
        self.post_table("shop/shelf", "time,sensor,kg", lines)

    def post_table(self, stream: str, header: str, lines: list[str]) -> None:
        """Posts rows of CSV as JSON objects."""
        (self.weft.folder / "table.csv").write_text("\n".join([header, *lines, ""]))
        table = ("--csv", "table.csv", "--time", "time", "--batch")
        self.weft.run("post", stream, *table, "--key", "ann.key").ok()

    def post_senml(self, stream: str, records: list[dict[str, Any]]) -> None:
        """Posts records in packs of 200."""
        packs = [json.dumps(records[at : at + 200]) + "\n" for at in range(0, len(records), 200)]
        self.post(stream, "-", "--content-type", "senml-json", stdin="".join(packs))

    def post(self, stream: str, *args: str, key: str = "ann.key", stdin: str = "") -> None:
        """Runs `weft post`, and waits until its readings are final."""
        posted = self.weft.run("--json", "post", stream, *args, "--key", key, stdin=stdin).ok()
        for line in posted.lines():
            answer = ask(self.url, "GET", f"/v1/bodies/{line['body']}?wait=committed")
            assert answer.value()["body"]["outcome"]["code"] == "applied", answer
