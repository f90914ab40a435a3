// Line chart over time, as SVG. Pointer, touch and arrow keys select a point.
//
// Invariant: all text lies outside of the plot area, so no label covers the curve.

import { drawable, timeTicks, valueTicks } from "./axes.js";
import { el, replace, svg } from "./dom.js";
import { moment } from "./words.js";

/** @typedef {{time: number, value: number, text: string}} Point */
/** @typedef {{min?: number | null, max?: number | null}} Limits of the permitted values */

/** Margins of the plot area and sizes of labels, in pixels. */
const TOP = 10;
const RIGHT = 8;
const BOTTOM = 30;
const CHAR_WIDTH = 8;
const TIME_LABEL_WIDTH = 72;
/** A chart with at most this many points marks each point. */
const MARKED_MAX = 60;

export class Chart {
  /** @type {Point[]} */
  #points = [];
  /** @type {{x: number, y: number}[]} */
  #positions = [];
  /** Index of the selected point; null selects the newest. @type {number | null} */
  #selected = null;
  /** @type {Limits} */
  #limits = {};
  #options;
  #readout = el("p", { class: "readout" });
  #cursor = svg("g");
  #plot = svg("svg", { class: "chart", role: "slider", tabindex: 0, "aria-valuemin": 0 });
  element = el("div", {}, this.#readout, this.#plot);

  /** @param {{height: number, floor?: number}} options the value axis includes `floor` */
  constructor(options) {
    this.#options = options;
    const plot = /** @type {SVGElement} */ (this.#plot);
    plot.setAttribute("height", String(options.height));
    plot.onpointerdown = plot.onpointermove = (event) => {
      const x = event.clientX - plot.getBoundingClientRect().left;
      const distances = this.#positions.map((position) => Math.abs(position.x - x));
      this.#select(distances.indexOf(Math.min(...distances)));
    };
    plot.onpointerleave = (event) => {
      if (event.pointerType === "mouse") this.#select(null);
    };
    plot.onkeydown = (event) => this.#handleKey(event);
    new ResizeObserver(() => this.#draw()).observe(plot);
  }

  /**
   * Replaces the points and keeps the selection. A chart without points is hidden.
   * @param {Point[]} points ascending by time
   * @param {string} label for screen readers
   * @param {Limits} limits
   */
  show(points, label, limits = {}) {
    this.#limits = limits;
    const time = this.#selected === null ? Infinity : this.#points[this.#selected].time;
    const index = points.findIndex((point) => point.time >= time);
    this.#selected = index < 0 ? null : index;
    this.#points = points;
    this.element.hidden = !points.length;
    this.#plot.setAttribute("aria-label", label);
    this.#plot.setAttribute("aria-valuemax", points.length - 1);
    this.#draw();
  }

  #draw() {
    const [points, width, { height, floor }] =
      [this.#points, this.#plot.clientWidth, this.#options];
    if (!points.length || !width) return;
    const [min, max] = [this.#limits.min ?? -Infinity, this.#limits.max ?? Infinity];
    const limits = [min, max].filter(Number.isFinite);
    const values = points.map(({ value }) => value).concat(floor ?? [], limits);
    const levels = valueTicks(values, height < 200 ? 3 : 5);
    const [low, high] = [levels[0].at, levels[levels.length - 1].at];
    const left = 12 + CHAR_WIDTH * Math.max(...levels.map(({ label }) => label.length));
    const [wide, tall] = [width - left - RIGHT, height - TOP - BOTTOM];
    const last = points[points.length - 1].time;
    const first = Math.min(points[0].time, last - 1);
    const x = (/** @type {number} */ time) => left + ((time - first) / (last - first)) * wide;
    const y = (/** @type {number} */ at) => TOP + ((high - drawable(at)) / (high - low)) * tall;
    this.#positions = points.map(({ time, value }) => ({ x: x(time), y: y(value) }));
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
      curve(this.#positions, wide),
      this.#cursor,
      this.#positions.filter((_, at) => points[at].value < min || points[at].value > max)
        .map(({ x, y }) => svg("circle", { class: "outside", cx: x, cy: y, r: 4.5 })),
    );
    this.#select(this.#selected);
  }

  /** @param {number | null} selected */
  #select(selected) {
    const index = selected ?? this.#points.length - 1;
    const [point, position] = [this.#points[index], this.#positions[index]];
    if (!point || !position) return;
    this.#selected = selected;
    const rule = `M${position.x} ${TOP}V${this.#options.height - BOTTOM}`;
    replace(this.#cursor, selected !== null && svg("path", { class: "rule", d: rule }),
      svg("circle", { class: "dot", cx: position.x, cy: position.y, r: 4.5 }));
    replace(this.#readout, el("b", {}, point.text), " ", el("span", {}, moment(point.time)));
    this.#plot.setAttribute("aria-valuenow", index);
    this.#plot.setAttribute("aria-valuetext", this.#readout.textContent);
  }

  /** @param {KeyboardEvent} event */
  #handleKey(event) {
    const last = this.#points.length - 1;
    const index = this.#selected ?? last;
    const target = {
      ArrowLeft: index - 1, ArrowDown: index - 1, ArrowRight: index + 1, ArrowUp: index + 1,
      PageDown: index - 10, PageUp: index + 10, Home: 0, End: last, Escape: null,
    }[event.key];
    if (target === undefined || event.altKey) return;
    event.preventDefault();
    this.#select(target === null ? null : Math.max(0, Math.min(last, target)));
  }
}

/**
 * Whether a line joins each point to the next. An outage has no line: a distance of more than 10
 * times the median, and of more than 2 % of the width.
 * @param {{x: number, y: number}[]} positions
 * @param {number} width
 */
function joints(positions, width) {
  const distances = positions.slice(1).map(({ x }, index) => x - positions[index].x);
  const median = distances.toSorted((a, b) => a - b)[distances.length >> 1];
  return distances.map((distance) => distance <= Math.max(10 * median, width / 50));
}

/** @type {(positions: {x: number, y: number}[], width: number) => string} */
export function linePath(positions, width) {
  const isJoined = joints(positions, width);
  // A line of no length shows a single point.
  return positions.map(({ x, y }, index) =>
    `${isJoined[index - 1] ? "L" : "M"}${x.toFixed(1)} ${y.toFixed(1)}h0`).join("");
}

/** @type {(positions: {x: number, y: number}[], width: number) => SVGElement[]} */
function curve(positions, width) {
  const isJoined = joints(positions, width);
  const marked = positions.filter((_, index) =>
    positions.length <= MARKED_MAX || !(isJoined[index - 1] || isJoined[index]));
  return [svg("path", { class: "line", d: linePath(positions, width) }),
    ...marked.map(({ x, y }) => svg("circle", { class: "dot", cx: x, cy: y, r: 2.5 }))];
}
