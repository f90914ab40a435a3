// Queries by time: pages of readings, and the bounded series behind a chart.

import { json } from "./node.js";

/**
 * @typedef {import("./values.js").Decoded & {stream: string, issuer: string, id: string}} Reading
 * @typedef {{issuer: string, readings: number, first_time: number, last_time: number}} Issuer
 * @typedef {{stream: string, issuer?: string, since?: number, until?: number}} Selection
 * @typedef {{by: string, owner: string | null, other_issuers: number}} Resolution
 * @typedef {Selection & {order?: string, every?: number}} Query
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
/** @typedef {Page & {every?: number}} Series ascending by time; a sample if `every` is set */

/** Readings of a chart. A range with more readings is sampled. */
const POINTS_MAX = 500;
/** Newest readings that a sample contains without gaps. */
export const NEWEST_COUNT = 20;
/** Largest page of the API. */
const PAGE_MAX = 1000;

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
 * Requests pages until `count` readings have arrived or the range ends.
 * @param {Query} query
 * @param {number} count
 * @returns {AsyncGenerator<Page>}
 */
async function* pages(query, count) {
  const parameters = parametersOf({ ...query, final: 1 });
  for (let missing = count; missing > 0;) {
    parameters.set("limit", String(Math.min(missing, PAGE_MAX)));
    const page = await json(`/v1/readings?${parameters}`);
    yield page;
    if (!page.more) return;
    missing -= page.readings.length;
    parameters.set("after", page.next);
  }
}

/**
 * Joins the pages of a query.
 * @param {Query} query
 * @param {number} count at least 1
 * @returns {Promise<Page>}
 */
async function collect(query, count) {
  const all = [];
  for await (const page of pages(query, count)) all.push(page);
  return { ...all[all.length - 1], readings: all.flatMap((page) => page.readings) };
}

/**
 * Loads the newest readings of a selection, ascending by time.
 * @param {Selection} selection
 * @returns {Promise<Series>}
 */
export async function loadNewest(selection, count = POINTS_MAX) {
  const page = await collect({ ...selection, order: "desc" }, count);
  return { ...page, readings: page.readings.reverse() };
}

/**
 * Loads all readings of a selection, or a sample that covers the selection.
 * @param {Selection} selection
 * @returns {Promise<Series>}
 */
export async function loadRange(selection) {
  const page = await loadNewest(selection);
  if (!page.more) return page;
  const newest = page.readings.slice(-NEWEST_COUNT);
  const [first] = (await collect(selection, 1)).readings;
  const until = newest[0].time;
  const every = Math.max(1, Math.ceil((until - first.time) / POINTS_MAX));
  // A range can touch one interval more than its length covers.
  const older = first.time < until
    ? (await collect({ ...selection, until, every }, POINTS_MAX + 1)).readings : [];
  return { ...page, every, readings: [...older, ...newest] };
}

/**
 * Adds the readings that follow a series.
 * @param {Series} series
 * @param {Selection} selection
 * @returns {Promise<Series | null>} null if the series must be loaded again
 */
export async function extend(series, selection) {
  const since = series.readings.at(-1)?.time;
  if (since === undefined || series.readings.length > 2 * POINTS_MAX) return null;
  const page = await loadNewest({ ...selection, since });
  if (page.more || page.issuer !== series.issuer) return null;
  const older = series.readings.filter(({ time }) => time < since);
  return { ...page, every: series.every, readings: [...older, ...page.readings] };
}
