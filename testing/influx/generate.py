"""Points and queries around the end of daylight saving time in Europe."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from random import Random

HOUR_MS = 3_600_000
CHANGE_MS = 1_761_440_400_000  # 2025-10-26T01:00:00Z
LAST_MS = CHANGE_MS + 41 * HOUR_MS
STREAM = "site/air"
# A field by which InfluxDB stores a row without values.
ROW_MARK = "is_row"

AGGREGATES = ["mean", "min", "max", "sum", "count", "first", "last", "spread", "median", "stddev"]
TRANSFORMATIONS = [
    "derivative({}, 1h)",
    "difference({})",
    "non_negative_derivative({})",
    "moving_average({}, 3)",
    "cumulative_sum({})",
]
RAW = ["*", "t", "t * 2, h", "difference(t)", "derivative(h, 1m)"]
STATES = ["on"] * 30 + ["off", "idle", "defrost"]
CONDITIONS = ["", "\"room\"::tag = 'a' AND ", "room =~ /^(a|b)$/ AND ", "t > 0 AND "]

# The statements with which Grafana fills its query editor.
EDITOR = [
    "SHOW MEASUREMENTS",
    "SHOW MEASUREMENTS WITH MEASUREMENT =~ /(?i)AIR/ LIMIT 100",
    'SHOW RETENTION POLICIES on "weft"',
    f'SHOW FIELD KEYS FROM "{STREAM}"',
    f'SHOW TAG KEYS FROM "autogen"."{STREAM}"',
    f'SHOW TAG VALUES FROM "{STREAM}" WITH KEY = "room"',
    f'SHOW TAG VALUES FROM "{STREAM}" WITH KEY = "room" WHERE "room"::tag != \'a\'',
    f'SHOW TAG VALUES FROM "{STREAM}" WITH KEY = "room" WHERE "state"::field = \'on\'',
    f'SHOW TAG KEYS FROM "{STREAM}" WHERE "state"::field = \'on\'',
]


@dataclass
class Span:
    """A range of times in ms, with both bounds."""

    start: int
    end: int

    @staticmethod
    def random(random: Random, step_ms: int = 1) -> Span:
        """A range that begins at a multiple of `step_ms`."""
        start = CHANGE_MS - random.randrange(0, 45 * HOUR_MS, step_ms)
        return Span(start, start + random.randrange(60 * HOUR_MS))

    def __str__(self) -> str:
        """The condition."""
        return f"time >= {self.start}ms and time <= {self.end}ms"


@dataclass
class Step:
    """A statement whose rows InfluxDB stores."""

    text: str
    # The name under which the column v is stored.
    field: str
    # Whether `SELECT v * 2 AS v .. WHERE v != 3` applies first.
    is_doubled: bool


@dataclass
class Query:
    """A statement, and the one by which InfluxDB gives its result."""

    text: str
    reference: str
    # The number of rows per series that remain of the result of `reference`.
    rows: int | None = None
    # Whether `reference` has the opposite order.
    is_reversed: bool = False
    # Whether InfluxDB can return the series in pieces, and in any order.
    has_pieces: bool = False
    # If set, `reference` reads the rows of these statements in place of the stream.
    steps: list[Step] | None = None
    # With steps, the time of a row for which `reference` has none.
    start_ms: int = 0
    # With steps, a statement for the rows that Weft must refuse if two have the same time.
    sequence: str | None = None
    # Whether rows can have the same time, and so any order.
    has_equal_times: bool = False


def points(random: Random) -> list[str]:
    """Lines without their measurement. They have gaps, and most of them are late."""
    times = random.sample(range(CHANGE_MS - 40 * HOUR_MS, CHANGE_MS + 40 * HOUR_MS, 1000), 3000)
    lines = []
    for time in times:
        humidity = random.choice(["", f",h={random.randint(0, 99)}"])
        fields = f"t={random.randint(-999, 999) / 8}{humidity}"
        fields += f',state="{random.choice(STATES)}"'
        if time // HOUR_MS % 11 > 2:
            lines.append(f",room={random.choice('aaaaaaaaaaaabbc')} {fields} {time}")
    return lines


def versions(random: Random, lines: list[str]) -> list[list[str]]:
    """Rounds of later writes: corrections, fields in separate lines, and the first value again."""
    # Most blocks of the later half stay without versions.
    early = [line for line in lines if int(line.split()[2]) < CHANGE_MS]
    changed = random.sample(early, 300) + random.sample(lines, 3)
    rewritten = []
    for line in changed:
        tags, _, time = line.split()
        fields = [f"t={random.randint(-999, 999) / 8}", f"h={random.randint(0, 99)}"]
        for field in random.choices(fields, k=random.randint(1, 3)):
            rewritten.append(f"{tags} {field} {time}")
    return [rewritten, changed[:100], rewritten[:50]]


def query(random: Random) -> Query:
    """A random statement without a subquery."""
    return random.choice([_plain, _plain, _function])(random)


def group_by(groups: list[str]) -> str:
    """The clause, if there are groups."""
    return f" GROUP BY {', '.join(groups)}" if groups else ""


def _function(random: Random) -> Query:
    """A SELECT of integral, distinct, mode, top or bottom."""
    rank = f"{random.choice(['top', 'bottom'])}({random.choice('th')}"
    places = random.randint(1, 5)
    integrals = ["integral(t)", "integral(h, 1h) / 1000", "integral(t, 1m)"]
    ranks = [f"{rank}, {places})", f"{rank}, room, {places})", f"{rank}, {places}) * 2, state"]
    values = ["distinct(state)", "DISTINCT h"]
    tallies = ["count(distinct(h))", "mode(state)", "count(distinct(state)), mean(t)"]
    columns = random.choice(integrals + ranks + values + tallies)
    groups = random.choice([[], ["room"]])
    fill = ""
    if random.randrange(3):
        groups.append(f"time({random.choice(['30m', '1h', '6h', '1d', '1h, 15m'])})")
        fills = ["null", "none", "previous"] + ([] if "state" in columns else ["0", "linear"])
        fill = f" fill({random.choice(fills)})"
    condition = f"{random.choice(CONDITIONS)}{Span.random(random)}"
    text = f'SELECT {columns} FROM "{STREAM}" WHERE {condition}'
    text += group_by(groups) + fill
    zone = random.choice(["", " tz('Europe/Berlin')"])
    order = random.choice(["", "", " ORDER BY time DESC"])
    if columns in tallies:
        return Query(text + order + zone, text + order + zone)
    # In descending order, InfluxDB 1.6 negates an integral, and leaves each interval ascending.
    return Query(text + order + zone, text + zone, None, bool(order), columns in integrals)


def _plain(random: Random) -> Query:
    """A SELECT with random columns, range, groups, fill, order, limit and zone."""

    def aggregate() -> str:
        return f'{random.choice(AGGREGATES)}("{random.choice("th")}")'

    groups = random.choice([[], ['"room"'], ["*"]])
    fill = ""
    if random.randrange(3) == 0:
        choices = [random.choice(RAW), aggregate(), f"{aggregate()}, {aggregate()}", "last(*)"]
        columns, is_several = random.choice(choices), False
    else:
        single = [aggregate(), random.choice(TRANSFORMATIONS).format(aggregate())]
        columns = random.choice([*single, f"{aggregate()} / 2, {aggregate()}", "mean(*)"])
        is_several = columns not in single
        groups = [f"time({random.choice(['30m', '1h', '6h', '1d', '1h, 15m'])})", *groups]
        fill = f" fill({random.choice(['null', 'none', '0', 'previous', 'linear'])})"
    condition = f"{random.choice(CONDITIONS)}{Span.random(random)}"
    text = f'SELECT {columns} FROM "{STREAM}" WHERE {condition}'
    text += group_by(groups) + fill
    text += random.choice(["", "", "", " ORDER BY time DESC"])
    limit = random.choice(["", "", " LIMIT 5"])
    zone = random.choice(["", " tz('Europe/Berlin')"])
    # InfluxDB 1.6 limits each aggregate on its own here, and reports null for values that it has.
    if limit and is_several and fill == " fill(none)":
        return Query(text + limit + zone, text + zone, 5)
    return Query(text + limit + zone, text + limit + zone)
