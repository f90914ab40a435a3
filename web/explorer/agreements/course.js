// Summary of the steps of an agreement in bounded memory: newest steps, curves, totals and votes.

/** @import { Point } from "../charts/chart.js" */
/** @import { Effect, Reading, Step } from "./replay.js" */
/** @typedef {Step & {count: number}} Entry a step with its last readings, of `count` */
/** @typedef {{points: Point[], count: number}} Curve a selection of `count` numbers */

/** Entries of each list; older ones are evicted. */
const ENTRIES_MAX = 1000;
/** Readings of an entry. */
const READINGS_MAX = 3;
/** A curve with more points is reduced to the extremes of this number of intervals. */
const [POINTS_MAX, INTERVALS] = [2000, 500];
/** A reading outside of these distances from its step has a wrong clock, and is in no curve. */
const [AHEAD_MS_MAX, BEHIND_MS_MAX] = [120_000, 366 * 86_400_000];

export class Course {
  /** The newest steps. @type {Entry[]} */
  all = [];
  /** The newest steps that are more than readings. @type {Entry[]} */
  events = [];
  eventCount = 0;
  /** The curve of each source that sent a number. @type {Map<number, Curve>} */
  curves = new Map();
  /** Sum of the payments of other parties to each party. @type {bigint[]} */
  received = [];
  /** Sum of the returns of its own deposit to each party. @type {bigint[]} */
  returned = [];
  /** The first violation, or else the last warning. @type {{level: string, text: string} | null} */
  alert = null;
  /** The last vote of each account. @type {Map<string, Effect[]>} */
  votes = new Map();

  /** @param {Step} step */
  add(step) {
    const { kind, by, readings, effects } = step;
    const entry = { ...step, invocation: null, count: readings.length,
      readings: readings.slice(-READINGS_MAX) };
    append(this.all, entry);
    if (kind !== "readings" || effects.length) {
      append(this.events, entry);
      this.eventCount += 1;
    }
    if (kind === "vote" && by) this.votes.set(by, step.settlement);
    for (const effect of effects) {
      if (effect.kind === "pay") {
        const sums = effect.from === effect.to ? this.returned : this.received;
        sums[effect.to] = (sums[effect.to] ?? 0n) + BigInt(effect.amount);
      } else if (effect.kind === "notify" && effect.level !== "info") {
        if (this.alert?.level !== "violation") this.alert = effect;
      }
    }
    for (const reading of readings) this.#addPoint(step, reading);
  }

  /** A copy that later steps do not change, with points in the order of time. */
  snapshot() {
    const curves = [...this.curves].map(([source, { points, count }]) =>
      ({ source, points: points.toSorted(byTime), count }));
    return { all: [...this.all], events: [...this.events], eventCount: this.eventCount, curves,
      received: [...this.received], returned: [...this.returned], alert: this.alert,
      votes: new Map(this.votes) };
  }

  /**
   * @param {Step} step
   * @param {Reading} reading
   */
  #addPoint({ source, time: now }, { time, thousandths }) {
    if (source === null || thousandths === null) return;
    if (time > now + AHEAD_MS_MAX || time < now - BEHIND_MS_MAX) return;
    const curve = this.curves.get(source) ?? { points: [], count: 0 };
    this.curves.set(source, curve);
    curve.count += 1;
    curve.points.push({ time, value: thousandths / 1000, text: `${thousandths / 1000}` });
    if (curve.points.length > POINTS_MAX) curve.points = outline(curve.points);
  }
}

/**
 * The points of a chart in the order of time: all, or the extremes of many.
 * @param {Point[]} points
 */
function outline(points) {
  const sorted = points.toSorted(byTime);
  return sorted.length > POINTS_MAX ? extremes(sorted) : sorted;
}

/** @typedef {ReturnType<Course["snapshot"]>} Summary */

/** @type {(a: Point, b: Point) => number} */
const byTime = (a, b) => a.time - b.time;

/**
 * @param {Entry[]} entries
 * @param {Entry} entry
 */
function append(entries, entry) {
  if (entries.push(entry) > ENTRIES_MAX) entries.shift();
}

/**
 * The first and the last point, and the lowest and the highest of each interval. A sample would
 * lose the short peak that violates an agreement.
 * @param {Point[]} points ascending by time
 */
function extremes(points) {
  const [first, last] = [points[0], points[points.length - 1]];
  const width = (last.time - first.time + 1) / INTERVALS;
  /** @type {Map<number, Point[]>} */
  const intervals = new Map();
  for (const point of points) {
    const index = Math.floor((point.time - first.time) / width);
    const [low, high] = intervals.get(index) ?? [point, point];
    intervals.set(index,
      [point.value < low.value ? point : low, point.value > high.value ? point : high]);
  }
  return [...new Set([first, ...[...intervals.values()].flat(), last])];
}
