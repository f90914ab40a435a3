// Queries by time: the newest readings of a range, and the series behind a chart.
//
// Invariant: a line covers every number of its series in the range, so a chart hides no extreme.

import { json } from "../shared/node.js";
import { BOOKKEEPING, fieldName, valueText } from "../shared/values.js";

/**
 * @typedef {import("../shared/values.js").Decoded
 *   & {stream: string, issuer: string, id: string}} Reading
 * @typedef {{issuer: string, readings: number, first_time: number, last_time: number}} Issuer
 * @typedef {{stream: string, issuer?: string, since?: number, until?: number}} Selection
 * @typedef {{by: string, owner: string | null, other_issuers: number}} Resolution
 */
/**
 * @typedef {object} Page
 * @property {Reading[]} readings
 * @property {boolean} more
 * @property {string | null} issuer
 * @property {Resolution} resolution the sensor that the name means
 * @property {Issuer[]} issuers
 * @property {number} issuer_count
 * @property {number | null} pruned_before
 */
/**
 * @typedef {object} Interval summary of the numbers of a series (docs/reference/series.md)
 * @property {number} count
 * @property {number} min
 * @property {number | null} mean
 * @property {number} max
 * @property {number} last
 * @property {number} first_time
 * @property {number} last_time
 */
/** @typedef {Record<string, string>} Tags */
/** @typedef {{field: string, unit: string | null, tags: Tags, intervals: Interval[]}} Series */
/** @typedef {{series: Series[], truncated: string[]}} SeriesPage */
/** @typedef {import("../charts/chart.js").Line} Line */
/**
 * @typedef {object} Plot the lines of one field
 * @property {string[]} fields all fields that have numbers in the range
 * @property {string} field
 * @property {{key: string, name: string}[]} choices all series of the field
 * @property {string} chosen key of the only drawn series, or empty
 * @property {Line[]} lines
 * @property {Series[]} drawn the series of the lines
 * @property {Interval[]} totals summary of each line
 * @property {number} every length of an interval, in ms; 1 if each time has its own point
 * @property {boolean} isTruncated whether the index of the node lacks some series
 */

/** Points of a line. A series with more numbers is summarised per interval. */
export const POINTS_MAX = 500;
/** Lines of a chart; explorer.css has a colour for each. */
export const LINES_MAX = 12;
/** Rows of the table of readings. */
const NEWEST_COUNT = 20;
const [SECOND_MS, HOUR_MS, DAY_MS] = [1000, 3_600_000, 86_400_000];
/** Round lengths of intervals, which keep their borders while a range moves with the clock. */
const INTERVALS_MS = [
  10, 100, ...[1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800].map((count) => count * SECOND_MS),
  ...[1, 2, 3, 6, 12].map((count) => count * HOUR_MS),
];

/**
 * Splits `OWNER/DEVICE/STREAM` into the stream and the issuer `OWNER/DEVICE`.
 * @param {string} text
 * @returns {Selection}
 */
export function splitOwner(text) {
  const [first, device, ...below] = text.split("/");
  if (!below.length || !/^t?weft1[a-z0-9]{58,}$/i.test(first)) return { stream: text };
  return { stream: [device, ...below].join("/"), issuer: `${first}/${device}` };
}

/** @param {object} query its undefined members are left out */
export const parametersOf = (query) =>
  new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined));

/**
 * Loads the newest readings of a selection, the newest first.
 * @param {Selection} selection
 * @returns {Promise<Page>}
 */
export const loadNewest = (selection) =>
  json(`/v1/readings?${parametersOf({ ...selection, order: "desc", limit: NEWEST_COUNT })}`);

/**
 * Returns the time of the oldest of the `last` newest readings.
 * @param {Selection} selection
 * @param {number} last
 * @returns {Promise<number | undefined>}
 */
export async function startOfNewest(selection, last) {
  /** @type {Page} */
  const page = await json(`/v1/readings?${parametersOf({ ...selection, last, limit: 1 })}`);
  return page.readings[0]?.time;
}

