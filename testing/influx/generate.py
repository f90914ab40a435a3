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
    """A random statement."""
    return random.choice([_plain, _plain, _function, _nested])(random)


def _span(random: Random, step_ms: int = 1) -> str:
    start = CHANGE_MS - random.randrange(0, 45 * HOUR_MS, step_ms)
    return f"time >= {start}ms and time <= {start + random.randrange(60 * HOUR_MS)}ms"


def _group_by(groups: list[str]) -> str:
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
    text = f'SELECT {columns} FROM "{STREAM}" WHERE {random.choice(CONDITIONS)}{_span(random)}'
    text += _group_by(groups) + fill
    zone = random.choice(["", " tz('Europe/Berlin')"])
    order = random.choice(["", "", " ORDER BY time DESC"])
    if columns in tallies:
        return Query(text + order + zone, text + order + zone)
    # In descending order, InfluxDB 1.6 negates an integral, and leaves each interval ascending.
    return Query(text + order + zone, text + zone, None, bool(order), columns in integrals)


def _nested(random: Random) -> Query:
    """A SELECT of one or two subqueries, which have a column v."""
    has_intervals = random.randrange(2) == 0
    has_inner_span = random.randrange(3) == 0
    # An aggregate of InfluxDB 1.6 ends at a row whose interval begins before its own range.
    span = _span(random, 1 if has_intervals or has_inner_span else HOUR_MS)
    groups = random.choice([[], ["room"]])
    inner, has_equal_times = _subquery(random, span if has_inner_span else "true", bool(groups))
    if random.randrange(4) == 0:
        inner = f"(SELECT v * 2 AS v FROM {inner} WHERE v != 3)"
    functions = ["mean", "sum", "count", "min", "max", "spread", "first", "last", "median"]
    if random.randrange(5) == 0:
        inner += f', (SELECT max(h) AS v FROM "{STREAM}" WHERE {span} GROUP BY time(1h))'
        has_equal_times = True
    aggregate = f"{random.choice(functions)}(v)"
    choices = [aggregate, f"{aggregate} / 2, count(v)"]
    fill = ""
    if has_intervals:
        groups.append(f"time({random.choice(['1h', '6h', '1d'])})")
        fill = f" fill({random.choice(['null', 'none', '0', 'previous'])})"
        # With these, InfluxDB 1.6 returns the differences of readings from before the range.
        if "difference(t)" not in inner:
            choices += [random.choice(TRANSFORMATIONS).format(aggregate)]
            choices += [f"sum(v), difference({aggregate})"] if "previous" not in fill else []
    elif not has_equal_times:
        choices += ["*", "abs(v) + 1", "top(v, 3)", "difference(v)"]
        # The integral of integers has another time than that of floats.
        choices += [] if "SELECT count" in inner else ["integral(v, 1h)"]
    columns = random.choice(choices)
    conditions = [random.choice(["true", "true", "v > 2.001"])]
    if fill or not has_inner_span:
        conditions.append(span)
    text = f"SELECT {columns} FROM {inner} WHERE {' AND '.join(conditions)}"
    text += _group_by(groups) + fill
    if not columns.startswith(("top", "integral")) and "integral" not in inner:
        text += random.choice(["", "", " ORDER BY time DESC"])
    return Query(text, text, has_pieces="integral" in columns)


def _subquery(random: Random, span: str, is_by_room: bool) -> tuple[str, bool]:
    """Returns a subquery, and whether rows of one outer series can have the same time."""
    # In InfluxDB, the deviation of a single value makes the outer result null.
    functions = [name for name in AGGREGATES if name != "stddev"]
    aggregate = f"{random.choice(functions)}({random.choice('th')})"
    interval = f"GROUP BY time({random.choice(['10m', '30m', '1h'])})"
    # InfluxDB 1.6 repeats rows if it fills or limits series that the outer statement joins.
    shapes = [
        ("t AS v, h", ""),
        ("t * h AS v", ""),
        (f"{aggregate} AS v", ""),
        (f"{aggregate} AS v", "GROUP BY room"),
        (f"{aggregate} AS v", f"{interval}, room"),
        (f"{aggregate} AS v", f"{interval} fill({random.choice(['null', '0', 'previous'])})"),
        ("max(t) - min(t) AS v, count(h)", interval),
        ("non_negative_difference(max(h)) AS v", interval),
        ("difference(t) AS v", ""),
    ]
    if not is_by_room:
        shapes.append(("integral(h, 1h) AS v", interval))
    columns, rest = random.choice(shapes)
    text = f'(SELECT {columns} FROM "{STREAM}" WHERE {random.choice(CONDITIONS)}{span} {rest})'
    return text, "room" in rest and not is_by_room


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
    text = f'SELECT {columns} FROM "{STREAM}" WHERE {random.choice(CONDITIONS)}{_span(random)}'
    text += _group_by(groups) + fill
    text += random.choice(["", "", "", " ORDER BY time DESC"])
    limit = random.choice(["", "", " LIMIT 5"])
    zone = random.choice(["", " tz('Europe/Berlin')"])
    # InfluxDB 1.6 limits each aggregate on its own here, and reports null for values that it has.
    if limit and is_several and fill == " fill(none)":
        return Query(text + limit + zone, text + zone, 5)
    return Query(text + limit + zone, text + limit + zone)
