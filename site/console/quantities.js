// Quantities: the newest value of each series of a device, with a short name.

import { el } from "../shared/dom.js";
import { BOOKKEEPING, fieldName, valueText } from "../shared/values.js";
import { age, untrusted } from "../shared/words.js";
import { seriesKey } from "../streams/readings.js";
import { topicOf } from "./wording.js";

/** @import { Value } from "../shared/values.js" */
/**
 * @typedef {object} Quantity
 * @property {string} stream
 * @property {Record<string, string>} tags
 * @property {string} label
 * @property {Value} value
 * @property {number} time
 * @property {number} ageMs
 * @property {import("../charts/chart.js").Limits} limits those of its alarms
 */

/** Names of the values that people look for first, and of those about the sender itself. */
const PROMINENT = /(^|[._])(temp(erature)?|humidity|a?power|state|contact|co2|level)\b/i;
const DIAGNOSTIC = /battery|linkquality|rssi|snr|wifi|heap|uptime|sleep|loadavg|mqtt|version/i;
/** Symbols for the units of SenML. */
const SYMBOLS = new Map([["Cel", "°C"], ["%RH", "%"]]);
const TAGS_CHARS_MAX = 32;

/**
 * The quantities, the most telling ones first.
 * @param {import("./api.js").Newest[]} readings
 * @returns {Quantity[]}
 */
export function quantitiesOf(readings) {
  const streams = [...new Set(readings.map(({ stream }) => stream))];
  const quantities = readings.flatMap(({ stream, tags, values, limits, time, age_ms: ageMs }) => {
    const topic = shortTopic(stream, streams);
    const others = readings.filter((other) => other.stream === stream);
    const sensor = Object.keys(tags)
      .filter((name) => others.length === 1 || others.some((it) => it.tags[name] !== tags[name]))
      .map((name) => tags[name]).join(" ").slice(0, TAGS_CHARS_MAX);
    const units = new Set(values.flatMap(({ unit }) => unit ?? []));
    return (values.length ? values : [{ name: "", text: "data" }]).flatMap((value, at) => {
      if (units.has(value.text ?? "")) return [];
      const field = value.name.replace(` (${value.unit})`, "");
      const own = stream.endsWith(`/${field}`) ? "" : field;
      const label = [(streams.length > 1 || !own) && topic, own, sensor]
        .filter(Boolean).join(" · ");
      return { stream, tags, label, value, time, ageMs, limits: limits?.[at] ?? {} };
    });
  });
  return quantities.sort((a, b) => rank(a.value) - rank(b.value));
}

/** @type {(stream: string, streams: string[]) => string} */
function shortTopic(stream, streams) {
  const end = stream.slice(stream.lastIndexOf("/"));
  const isClear = /[a-z]/i.test(end) && streams.filter((it) => it.endsWith(end)).length === 1;
  return isClear ? end.slice(1) : topicOf(stream);
}

/** @param {Value} value */
function rank(value) {
  if (BOOKKEEPING.test(value.name) || DIAGNOSTIC.test(value.name)) return 4;
  return (PROMINENT.test(value.name) ? 0 : 2) + Number(!isNumber(value));
}

/** @param {Value} value */
export const isNumber = (value) => value.value !== undefined;

/** The parameters of a URL that select a quantity. @param {Quantity} quantity */
export const selectorOf = ({ stream, value, tags }) =>
  ({ stream, field: fieldName(value), series: seriesKey(tags) });

/** Drops the digits that a 32-bit float has gained: 21.299999237 was 21.3. @param {number} value */
export const withoutNoise = (value) =>
  (!Number.isInteger(value) && Math.fround(Number(value.toPrecision(7))) === value
    ? Number(value.toPrecision(7)) : value);

/** @param {string} unit */
export const symbolOf = (unit) => SYMBOLS.get(unit) ?? unit;

/** @param {Value} value */
export function shownValue(value) {
  const unit = value.unit && symbolOf(value.unit);
  return valueText({ ...value, unit, value: value.value && withoutNoise(value.value) });
}

/** @param {Quantity} quantity */
export function quantityParts({ label, value, ageMs, limits: { min, max } }) {
  const text = shownValue(value);
  const number = value.value ?? NaN;
  const isOutside = number < (min ?? -Infinity) || number > (max ?? Infinity);
  const styles = [text.length > 8 && "long", isOutside && "wrong"].filter(Boolean).join(" ");
  return [el("small", { class: "hint" }, untrusted(label)), " ",
    el("b", { class: styles }, untrusted(text)), " ",
    el("small", { class: "hint age" }, age(ageMs))];
}
