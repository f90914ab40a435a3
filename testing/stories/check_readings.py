"""Checks of the readings: each way of reading gives the rows of the model, once."""

from __future__ import annotations

import csv
import json
import math
import re
from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from model import in_chunks, with_disclosed
from program import Answer, Ended, StepError
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from lab import Machine
    from model import Company, Reading
    from story import Story

FIELD = "temp"
# Longer than the history of any story.
EVER = "400d"
# Longer streams are checked by their statistics alone.
ROWS_MAX = 10_000
NOT_FOUND = 5
EXPORT = "/site/v1/readings/export"
POINT_FIELD = re.compile(rf"[ ,]{FIELD}=([^ ,]+)")


class Row(NamedTuple):
    """A reading as a reader gets it."""

    value: float
    time: int | None


@dataclass
class Expectation:
    """The readings that one reader gets."""

    subject: str
    readings: list[Reading]

    def compare_rows(self, rows: list[Row]) -> Iterator[Violation]:
        """Finds rows that are missing, doubled, misdated or not meant for this reader."""
        expected = {reading.value: reading for reading in self.readings}
        counts = Counter(row.value for row in rows)
        for value, time in rows:
            reading = expected.get(value)
            if not reading:
                yield self._violation(Rule.SECRECY, f"has {value}")
            elif counts[value] > 1:
                yield self._violation(Rule.ONCE, f"has {value} {counts[value]} times")
            elif time is not None and not reading.touches(time, time + 1):
                offset = time - reading.earliest
                yield self._violation(Rule.TIME, f"dates {value} {offset:+} ms off")
        for reading in self.readings:
            if reading.is_certain and reading.value not in counts:
                yield self._violation(Rule.COMPLETE, f"lacks {reading.value}")

    def compare_statistics(self, intervals: list[Any]) -> Iterator[Violation]:
        """Compares the count, and the sum if the count tells which readings it covers."""
        count = sum(interval["count"] for interval in intervals)
        total = sum(interval["sum"] for interval in intervals)
        fewest = [reading.value for reading in self.readings if reading.is_certain]
        most = [reading.value for reading in self.readings]
        if len(fewest) < count < len(most) or any(
            count == len(values) and math.isclose(total, sum(values)) for values in (fewest, most)
        ):
            return
        text = f"has {count} readings with the sum {total}, not {len(fewest)} with {sum(fewest)}"
        yield self._violation(Rule.STATISTICS, text)

    def _violation(self, rule: Rule, text: str) -> Violation:
        return Violation(rule, f"{self.subject} {text}")


def output(result: Ended | Answer) -> str:
    """Returns the text of a result, which is empty for an unknown stream."""
    if isinstance(result, Ended):
        return "" if result.code == NOT_FOUND else result.ok().out.decode()
    if result.status not in (200, 404):
        raise StepError(f"the answer is {result.status} {result.body[:300]!r}")
    return result.body.decode() if result.status == 200 else ""


def objects(text: str) -> list[Any]:
    """Parses JSON Lines."""
    return [json.loads(line) for line in text.splitlines()]


def json_rows(readings: Iterable[Any]) -> list[Row]:
    """Takes the rows from readings in JSON. A sealed batch has none."""
    return [
        Row(value["value"], reading["time"])
        for reading in readings
        for value in reading.get("values", [])
        if value["name"] == FIELD
    ]


def csv_rows(text: str) -> list[Row]:
    """Takes the rows from a table."""
    rows = []
    for line in csv.DictReader(text.splitlines()):
        if line.get(FIELD):
            time = datetime.fromisoformat(line["time"].replace("Z", "+00:00"))
            rows.append(Row(float(line[FIELD]), round(time.timestamp() * 1000)))
    return rows


def sent_rows(readings: Iterable[tuple[str, Any]]) -> list[Row]:
    """Takes the rows from the time and the content as sent."""
    rows = []
    for time, content in readings:
        at = round(datetime.fromisoformat(time.replace("Z", "+00:00")).timestamp() * 1000)
        if isinstance(content, str):
            content = next(iter(POINT_FIELD.findall(content)), content)
        elif isinstance(content, list):
            content = content[0]["v"]
        elif isinstance(content, dict):
            content = content[FIELD]
        rows.append(Row(float(content), at))
    return rows


