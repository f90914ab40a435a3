// Chart over time, as SVG: lines, and bands from minimum to maximum. The user selects points,
// and drags across a span to zoom.
//
// Invariant: all text lies outside of the plot area, so no label covers the curve.

import { drawable, timeTicks, valueTicks } from "./axes.js";
import { el, replace, svg } from "../shared/dom.js";
import { moment, whole } from "../shared/words.js";

/** @typedef {{count: number, min: number, max: number, minText: string, maxText: string}} Band */
/**
 * @typedef {{time: number, value: number, text: string, band?: Band, gapMs?: number}} Point
 * the mean of its band; `gapMs` is the length of an outage that follows
 */
/** @typedef {{since?: number, until?: number}} Period */
/** @typedef {{name: string, points: Point[]}} Line ascending by time */
/** @typedef {{x: number, y: number, top: number, bottom: number}} Position with its band */
/** @typedef {{min?: number | null, max?: number | null}} Limits of the permitted values */

/** Margins of the plot area and sizes of labels, in pixels. */
const TOP = 10;
const RIGHT = 8;
const BOTTOM = 30;
const CHAR_WIDTH = 8;
const TIME_LABEL_WIDTH = 72;
/** A chart with at most this many points marks each point. */
const MARKED_MAX = 60;
/** Distance within which the pointer prefers a point or a band at its own height, in pixels. */
const SNAP = 4;
/** A limit can widen the value axis by this multiple. */
const LIMIT_REACH = 3;
/** Shortest drag that zooms, in pixels. */
const DRAG_MIN = 16;