/**
 * @param {Selection & {every?: number, fields?: string, tags?: string}} query
 * @returns {Promise<SeriesPage>}
 */
export const loadSeries = (query) => json(`/v1/series?${parametersOf(query)}`);

/**
 * Groups series by the name of their field. Fields are in the order of `values`, if they are there.
 * @param {Series[]} series
 * @param {import("../shared/values.js").Value[]} values
 */
export function byField(series, values) {
  /** @type {Map<string, Series[]>} */
  const fields = new Map(values.map((value) => [fieldName(value), []]));
  for (const one of series) {
    const name = fieldName({ name: one.field, unit: one.unit ?? undefined });
    if (!fields.has(name)) fields.set(name, []);
    fields.get(name)?.push(one);
  }
  return new Map([...fields].filter(([, all]) => all.length));
}

/**
 * Loads the lines of the wanted field, or else of the first measurement in `values`.
 * @param {Selection} selection
 * @param {{field: string, series: string}} wanted
 * @param {import("../shared/values.js").Value[]} values
 * @param {typeof loadSeries} load
 * @returns {Promise<Plot>}
 */
export async function loadPlot(selection, wanted, values, load = loadSeries) {
  // Without `every`, each series has one interval: its total.
  const { series, truncated } = await load(selection);
  const fields = byField(series, values);
  const sent = [...fields.keys()];
  const field = fields.has(wanted.field) ? wanted.field
    : sent.find((name) => !BOOKKEEPING.test(name)) ?? sent[0] ?? "";
  const all = fields.get(field) ?? [];
  const names = distinctNames(all);
  const choices = all.map(({ tags }, at) => ({ key: seriesKey(tags), name: names[at] }));
  const chosen = choices.findIndex(({ key }) => key === wanted.series);
  const drawn = chosen < 0 ? mostExtreme(all) : [all[chosen]];
  const totals = drawn.map(({ intervals }) => intervals[0]);
  const every = intervalLength(totals);
  const detailed = await loadIntervals({ ...selection, every }, drawn, all, load);
  return {
    fields: sent.toSorted(), field, choices, chosen: choices[chosen]?.key ?? "",
    lines: detailed.map((one, at) => toLine(one, names[all.indexOf(drawn[at])])),
    drawn: detailed, totals, every, isTruncated: truncated.length > 0,
  };
}

/**
 * The series that fit into a chart: those with the highest and with the lowest values, in turn.
 * @param {Series[]} all with one interval each
 */
function mostExtreme(all) {
  if (all.length <= LINES_MAX) return all;
  const highest = all.toSorted((a, b) => b.intervals[0].max - a.intervals[0].max);
  const lowest = all.toSorted((a, b) => a.intervals[0].min - b.intervals[0].min);
  const kept = [...new Set(highest.flatMap((one, at) => [one, lowest[at]]))].slice(0, LINES_MAX);
  return all.filter((one) => kept.includes(one));
}

/** @param {Interval[]} totals */
function intervalLength(totals) {
  if (totals.every(({ count }) => count <= POINTS_MAX)) return 1;
  const first = Math.min(...totals.map(({ first_time }) => first_time));
  const exact = (Math.max(...totals.map(({ last_time }) => last_time)) - first) / POINTS_MAX;
  return INTERVALS_MS.find((ms) => ms >= exact) ?? Math.ceil(exact / DAY_MS) * DAY_MS;
}

/**
 * Loads the intervals of `drawn`, which are some of `all` series of one field.
 * @param {Selection & {every: number}} query
 * @param {Series[]} drawn
 * @param {Series[]} all
 * @param {typeof loadSeries} load
 */
