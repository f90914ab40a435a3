// Tiles of sensors: for each stream its newest values, and a small chart of one number.

import { drawable } from "./axes.js";
import { linePath } from "./chart.js";
import { el, svg } from "./dom.js";
import { loadNewest } from "./readings.js";
import { isSilent, lastHeard, sensorKey } from "./sensors.js";
import { pointsByField } from "./series.js";
import { fieldName, isSealed, valueList } from "./values.js";
import { span, streamLink } from "./words.js";

/** @import { Point } from "./chart.js" */
/** @import { Sensor } from "./sensors.js" */
/** @import { Value } from "./values.js" */
/** @typedef {{count: number, field: string, points: Point[]}} Trend of `count` stored readings */

const POINTS = 60;
/** Names of numbers that devices send beside their measurements. */
const BOOKKEEPING = /(^|[._])(id|ts|time|timestamp|uptime|seq|f_?cnt|f_?port)$/i;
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

/** @param {Sensor} sensor */
async function loadTrend({ name, issuer, readings: count }) {
  const { readings } = await loadNewest({ stream: name, issuer }, POINTS);
  const fields = [...pointsByField(readings)];
  const measured = fields.filter(([name]) => !BOOKKEEPING.test(name));
  const varying = measured.find(([, all]) => all.some(({ value }) => value !== all[0].value));
  const [field, points] = varying ?? measured[0] ?? fields[0] ?? ["", []];
  return { count, field, points };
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
    : "A chart needs two numbers.";
  return el("article", { class: isSilent(sensor) ? "tile silent" : "tile" },
    el("header", {}, streamLink(name, issuer), lastHeard(sensor)),
    valueList({ ...last, values: last.values.toSorted((a, b) => rank(b) - rank(a)) }, 2),
    trend.points.length > 1 ? sparkline(trend) : el("small", { class: "hint" }, cause));
}

/** @param {Trend} trend */
function sparkline({ field, points }) {
  const sorted = points.toSorted((a, b) => a.value - b.value);
  const [low, high] = [sorted[0], sorted[sorted.length - 1]];
  const [top, range] = [drawable(high.value), drawable(high.value) - drawable(low.value)];
  const durationMs = Math.max(1, points[points.length - 1].time - points[0].time);
  const positions = points.map(({ time, value }) => ({
    x: ((time - points[0].time) / durationMs) * WIDTH,
    y: (range ? (top - drawable(value)) / range : 0.5) * HEIGHT,
  }));
  const extent = range ? `${low.value} to ${high.value} in` : "constant for";
  return [
    svg("svg", { class: "spark", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none",
      role: "img", "aria-label": `${field} over time` },
    svg("path", { d: linePath(positions, WIDTH) })),
    el("small", { class: "hint" }, `${field}: ${extent} ${span(durationMs)}`),
  ];
}
