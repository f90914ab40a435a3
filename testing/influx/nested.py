"""Statements with subqueries.

InfluxDB 1.6 loses or repeats rows of some subqueries, which `Nested.needs_steps` lists. For these,
it runs each subquery alone, and then the outer statement on the stored rows.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from generate import (
    AGGREGATES,
    CONDITIONS,
    HOUR_MS,
    ROW_MARK,
    STREAM,
    TRANSFORMATIONS,
    Query,
    Span,
    Step,
    group_by,
)

if TYPE_CHECKING:
    from random import Random

DESCENDING = " ORDER BY time DESC"
# Outer columns that keep each row, and those that depend on the order of the rows.
ROWS = ["*", "abs(v) + 1"]
SEQUENTIAL = ["difference(v)", "integral(v, 1h)"]


@dataclass
class Subquery:
    """A statement with a column v."""

    columns: str
    minutes: int = 0
    is_by_room: bool = False
    fill: str = ""
    limit: str = ""
    condition: str = ""
    span: Span | None = None
    order: str = ""
    # Whether a further subquery lies between this one and the outer statement.
    is_doubled: bool = False

    def innermost(self) -> str:
        """The statement that reads the stream."""
        text = f'SELECT {self.columns} FROM "{STREAM}" WHERE {self.condition}{self.span or "true"}'
        return text + _groups(self) + self.order + self.limit

    def __str__(self) -> str:
        """An item of FROM."""
        text = f"({self.innermost()})"
        return f"(SELECT v * 2 AS v FROM {text} WHERE v != 3)" if self.is_doubled else text


@dataclass
class Nested:
    """An outer statement."""

    subqueries: list[Subquery]
    span: Span
    minutes: int
    is_by_room: bool
    order: str
    condition: str
    columns: str = ""
    fill: str = ""

    def needs_steps(self) -> bool:
        """Whether InfluxDB 1.6 can contradict its own result of the subquery."""
        inner = self.subqueries[0]
        is_joined = inner.is_by_room and not self.is_by_room
        is_cut = self.span.start % HOUR_MS != 0 and any(it.minutes for it in self.subqueries)
        return any(
            [
                # It ends at a row whose interval begins before the outer range.
                is_cut and not self.minutes and self._states_span(),
                # It fills and limits again whenever the series alternate.
                is_joined and (inner.fill or inner.limit),
                # It joins the rows of several series out of the order of time.
                (is_joined or len(self.subqueries) > 1) and self.columns in ROWS + SEQUENTIAL,
                # The deviation of a single value makes the outer result null.
                "stddev" in inner.columns,
                # It returns the differences of readings from before the range.
                "difference(t)" in inner.columns and self._readable_intervals(),
                # It mixes the series of an integral, and negates it in descending order.
                "integral" in inner.columns and (self.is_by_room or self.order),
                # The integral of integers has another time than that of floats.
                "integral" in self.columns and inner.columns.startswith("count"),
                # In descending order, it negates an outer integral, and leaves `top` ascending.
                self._is_reversed(),
            ]
        )

    def query(self) -> Query:
        """The statement with its reference."""
        span = self.span if self._states_span() else "true"
        text = f"SELECT {self.columns} FROM {', '.join(map(str, self.subqueries))}"
        text += f" WHERE {self.condition} AND {span}{_groups(self)}{self.order}"
        query = Query(text, text, has_pieces="integral" in self.columns)
        return self._in_steps(query) if self.needs_steps() else query

    def _in_steps(self, query: Query) -> Query:
        columns = self.columns
        steps = [self._step(inner, "v", self.span) for inner in self.subqueries]
        if self._readable_intervals() and "cumulative_sum" not in columns:
            # A transformation reads one interval more, so it gets its own field.
            columns = "(w)".join(columns.rsplit("(v)", 1))
            steps += [self._step(inner, "w", self._widen(1)) for inner in self.subqueries]
        condition = f"({self.condition} OR {self.condition.replace('v', 'w')})"
        if self.minutes:
            start = self.span.start - self.span.start % (self.minutes * 60_000)
            condition += f" AND {Span(start, self.span.end)}"
        elif self._states_span() and "integral" not in columns:
            query.start_ms = self.span.start
        if columns == "*":
            columns = ", ".join(
                sorted({name for it in self.subqueries for name in self._names(it)})
            )
        order = "" if self._is_reversed() else self.order
        if self.columns in ROWS:
            columns += f", {ROW_MARK}"
            query.has_equal_times = True
        source = f'"{STREAM}"'
        if columns.startswith(("first", "last")) and not self.minutes:
            # Of equal times, InfluxDB takes the highest value only if it reads a subquery.
            source = f"(SELECT v FROM {source})"
        rest = f"FROM {source} WHERE {condition}{_groups(self)}"
        if self.columns in SEQUENTIAL:
            query.sequence = f"SELECT v {rest}"
        reference = f"SELECT {columns} {rest}{order}"
        return replace(query, reference=reference, steps=steps, is_reversed=self._is_reversed())

    def _step(self, inner: Subquery, field: str, span: Span) -> Step:
        """Writes out all that a subquery inherits."""
        alone = replace(inner, span=inner.span or span)
        alone.is_by_room |= self.is_by_room
        if "integral" not in inner.columns:
            alone.order = self.order
        if inner.columns.startswith(tuple(AGGREGATES)):
            alone.minutes = inner.minutes or self.minutes
        if alone.minutes and inner.fill in ("", "null"):
            alone.fill = "none"
        text = alone.innermost()
        if "difference(max" in inner.columns and self._states_span():
            # The outer range also bounds the earlier interval that a transformation reads.
            text = f"SELECT v FROM ({text}) WHERE {self._widen(self._readable_intervals())}"
            text += group_by(["room"] if self.is_by_room else []) + self.order
        return Step(text, field, inner.is_doubled)

    def _names(self, inner: Subquery) -> list[str]:
        """The columns that `*` takes from a subquery."""
        if inner.is_doubled:
            return ["v"]
        further = inner.columns.partition("AS v, ")[2].removesuffix("(h)").split()
        tags = ["room"] if inner.is_by_room and not self.is_by_room else []
        return ["v", *further, *tags]

    def _states_span(self) -> bool:
        return bool(self.minutes) or self.subqueries[0].span is None

    def _is_reversed(self) -> bool:
        return bool(self.order) and self.columns.startswith(("top", "integral"))

    def _readable_intervals(self) -> int:
        if "moving_average" in self.columns:
            return 3
        names = [form.partition("(")[0] for form in TRANSFORMATIONS]
        return int(bool(self.minutes) and any(name in self.columns for name in names))

    def _widen(self, intervals: int) -> Span:
        margin = intervals * self.minutes * 60_000
        if self.order:
            return Span(self.span.start, self.span.end + margin)
        return Span(self.span.start - margin, self.span.end)


def query(random: Random) -> Query:
    """A SELECT of one or two subqueries."""
    span = Span.random(random, random.choice([1, HOUR_MS]))
    outer = Nested(
        subqueries=[_subquery(random, span)],
        span=span,
        minutes=random.choice([0, 0, 0, 60, 360, 1440]),
        is_by_room=random.randrange(2) == 0,
        order=random.choice(["", "", DESCENDING]),
        condition=random.choice(["true", "true", "v > 2.001"]),
    )
    if random.randrange(5) == 0:
        outer.subqueries.append(Subquery("max(h) AS v", 60, span=span))
    aggregate = f"{random.choice(AGGREGATES)}(v)"
    choices = [aggregate, f"{aggregate} / 2, count(v)"]
    if outer.minutes:
        outer.fill = random.choice(["null", "none", "0", "previous"])
        choices += [random.choice(TRANSFORMATIONS).format(aggregate)]
        choices += [f"sum(v), difference({aggregate})"]
    else:
        choices += [*ROWS, *SEQUENTIAL, "top(v, 3)"]
    outer.columns = random.choice(choices)
    return outer.query()


def _subquery(random: Random, span: Span) -> Subquery:
    aggregate = f"{random.choice(AGGREGATES)}({random.choice('th')}) AS v"
    minutes = random.choice([10, 30, 60])
    fill = random.choice(["null", "0", "previous"])
    shapes = [
        Subquery("t AS v, h"),
        Subquery("t * h AS v"),
        Subquery("t AS v", is_by_room=True, limit=" LIMIT 5"),
        Subquery(aggregate),
        Subquery(aggregate, is_by_room=True),
        Subquery(aggregate, minutes, is_by_room=True),
        Subquery(aggregate, minutes, is_by_room=True, limit=" LIMIT 5"),
        Subquery(aggregate, minutes, is_by_room=True, fill=fill),
        Subquery(aggregate, minutes, fill=fill),
        Subquery("max(t) - min(t) AS v, count(h)", minutes),
        Subquery("non_negative_difference(max(h)) AS v", minutes),
        Subquery("difference(t) AS v"),
        Subquery("integral(h, 1h) AS v", minutes),
    ]
    return replace(
        random.choice(shapes),
        condition=random.choice(CONDITIONS),
        span=random.choice([span, None, None]),
        is_doubled=random.randrange(4) == 0,
    )


def _groups(statement: Subquery | Nested) -> str:
    groups = [f"time({statement.minutes}m)"] if statement.minutes else []
    groups += ["room"] if statement.is_by_room else []
    return group_by(groups) + (f" fill({statement.fill})" if statement.fill else "")
