// Tiles of sensors: for each stream its newest values, and a small chart of one field.

import { drawable } from "../charts/axes.js";
import { linePath } from "../charts/chart.js";
import { el, svg } from "../shared/dom.js";
import { LINES_MAX, byField, loadSeries, startOfNewest, toLine } from "./readings.js";
import { isSilent, lastHeard, sensorKey } from "./sensors.js";
import { BOOKKEEPING, fieldName, isSealed, valueList } from "../shared/values.js";
import { span, streamLink, whole } from "../shared/words.js";

/** @import { Line } from "../charts/chart.js" */
/** @import { Sensor } from "./sensors.js" */
/** @import { Value } from "../shared/values.js" */
/** @typedef {{count?: number, field: string, lines: Line[], cause?: string}} Trend */

const POINTS = 60;
/** Size of the drawing, which the tile stretches. */
const [WIDTH, HEIGHT] = [300, 40];

export class Tiles {
  /** @type {Map<string, Trend>} */
  #trends = new Map();

  /**
   * Draws the sensors in the order of their names, and loads only those with new readings.
   * @param {Sensor[]} sensors
   */
  async draw(sensors) {
    const sorted = sensors.toSorted((a, b) => a.name.localeCompare(b.name));
    const trends = await Promise.all(sorted.map((sensor) => {
      const known = this.#trends.get(sensorKey(sensor));
      return known?.count === sensor.readings ? known : loadTrend(sensor);
    }));
    this.#trends = new Map(sorted.map((sensor, index) => [sensorKey(sensor), trends[index]]));
    return el("div", { class: "tiles" }, sorted.map((sensor, at) => tile(sensor, trends[at])));
  }
}

/**
 * A trend has the number of the stored readings, unless the node must be asked again.
 * @param {Sensor} sensor
 * @returns {Promise<Trend>}
 */
async function loadTrend({ name, issuer, last, readings: count }) {
  const selection = { stream: name, issuer, until: last.time + 1 };
  const since = await startOfNewest(selection, POINTS) ?? last.time;
  const page = await loadSeries({ ...selection, since, every: 1 })
    .catch((/** @type {Error} */ error) => error);
  if (page instanceof Error) return { field: "", lines: [], cause: `No chart: ${page.message}` };
  const fields = [...byField(page.series, last.values)];
  const measured = fields.filter(([name]) => !BOOKKEEPING.test(name));
  const varying = measured.find(([, all]) =>
    all.some(({ intervals }) => intervals.some(({ max }) => max !== intervals[0].min)));
  const [field, series] = varying ?? measured[0] ?? fields[0] ?? ["", []];
  return { count, field, lines: series.map((one) => toLine(one, "")) };
}

/**
 * @param {Sensor} sensor
 * @param {Trend} trend
 */
function tile(sensor, trend) {
  const { name, issuer, last } = sensor;
  /** The value of the chart is first, then other numbers. @param {Value} value */
  const rank = (value) => (fieldName(value) === trend.field ? 2
    : Number(value.value !== undefined && !BOOKKEEPING.test(value.name)));
  const cause = isSealed(last) ? "Private or for sale: the ledger has only digests."
    : trend.cause ?? "A chart needs two numbers.";
  const hasChart = trend.lines.flatMap(({ points }) => points).length > 1;
  return el("article", { class: isSilent(sensor) ? "tile silent" : "tile" },
    el("header", {}, streamLink(name, issuer), lastHeard(sensor)),
    valueList({ ...last, values: last.values.toSorted((a, b) => rank(b) - rank(a)) }, 2),
    hasChart ? sparkline(trend) : el("small", { class: "hint" }, cause));
}

/** @param {Trend} trend */
function sparkline({ field, lines }) {
  const points = lines.flatMap((line) => line.points);
  const [values, times] = [points.map(({ value }) => value), points.map(({ time }) => time)];
  const [low, high, first] = [Math.min(...values), Math.max(...values), Math.min(...times)];
  const range = drawable(high) - drawable(low);
  const durationMs = Math.max(1, Math.max(...times) - first);
  const paths = lines.map((line) => linePath(line.points.map(({ time, value }) => ({
    x: ((time - first) / durationMs) * WIDTH,
    y: (range ? (drawable(high) - drawable(value)) / range : 0.5) * HEIGHT,
  })), WIDTH));
  const name = lines.length > 1 ? `${field}, ${whole(lines.length)} series` : field;
  const extent = range ? `${low} to ${high} in` : "constant for";
  return [
    svg("svg", { class: "spark", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none",
      role: "img", "aria-label": `${field} over time` },
    paths.map((d, at) => svg("path", { class: `series-${at % LINES_MAX}`, d }))),
    el("small", { class: "hint" }, `${name}: ${extent} ${span(durationMs)}`),
  ];
}
