"""Points and queries around the end of daylight saving time in Europe."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from random import Random

HOUR_MS = 3_600_000
CHANGE_MS = 1_761_440_400_000  # 2025-10-26T01:00:00Z
STREAM = "site/air"

AGGREGATES = ["mean", "min", "max", "sum", "count", "first", "last", "spread", "median", "stddev"]
TRANSFORMATIONS = [
    "derivative({}, 1h)",
    "difference({})",
    "non_negative_derivative({})",
    "moving_average({}, 3)",
    "cumulative_sum({})",
]
RAW = ["*", "t", "t * 2, h", "difference(t)", "derivative(h, 1m)"]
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
]


@dataclass
class Query:
    """A statement, and the one by which InfluxDB gives its result."""

    text: str
    reference: str
    # The number of rows per series that remain of the result of `reference`.
    rows: int | None = None


def points(random: Random) -> list[str]:
    """Lines without their measurement. They have gaps, and most of them are late."""
    times = random.sample(range(CHANGE_MS - 40 * HOUR_MS, CHANGE_MS + 40 * HOUR_MS, 1000), 3000)
    lines = []
    for time in times:
        humidity = random.choice(["", f",h={random.randint(0, 99)}"])
        fields = f"t={random.randint(-999, 999) / 8}{humidity}"
        if time // HOUR_MS % 11 > 2:
            lines.append(f",room={random.choice('aaaaaaaaaaaabbc')} {fields} {time}")
    return lines


def query(random: Random) -> Query:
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
    start = CHANGE_MS - random.randrange(45 * HOUR_MS)
    span = f"time >= {start}ms and time <= {start + random.randrange(60 * HOUR_MS)}ms"
    text = f'SELECT {columns} FROM "{STREAM}" WHERE {random.choice(CONDITIONS)}{span}'
    text += (f" GROUP BY {', '.join(groups)}" if groups else "") + fill
    text += random.choice(["", "", "", " ORDER BY time DESC"])
    limit = random.choice(["", "", " LIMIT 5"])
    zone = random.choice(["", " tz('Europe/Berlin')"])
    # InfluxDB 1.6 limits each aggregate on its own here, and reports null for values that it has.
    if limit and is_several and fill == " fill(none)":
        return Query(text + limit + zone, text + zone, 5)
    return Query(text + limit + zone, text + limit + zone)
