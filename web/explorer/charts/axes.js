// Axes of charts: round values, and round times in the zone of the browser.

/** @typedef {{at: number, label: string}} Tick */

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const DAY_MS = 1440 * MINUTE_MS;
const TIME_STEPS_MS = [
  ...[1, 2, 5, 10, 15, 30].map((count) => count * SECOND_MS),
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((count) => count * MINUTE_MS),
];
/** Larger values are drawn at this limit, so that differences stay finite. */
const VALUE_MAX = 1e300;

/** @param {number} value */
export const drawable = (value) => Math.max(-VALUE_MAX, Math.min(VALUE_MAX, value));

/**
 * Returns at least two ticks that enclose all values, ascending.
 * @param {number[]} values
 * @param {number} count approximate number of intervals
 * @returns {Tick[]}
 */
export function valueTicks(values, count) {
  let [low, high] = [drawable(Math.min(...values)), drawable(Math.max(...values))];
  const size = Math.max(-low, high);
  if (size < 1 / VALUE_MAX) [low, high] = [0, 1];
  else if (high - low < size * 1e-9) [low, high] = [low - size / 20, high + size / 20];
  const exact = (high - low) / count;
  const power = 10 ** Math.floor(Math.log10(exact));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= exact) ?? 10);
  const first = Math.floor(low / step);
  const notation = size >= 1e10 || step < 1e-7 ? "scientific" : "standard";
  return Array.from({ length: Math.ceil(high / step) - first + 1 }, (_, index) => {
    const at = (first + index) * step;
    return { at, label: at.toLocaleString("en-US", { notation, maximumSignificantDigits: 12 }) };
  });
}

/**
 * Returns ticks from `first` to `last`. A tick at midnight shows the date.
 * @param {number} first
 * @param {number} last
 * @param {number} count highest number of intervals
 * @returns {Tick[]}
 */
export function timeTicks(first, last, count) {
  const exact = (last - first) / count;
  const step = TIME_STEPS_MS.find((ms) => ms >= exact) ?? Math.ceil(exact / DAY_MS) * DAY_MS;
  const ticks = [];
  const midnight = new Date(first).setHours(0, 0, 0, 0);
  for (let index = Math.floor((first - midnight) / step); ; index += 1) {
    // Long steps follow the calendar, because a day with a clock change has 23 or 25 hours.
    const at = step > 60 * MINUTE_MS
      ? new Date(midnight).setMilliseconds(index * step) : midnight + index * step;
    if (!(at <= last)) return ticks;
    if (at >= first) ticks.push({ at, label: timeLabel(at, step) });
  }
}

/**
 * @param {number} at
 * @param {number} step
 */
function timeLabel(at, step) {
  const date = new Date(at);
  if (step > 60 * DAY_MS) return date.toLocaleString("en-GB", { month: "short", year: "numeric" });
  if (at === new Date(at).setHours(0, 0, 0, 0)) {
    return date.toLocaleString("en-GB", { day: "numeric", month: "short" });
  }
  return date.toLocaleString("en-GB", { timeStyle: step < MINUTE_MS ? "medium" : "short" });
}
