"""Arrow table from the parts that the library reports."""

from __future__ import annotations

from typing import Any

from .errors import UsageError

try:
    import pyarrow as pa
except ImportError as missing:
    raise UsageError("a table needs Arrow; run `pip install pyarrow`") from missing


class TableBuilder:
    def __init__(self) -> None:
        self._parts: list[pa.Table] = []
        self._has_text: dict[str, bool] = {}

    def add(self, part: Any) -> None:
        columns = {
            "time": pa.array(part["time"], pa.timestamp("ms", "UTC")),
            "stream": pa.array(part["stream"], pa.string()),
            "issuer": pa.array(part["issuer"], pa.string()),
        }
        for name, field in part["fields"].items():
            columns[name] = pa.array(field["cells"], pa.string())
            self._has_text[name] = self._has_text.get(name) or field["has_text"]
        self._parts.append(pa.table(columns))

    def finish(self) -> pa.Table:
        texts = pa.concat_tables(self._parts, promote_options="default")
        columns = {name: texts[name] for name in ("time", "stream", "issuer")}
        for name, has_text in sorted(self._has_text.items()):
            columns[name] = texts[name] if has_text else texts[name].cast(pa.float64())
        return pa.table(columns)
