// Small chart of one field of a sample or of bought readings.

import { el, svg } from "../shared/dom.js";
import { BOOKKEEPING } from "../shared/values.js";
import { number, untrusted } from "../shared/words.js";

/** @typedef {import("../../../client/js/src/index.js").PaidReading} Reading */

const [WIDTH, HEIGHT, MARGIN] = [300, 64, 4];

/**
 * Draws the first field that changes, or else the first one with a number.
 * @param {Reading[]} readings
 * @param {string} label
 */
export function sparkline(readings, label) {
  const names = new Set(readings.flatMap(({ values }) => Object.keys(values)));
  const fields = [...names].filter((name) => !BOOKKEEPING.test(name))
    .map((name) => ({ name, points: pointsOf(readings, name) }))
    .filter(({ points }) => points.length > 0);
  const field =
    fields.find(({ points }) => points.some(([, y]) => y !== points[0][1])) ?? fields[0];
  if (!field) return el("p", { class: "note" }, `${label}: ${readings.length} without numbers`);
  const [xs, ys] = [0, 1].map((axis) => field.points.map((point) => point[axis]));
  const [toX, toY] = [scale(xs, WIDTH), scale(ys, HEIGHT)];
  const path = field.points.map(([x, y], index) =>
    `${index ? "L" : "M"}${toX(x).toFixed(1)} ${(HEIGHT - toY(y)).toFixed(1)}h0`).join("");
  const unit = readings.find(({ units }) => Object.hasOwn(units, field.name))?.units[field.name];
  const [low, high] = [Math.min(...ys), Math.max(...ys)].map(number);
  return el("figure", { class: "trend" },
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img",
      "aria-label": label }, svg("path", { d: path })),
    el("figcaption", { class: "note" }, `${label}: `, untrusted(field.name),
      low === high ? ` ${low} ` : ` from ${low} to ${high} `,
      unit && !field.name.includes(unit) ? untrusted(unit) : null));
}

/** @type {(readings: Reading[], name: string) => number[][]} */
const pointsOf = (readings, name) => readings.flatMap(({ time, values: { [name]: value } }) =>
  (typeof value === "number" && Number.isFinite(Number(time)) ? [[Number(time), value]] : []));

/** @type {(values: number[], size: number) => (value: number) => number} */
function scale(values, size) {
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const share = (/** @type {number} */ value) => (value - low) / (high - low);
  return (value) =>
    MARGIN + (size - 2 * MARGIN) * (Number.isNaN(share(value)) ? 0.5 : share(value));
}