async function loadIntervals(query, drawn, all, load) {
  const fields = `"${drawn[0]?.field.replaceAll('"', '""')}"`;
  const names = [...new Set(all.flatMap(({ tags }) => Object.keys(tags)))];
  const selectors = drawn.length > 1 && drawn.length === all.length ? [undefined]
    : drawn.map(({ tags }) => exactSelector(tags, names));
  const pages = await Promise.all(selectors.map((tags) => load({ ...query, fields, tags })));
  // A selector also takes names as short forms, so an answer can have further series.
  const identity = (/** @type {Series} */ one) => JSON.stringify([one.field, one.unit, one.tags]);
  const loaded = new Map(pages.flatMap(({ series }) => series).map((one) => [identity(one), one]));
  return drawn.map((one) => loaded.get(identity(one)) ?? { ...one, intervals: [] });
}

/**
 * The selector of the series that has these tags, and none of the other `names`.
 * @param {Tags} tags
 * @param {string[]} names
 */
function exactSelector(tags, names) {
  const absent = names.filter((name) => !Object.keys(tags).some((own) => own.endsWith(`.${name}`)));
  return tagText({ ...Object.fromEntries(absent.map((name) => [name, ""])), ...tags });
}

/** @param {Tags} tags */
const tagText = (tags) => Object.entries(tags)
  .map((tag) => tag.map((text) => text.replace(/[\\,= ]/g, "\\$&")).join("=")).join(",");

/** The name of a series in a URL. @param {Tags} tags */
export const seriesKey = (tags) => tagText(tags) || "none";

/**
 * Names each series by the tags in which the series differ. A single series gets no name.
 * @param {Series[]} all
 */
function distinctNames(all) {
  if (all.length === 1) return [""];
  const shared = new Set(Object.keys(all[0]?.tags ?? {})
    .filter((name) => all.every(({ tags }) => tags[name] === all[0].tags[name])));
  return all.map(({ tags }) => Object.entries(tags).filter(([name]) => !shared.has(name))
    .map((tag) => tag.join("=")).join(", ") || (shared.size ? "no further tags" : "no tags"));
}

/**
 * One point per interval, at the time of its first number. The line ends with the newest number.
 * @param {Series} series
 * @param {string} name
 * @returns {Line}
 */
export function toLine({ unit, intervals }, name) {
  /** @param {number} value */
  const text = (value) => valueText({ name, value, unit: unit ?? undefined });
  /** @type {import("../charts/chart.js").Point[]} */
  const points = intervals.map(({ count, min, mean, max, first_time: time }) => {
    const value = mean ?? min / 2 + max / 2;
    if (count === 1) return { time, value, text: text(value) };
    const band = { count, min, max, minText: text(min), maxText: text(max) };
    return { time, value, text: text(rounded(value, max - min)), band };
  });
  outages(intervals).forEach((gapMs, at) => (points[at].gapMs = gapMs));
  const newest = intervals.at(-1);
  if (newest && newest.count > 1) {
    points.push({ time: newest.last_time, value: newest.last, text: text(newest.last) });
  }
  return { name, points };
}

/**
 * The length of the outage after each summary, or 0. A mean would otherwise hide a few hours in a
 * month. An outage is longer than an interval, and than ten usual distances of readings.
 * @param {Interval[]} intervals
 */
function outages(intervals) {
  /** @param {number[]} all */
  const median = (all) => all.toSorted((a, b) => a - b)[all.length >> 1] ?? Infinity;
  const summaries = intervals.filter(({ first_time, last_time }) => last_time > first_time);
  const usual = median(summaries.map((it) => (it.last_time - it.first_time) / (it.count - 1)));
  const later = intervals.slice(1);
  const length = median(later.map((next, at) => next.first_time - intervals[at].first_time));
  return later.map((next, at) => next.first_time - intervals[at].last_time)
    .map((gapMs) => (gapMs > Math.max(10 * usual, 1.5 * length) ? gapMs : 0));
}

/**
 * Rounds a mean to two digits of the spread of its numbers, and to at least three digits.
 * @param {number} mean
 * @param {number} spread
 */
function rounded(mean, spread) {
  const digits = 2 + Math.floor(Math.log10(Math.abs(mean))) - Math.floor(Math.log10(spread));
  return digits < 17 ? Number(mean.toPrecision(Math.max(3, digits))) : mean;
}
