// CSV with one row per reading and one column per field and unit.

import type { Content } from "./reading.js";
import { call } from "./wasm.js";

type Row = Content & { stream: string };

const FIXED = ["time", "stream"];

/** Returns the table of readings. No spreadsheet executes its text. */
export async function toCsv(readings: Iterable<Row> | AsyncIterable<Row>): Promise<string> {
  const [names, rows] = [new Set<string>(), [] as [string[], Map<string, string>][]];
  for await (const { time, stream, values, units } of readings) {
    const cells = new Map(Object.entries(values).map(([name, value]) =>
      [label(name, units), String(value ?? "")]));
    for (const name of cells.keys()) names.add(name);
    rows.push([[time.toJSON() ?? "", stream], cells]);
  }
  const columns = [...names].sort();
  let text = await toCsvLine([...FIXED, ...columns]);
  for (const [start, cells] of rows) {
    text += await toCsvLine([...start, ...columns.map((name) => cells.get(name) ?? "")]);
  }
  return text;
}

function label(name: string, units: Row["units"]): string {
  const unit = Object.hasOwn(units, name) ? `(${units[name]})` : "";
  const whole = name.endsWith(unit) ? name : `${name} ${unit}`;
  return FIXED.includes(whole) ? `${whole} (field)` : whole;
}

export async function toCsvLine(texts: string[]): Promise<string> {
  const quoted = (cell: string) => /[",\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;
  return `${(await call("cells", texts)).map(quoted).join(",")}\n`;
}
