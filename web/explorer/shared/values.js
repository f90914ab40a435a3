// Decoded readings as text: fields with units. The node decodes all formats.

import { el } from "./dom.js";
import { bytes } from "./words.js";

/** @typedef {{name: string, value?: number, text?: string, unit?: string}} Value */
/**
 * @typedef {object} Decoded
 * @property {number} time
 * @property {number} content_type
 * @property {string} [text]
 * @property {string} [data]
 * @property {Value[]} values
 */

/** Content type of a sealed batch (docs/spec/market.md). */
const SEALED_BATCH = 65000;
const TEXT_CHARS_MAX = 90;
/** Names of numbers that devices send beside their measurements. */
export const BOOKKEEPING = /(^|[._])(id|ts|time|timestamp|uptime|seq|f_?cnt|f_?port)$/i;

/** @param {{content_type: number}} reading */
export const isSealed = (reading) => reading.content_type === SEALED_BATCH;

/**
 * Name of a field with its unit, so that no chart mixes units.
 * @param {Value} value
 */
export const fieldName = ({ name, unit }) =>
  (unit && !name.includes(unit) ? `${name} (${unit})` : name);

const DECIMAL = new Intl.NumberFormat("en-US", {
  useGrouping: false, maximumSignificantDigits: 17,
});

/**
 * The text of a value, or its digits as sent; empty for null.
 * @param {Value} value
 */
const asSent = ({ value, text }) =>
  text ?? (value === undefined ? "" : DECIMAL.format(value));

/** @param {string} text */
const abridge = (text) =>
  (text.length > TEXT_CHARS_MAX ? `${text.slice(0, TEXT_CHARS_MAX)}…` : text);

/**
 * A value with all its digits and its unit.
 * @param {Value} value
 */
export const valueText = (value) =>
  `${abridge(asSent(value)) || "–"}${value.unit ? ` ${value.unit}` : ""}`;

/**
 * The first `count` values of a reading, in the order in which they were sent.
 * @param {Decoded} reading
 * @param {number} count
 */
export function valueList(reading, count) {
  const [{ text, data = "" }, values] = [reading, leaves(reading)];
  if (isSealed(reading)) return el("span", {}, "sealed readings");
  if (!values.length) {
    return el("span", {}, abridge(text ?? `${bytes(data.length / 2)} of binary data`));
  }
  return el("span", { class: "values" },
    values.slice(0, count).map((value) => el("span", {},
      el("small", {}, abridge(value.name)), " ", el("b", {}, valueText(value)), " ")),
    values.length > count && el("small", {}, `and ${values.length - count} more`));
}

/**
 * The values without texts that other values repeat: arrays, the whole content, and units.
 * @param {Decoded} reading
 */
function leaves({ values, text: content }) {
  if (values.length < 2) return values;
  const units = new Set(values.map(({ unit }) => unit));
  return values.filter(({ name, text }) => text === undefined
    || !(units.has(text) || text.trim() === content?.trim()
      || (text.startsWith("[") && values.some((other) => other.name.startsWith(`${name}.`)))));
}