export class Chart {
  /** @type {Line[]} */
  #lines = [];
  /** @type {Position[][]} */
  #positions = [];
  /** Indices of the selected point; null selects the newest. @type {[number, number] | null} */
  #selected = null;
  /** @type {Limits} */
  #limits = {};
  /** Times that the axis includes, also without a point. @type {Period} */
  #period = {};
  #options;
  /** The time at a horizontal position. @type {(x: number) => number} */
  #timeAt = () => 0;
  /** Horizontal position at which the present drag began. @type {number | null} */
  #dragStart = null;
  #dragged = svg("path", { class: "dragged" });
  #readout = el("p", { class: "readout" });
  #cursor = svg("g");
  #plot = svg("svg", { class: "chart", role: "slider", tabindex: 0, "aria-valuemin": 0 });
  element = el("div", {}, this.#readout, this.#plot);

  /**
   * @param {object} options
   * @param {number} options.height
   * @param {number} [options.floor] a value that the axis includes
   * @param {(since: number, until: number) => void} [options.zoom] gets the dragged span
   */
  constructor(options) {
    this.#options = options;
    const plot = /** @type {SVGElement} */ (this.#plot);
    plot.setAttribute("height", String(options.height));
    plot.onpointerdown = plot.onpointermove = (event) => {
      const { left, top } = plot.getBoundingClientRect();
      const [x, y] = [event.clientX - left, event.clientY - top];
      const indices = this.#positions.map((positions) => nearest(positions, x, y));
      const line = indexOfLeast(indices.map((index, at) => {
        const position = this.#positions[at][index];
        return Math.hypot(position.x - x, verticalDistance(position, y));
      }));
      this.#select([line, indices[line]]);
    };
    plot.onpointerleave = (event) => {
      if (event.pointerType === "mouse") this.#select(null);
    };
    plot.onkeydown = (event) => this.#handleKey(event);
    if (options.zoom) this.#watchDrags(plot, options.zoom);
    new ResizeObserver(() => this.#draw()).observe(plot);
  }

  /**
   * Shows one line.
   * @param {Point[]} points ascending by time
   * @param {string} label for screen readers
   * @param {Limits} limits
   */
  show(points, label, limits = {}) {
    this.showLines([{ name: "", points }], label, limits);
  }

  /**
   * Replaces the lines and keeps the selection. A chart without points is hidden.
   * @param {Line[]} lines
   * @param {string} label for screen readers
   * @param {Limits} limits
   * @param {Period} period
   */
  showLines(lines, label, limits = {}, period = {}) {
    this.#period = period;
    const earlier = this.#lines;
    this.#limits = limits;
    this.#lines = lines.filter(({ points }) => points.length);
    this.#positions = [];
    if (this.#selected) {
      const { name, points } = earlier[this.#selected[0]];
      const { time } = points[this.#selected[1]];
      const line = this.#lines.findIndex((one) => one.name === name);
      const index = this.#lines[line]?.points.findIndex((point) => point.time >= time);
      this.#selected = index >= 0 ? [line, index] : null;
    }
    this.element.hidden = !this.#lines.length;
    this.#plot.setAttribute("aria-label", label);
    this.#draw();
  }

  /**
   * @param {SVGElement} plot
   * @param {(since: number, until: number) => void} zoom
   */
  #watchDrags(plot, zoom) {
    /** @param {PointerEvent} event */
    const xOf = (event) => event.clientX - plot.getBoundingClientRect().left;
    plot.addEventListener("pointerdown", (event) => {
      if (event.button !== 0 || !event.isPrimary) return;
      this.#dragStart = xOf(event);
      plot.setPointerCapture(event.pointerId);
    });
    plot.addEventListener("pointermove", (event) => {
      if (this.#dragStart === null) return;
      const tall = this.#options.height - TOP - BOTTOM;
      this.#dragged.setAttribute("d", `M${this.#dragStart} ${TOP}v${tall}H${xOf(event)}V${TOP}z`);
    });
    plot.addEventListener("pointerup", (event) => {
      if (this.#dragStart === null || Math.abs(xOf(event) - this.#dragStart) < DRAG_MIN) return;
      const times = [this.#dragStart, xOf(event)].map(this.#timeAt);
      zoom(Math.floor(Math.min(...times)), Math.ceil(Math.max(...times)) + 1);
    });
    plot.addEventListener("lostpointercapture", () => this.#endDrag());
  }

  #endDrag() {
    this.#dragStart = null;
    this.#dragged.removeAttribute("d");
  }

  #draw() {
    const [lines, width, { height, floor }] = [this.#lines, this.#plot.clientWidth, this.#options];
    if (!lines.length || !width) return;
    const points = lines.flatMap((line) => line.points);
    const values = points.flatMap(({ value, band }) => (band ? [band.min, band.max] : value))
      .concat(floor ?? []);
    const [min, max] = [this.#limits.min ?? -Infinity, this.#limits.max ?? Infinity];
    const limits = nearLimits([min, max].filter(Number.isFinite), values);
    const levels = valueTicks([...values, ...limits], height < 200 ? 3 : 5);
    const [low, high] = [levels[0].at, levels[levels.length - 1].at];
    const left = 12 + CHAR_WIDTH * Math.max(...levels.map(({ label }) => label.length));
    const [wide, tall] = [width - left - RIGHT, height - TOP - BOTTOM];
    const last = Math.max(...points.map(({ time }) => time), this.#period.until ?? 0);
    const first = Math.min(...points.map(({ time }) => time), last - 1, this.#period.since ?? last);
    const x = (/** @type {number} */ time) => left + ((time - first) / (last - first)) * wide;
    this.#timeAt = (at) => first + Math.max(0, Math.min(1, (at - left) / wide)) * (last - first);
    const y = (/** @type {number} */ at) => TOP + ((high - drawable(at)) / (high - low)) * tall;
    this.#positions = lines.map((line) => line.points.map(({ time, value, band, gapMs }) => ({
      x: x(time), y: y(value), top: y(band?.max ?? value), bottom: y(band?.min ?? value), gapMs,
    })));
    const times = timeTicks(first, last, Math.max(1, wide / TIME_LABEL_WIDTH))
      .filter(({ at }) => x(at) > TIME_LABEL_WIDTH / 2 && x(at) < width - TIME_LABEL_WIDTH / 2);
    const [top, bottom] = [y(Math.min(max, high)), y(Math.max(min, low))];
    replace(
      this.#plot,
      limits.length > 0
        && svg("path", { class: "band", d: `M${left} ${top}h${wide}V${bottom}H${left}z` }),
      levels.flatMap(({ at, label }) => [
        svg("line", { class: "grid", x1: left, x2: left + wide, y1: y(at), y2: y(at) }),
        svg("text", { x: left - 10, y: y(at) + 4, "text-anchor": "end" }, label)]),
      times.flatMap(({ at, label }) => [
        svg("path", { class: "grid", d: `M${x(at)} ${TOP + tall}v6` }),
        svg("text", { x: x(at), y: height - 6, "text-anchor": "middle" }, label)]),
      limits.map((at) => svg("path", { class: "limit", d: `M${left} ${y(at)}h${wide}` })),
      lines.map((line, at) => svg("g", { class: `series series-${at}` },
        line.points.some(({ band }) => band)
          && svg("path", { class: "spread", d: bandPath(this.#positions[at], wide) }),
        curve(this.#positions[at], wide))),
      this.#dragged,
      this.#cursor,
      this.#positions.flat().filter((_, at) => points[at].value < min || points[at].value > max)
        .map(({ x, y }) => svg("circle", { class: "outside", cx: x, cy: y, r: 4.5 })),
    );
    this.#select(this.#selected);
  }

  /** @returns {[number, number]} */
  #newest() {
    const ends = this.#lines.map(({ points }) => points[points.length - 1].time);
    const line = ends.indexOf(Math.max(...ends));
    return [line, this.#lines[line].points.length - 1];
  }

  /** @param {[number, number] | null} selected */
  #select(selected) {
    if (!this.#positions.length) return;
    this.#selected = selected;
    const [line, index] = selected ?? this.#newest();
    const [{ name, points }, position] = [this.#lines[line], this.#positions[line][index]];
    const { text, time, band } = points[index];
    const rule = `M${position.x} ${TOP}V${this.#options.height - BOTTOM}`;
    replace(this.#cursor, selected && svg("path", { class: "rule", d: rule }),
      svg("circle", { class: `dot series-${line}`, cx: position.x, cy: position.y, r: 4.5 }));
    const spread = band && `mean of ${whole(band.count)}, ${band.minText} to ${band.maxText}`;
    const details = [name, spread].filter(Boolean).join(": ");
    // The place of the details is kept, so that the chart does not move under the pointer.
    const hasDetails = name !== "" || points.some((point) => point.band);
    replace(this.#readout, el("b", {}, text), " ",
      hasDetails && [el("span", { class: "details" }, details), details && " "],
      el("span", {}, band && "from ", moment(time)));
    this.#plot.setAttribute("aria-valuemax", points.length - 1);
    this.#plot.setAttribute("aria-valuenow", index);
    this.#plot.setAttribute("aria-valuetext", this.#readout.textContent);
  }

  /** With several lines, the arrows up and down change the line. @param {KeyboardEvent} event */
  #handleKey(event) {
    if (!this.#positions.length || event.altKey) return;
    if (event.key === "Escape") this.#endDrag();
    const [line, index] = this.#selected ?? this.#newest();
    const [count, last] = [this.#lines.length, this.#lines[line].points.length - 1];
    const turn = { ArrowUp: count - 1, ArrowDown: 1 }[event.key];
    const target = {
      ArrowLeft: index - 1, ArrowDown: index - 1, ArrowRight: index + 1, ArrowUp: index + 1,
      PageDown: index - 10, PageUp: index + 10, Home: 0, End: last, Escape: null,
    }[event.key];
    if (target === undefined) return;
    event.preventDefault();
    if (turn && count > 1) {
      const next = (line + turn) % count;
      this.#select([next, nearest(this.#positions[next], this.#positions[line][index].x)]);
    } else {
      this.#select(target === null ? null : [line, Math.max(0, Math.min(last, target))]);
    }
  }
}

/**
 * The limits that the value axis includes: the one nearest to the values, and another one unless
 * it would flatten the curve, as -273.15 °C does.
 * @param {number[]} limits
 * @param {number[]} values
 */
function nearLimits(limits, values) {
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const distances = limits.map((limit) => Math.max(low - limit, limit - high, 0));
  const extent = high - low + Math.min(...distances);
  return limits.filter((_, at) => distances[at] <= LIMIT_REACH * extent);
}

/** @param {number[]} numbers */
const indexOfLeast = (numbers) => numbers.indexOf(Math.min(...numbers));

/** @type {(position: Position, y: number) => number} */
const verticalDistance = ({ top, bottom }, y) => Math.max(top - y, y - bottom, 0);

/**
 * The index of the point that is nearest in time. With `y`, a narrow peak is easy to hit.
 * @type {(positions: Position[], x: number, y?: number) => number}
 */
const nearest = (positions, x, y = Infinity) => indexOfLeast(positions.map((position) => {
  const distance = Math.abs(position.x - x);
  return Math.max(distance, verticalDistance(position, y)) <= SNAP ? distance - SNAP : distance;
}));

/**
 * Whether a line joins each point to the next. An outage has no line: a distance of more than 10
 * times the median, and of more than 2 % of the width; or a gap that a point states.
 * @param {{x: number, y: number, gapMs?: number}[]} positions
 * @param {number} width
 */
function joints(positions, width) {
  const distances = positions.slice(1).map(({ x }, index) => x - positions[index].x);
  const median = distances.toSorted((a, b) => a - b)[distances.length >> 1];
  return distances.map((distance, at) =>
    !positions[at].gapMs && distance <= Math.max(10 * median, width / 50));
}

/** @type {(positions: {x: number, y: number}[], width: number) => string} */
export function linePath(positions, width) {
  const isJoined = joints(positions, width);
  // A line of no length shows a single point.
  return positions.map(({ x, y }, index) =>
    `${isJoined[index - 1] ? "L" : "M"}${x.toFixed(1)} ${y.toFixed(1)}h0`).join("");
}

/**
 * One closed outline for each part of a line, along the maxima and back along the minima.
 * @param {Position[]} positions
 * @param {number} width
 */
function bandPath(positions, width) {
  const isJoined = joints(positions, width);
  let [path, back] = ["", ""];
  positions.forEach(({ x, top, bottom }, index) => {
    path += `${back ? "L" : "M"}${x.toFixed(1)} ${top.toFixed(1)}`;
    back = `L${x.toFixed(1)} ${bottom.toFixed(1)}${back}`;
    if (!isJoined[index]) [path, back] = [`${path}${back}z`, ""];
  });
  return path;
}

/** @type {(positions: {x: number, y: number}[], width: number) => SVGElement[]} */
function curve(positions, width) {
  const isJoined = joints(positions, width);
  const marked = positions.filter((_, index) =>
    positions.length <= MARKED_MAX || !(isJoined[index - 1] || isJoined[index]));
  return [svg("path", { class: "line", d: linePath(positions, width) }),
    ...marked.map(({ x, y }) => svg("circle", { class: "dot", cx: x, cy: y, r: 2.5 }))];
}