def point_rows(text: str) -> list[Row]:
    """Takes the rows from line protocol, which must have its last line."""
    if text and not text.endswith("# end of weft export\n"):
        raise StepError("the export lacks its last line")
    points = [line for line in text.splitlines() if not line.startswith("#")]
    return [Row(float(POINT_FIELD.findall(it)[0]), int(it.split()[-1]) // 10**6) for it in points]


def query_path(stream: str) -> str:
    """Returns the request of a dashboard."""
    return "/query?epoch=ms&q=" + quote(f'SELECT {FIELD} FROM "{stream}"')


def query_rows(text: str) -> list[Row]:
    """Takes the rows from an answer to InfluxQL."""
    [result] = json.loads(text)["results"]
    if "error" in result:
        raise StepError(f"the query fails: {result['error']}")
    return [Row(value, time) for it in result.get("series", []) for time, value in it["values"]]


def series_intervals(text: str) -> list[Any]:
    """Takes the intervals from a page of series."""
    return [it for page in objects(text) for series in page["series"] for it in series["intervals"]]


def _read_live(host: Machine, stream: str) -> list[Row]:
    ended = host.weft("read", stream, "--since", EVER, "--live", "--json")
    return json_rows(objects(output(ended)))


def _read_proved(host: Machine, stream: str) -> list[Row]:
    return json_rows(objects(output(host.weft("read", stream, "--since", EVER, "--json"))))


def _export(host: Machine, stream: str) -> list[Row]:
    return csv_rows(output(host.weft("export", stream)))


def _export_points(host: Machine, stream: str) -> list[Row]:
    return point_rows(output(host.weft("export", stream, "--line-protocol")))


def _download_sent(host: Machine, stream: str) -> list[Row]:
    text = output(host.ask_own_site("GET", f"{EXPORT}?stream={stream}&format=csv"))
    readings = []
    for row in csv.DictReader(text.splitlines()):
        content = json.loads(row["content"]) if row["type"] == "json" else row["content"]
        readings.append((row["time"], content))
    return sent_rows(readings)


def _download_lines(host: Machine, stream: str) -> list[Row]:
    text = output(host.ask_own_site("GET", f"{EXPORT}?stream={stream}&format=jsonl"))
    return sent_rows((line["time"], line["content"]) for line in objects(text))


def query(host: Machine, stream: str) -> list[Row]:
    """Reads a stream as a dashboard does."""
    return query_rows(output(host.ask_own_site("GET", query_path(stream))))


def _download(host: Machine, stream: str) -> list[Row]:
    return csv_rows(output(host.ask_own_site("GET", f"/v1/readings.csv?stream={stream}")))


def _download_of_any_device(host: Machine, stream: str) -> list[Row]:
    pattern = "%2B/" + stream.partition("/")[2]
    path = f"/v1/readings.csv?stream={pattern}&columns=stream,time,{FIELD}"
    lines = output(host.ask_own_site("GET", path)).splitlines()
    return csv_rows("\n".join(lines[:1] + [it for it in lines if it.startswith(f"{stream},")]))


def _summarise(host: Machine, stream: str) -> list[Any]:
    return objects(output(host.weft("read", stream, "--count", "--sum", "--json")))


def _chart(host: Machine, stream: str) -> list[Any]:
    return series_intervals(output(host.ask_own_site("GET", f"/v1/series?stream={stream}")))


class Reader(NamedTuple):
    """A way in which the owner reads a stream."""

    name: str
    read: Callable[[Machine, str], list[Any]]
    needs_proofs: bool = False
    gives_statistics: bool = False
    # The site refuses to export a device that a restore has taken away.
    needs_device: bool = False


READERS = (
    Reader("weft read --live", _read_live),
    Reader("/query", query),
    Reader("/v1/readings.csv", _download),
    Reader("/v1/readings.csv for any device", _download_of_any_device),
    Reader("the export as CSV", _download_sent, needs_device=True),
    Reader("the export as JSON Lines", _download_lines, needs_device=True),
    Reader("/v1/series", _chart, gives_statistics=True),
    Reader("weft read --json", _read_proved, needs_proofs=True),
    Reader("weft export", _export, needs_proofs=True),
    Reader("weft export --line-protocol", _export_points, needs_proofs=True),
    Reader("weft read --sum", _summarise, needs_proofs=True, gives_statistics=True),
)


def visible(story: Story, company: Company, stream: str) -> list[Reading]:
    """Returns the readings that the owner sees. A public one must first be final."""
    is_live = company in story.world.live()
    return [
        it if is_live or not it.is_public or it.value in company.ledger.published else it.optional()
        for it in company.folder.of_stream(stream)
    ]


def prove(story: Story, company: Company) -> None:
    """Ends the proof interval of a live site, and waits for the proofs."""
    flush = partial(story.host(company).ask_own_site, "POST", "/site/v1/flush")

    def probe() -> Iterator[Violation]:
        answer = flush()
        if answer.status != 200:
            yield Violation(Rule.PROGRESS, f"{company.name} proves nothing: {answer.body!r}")

    if flush().status != 200:
        story.check(probe)
    company.folder.waiting.clear()


def check_stream(story: Story, company: Company, stream: str, *, is_proved: bool) -> None:
    """Reads a stream as its owner, in each way."""
    readings = visible(story, company, stream)

    def probe(reader: Reader) -> Iterable[Violation]:
        try:
            result = reader.read(story.host(company), stream)
        except StepError as error:
            # A site may refuse a stream that has nothing left to read.
            if "are sealed" in str(error) and not any(it.is_certain for it in readings):
                return []
            return [Violation(Rule.WORKS, str(error))]
        subject = f"{reader.name} of {stream} at {company.name}"
        expected = Expectation(subject, readings)
        if reader.gives_statistics:
            return expected.compare_statistics(result)
        return expected.compare_rows(result)

    has_device = stream.partition("/")[0] in company.folder.devices
    for reader in READERS:
        if reader.needs_device and not has_device:
            continue
        is_affordable = reader.gives_statistics or len(readings) <= ROWS_MAX
        if is_affordable and (is_proved or not reader.needs_proofs):
            story.check(partial(probe, reader))
    story.world.ledger.published |= {it.value for it in readings if it.is_public and it.is_certain}


def check_query(story: Story, company: Company, stream: str) -> None:
    """Reads a stream in the cheapest way. A site may need a commit before it corrects a time."""
    expected = Expectation(f"/query of {stream} at {company.name}", visible(story, company, stream))

    def probe() -> Iterator[Violation]:
        for found in expected.compare_rows(query(story.host(company), stream)):
            yield Violation(Rule.REDATED, found.text) if found.rule == Rule.TIME else found

    story.check(probe)


def check_partner(story: Story, owner: Company, reader: Company, stream: str) -> None:
    """Another company gets no private reading beyond its share, and all proved ones within it."""
    world = story.world
    stored = owner.folder.of_stream(stream)
    if len(stored) > ROWS_MAX:
        return
    readings = [it for it in stored if it.is_public]
    device = stream.partition("/")[0]
    given = [it for it in world.ledger.shares if (it.owner, it.reader) == (owner.name, reader.name)]
    rights = [
        it.right for it in given if it.right.device == device and not owner.folder.is_suspended
    ]
    for right in rights:
        readings += right.select([it for it in in_chunks(stored) if not it.is_public])
    readings = with_disclosed(readings, stored)
    if not {owner, reader} <= set(world.live()):
        readings = [it.optional() for it in readings]
    expected = Expectation(f"{owner.name}/{stream} at {reader.name}", readings)
    # The address also works where a member's name is not known yet, or not unique.
    known = world.name_at(reader, owner.name) if reader in world.live() else None
    name = f"{known or story.accounts[owner.name]}/{stream}"

    def probe() -> Iterator[Violation]:
        # Without a share, the company would read the copies that it has bought.
        flags = [] if rights else ["--market-dir=none"]
        ended = story.host(reader).weft("read", name, "--since", EVER, "--json", *flags)
        if any(reading.is_certain for reading in readings):
            ended.ok()
        yield from expected.compare_rows(json_rows(ended.lines()))

    story.check(probe)
