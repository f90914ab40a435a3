// Quantities: the newest value of each series of a device, as the site describes it.

import { el } from "../shared/dom.js";
import { fieldName } from "../shared/values.js";
import { age, untrusted } from "../shared/words.js";
import { seriesKey } from "../streams/readings.js";
import { menu } from "./forms.js";
import { topicOf } from "./wording.js";

/** @import { Value } from "../shared/values.js" */
/** @import { Newest } from "./api.js" */
/**
 * @typedef {object} Quantity
 * @property {Newest} reading
 * @property {string} stream
 * @property {Record<string, string>} tags
 * @property {Value} value as it was sent
 * @property {string | null} sensor its name within the device; null for the device itself
 * @property {string} name
 * @property {string} label the name, with the topic if its sensor has several such values
 * @property {string} title names the value among all those of the site
 * @property {string} text the number with its unit, or the word for the state
 * @property {string | null} unit
 * @property {boolean} isState
 * @property {string[][]} states each described state as it is sent, with its word
 * @property {boolean} isOnHome
 * @property {number} order
 * @property {number} time
 * @property {import("../charts/chart.js").Limits} limits those of its alarms
 */

/** The order of the values about the sender itself, such as its battery. */
export const DIAGNOSTIC_ORDER = 102;

/** Stands for a reading without values. @type {import("./api.js").Shown} */
const BINARY = { title: "data", name: "data", unit: null, kind: "number", words: {}, text: "binary",
  home: true, order: DIAGNOSTIC_ORDER };

/** Sorts "room 2" before "room 10". */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

/**
 * The quantities by sensor, the most telling ones of each first.
 * @param {Newest[]} readings
 * @returns {Quantity[]}
 */
export function quantitiesOf(readings) {
  const quantities = readings.flatMap(quantitiesOfReading);
  const groups = Map.groupBy(quantities, (it) => JSON.stringify([it.sensor, it.name]));
  for (const group of groups.values()) {
    if (group.length > 1) group.forEach((it) => (it.label = distinctLabel(it, group)));
  }
  return quantities.sort((a, b) => byName(a.sensor ?? "", b.sensor ?? "")
    || Number(b.isOnHome) - Number(a.isOnHome) || a.order - b.order);
}

/** @type {(reading: Newest) => Quantity[]} */
function quantitiesOfReading(reading) {
  const { stream, tags, sensor, time, values, shown, limits } = reading;
  const units = new Set(values.flatMap(({ unit }) => unit ?? []));
  return (values.length ? values : [{ name: "" }]).flatMap((value, at) => {
    if (units.has(value.text ?? "")) return [];
    const { title, name, unit, kind, words, text, home, order } = shown[at] ?? BINARY;
    return { reading, stream, tags, value, sensor, name, label: name, title, text: text || "–",
      unit, isState: kind === "state", states: Object.entries(words), isOnHome: home, order, time,
      limits: limits?.[at] ?? {} };
  });
}

/** @type {(quantity: Quantity, namesakes: Quantity[]) => string} */
function distinctLabel({ name, stream, tags, value }, namesakes) {
  if (namesakes.some((it) => it.stream !== stream)) return `${name} · ${topicOf(stream)}`;
  const isByField = namesakes.some((it) => it.value.name !== value.name);
  return `${name} · ${isByField ? value.name : Object.values(tags).join(" ")}`;
}

/** A relay reports its state in several topics, which can disagree. @param {Quantity[]} all */
export function newestOfEach(all) {
  /** @param {Quantity} quantity */
  const keyOf = ({ reading, value, tags, name }) =>
    JSON.stringify([reading.default_sensor, value.name, tags, name]);
  return [...Map.groupBy(all, keyOf).values()]
    .map((same) => same.toSorted((a, b) => b.time - a.time)[0]);
}

/** The parameters of a URL that select a quantity. @param {Quantity} quantity */
export const selectorOf = ({ stream, value, tags }) =>
  ({ stream, field: fieldName(value), series: seriesKey(tags) });

/** Names a value among those of all sensors of its device. @param {Quantity} quantity */
export const labelInDevice = ({ sensor, label }) =>
  (sensor === null ? label : `${sensor}: ${label}`);

/**
 * The menu of a form that acts on one value. The first quantity is selected.
 * @param {Quantity[]} quantities
 * @param {(quantity: Quantity | undefined) => unknown} [fieldsOf] the further fields of an option
 * @param {string} [anyLabel] the text of a last option without a quantity
 */
export function valueMenu(quantities, fieldsOf, anyLabel) {
  const options = quantities.map((quantity, at) => [String(at), labelInDevice(quantity)]);
  if (anyLabel) options.push(["any", anyLabel]);
  return menu("Value", "quantity", options, (at) => fieldsOf?.(quantities[Number(at)]));
}

/** @type {(quantities: Quantity[], form: Record<string, string>) => Quantity | undefined} */
export const chosenQuantity = (quantities, form) => quantities[Number(form.quantity)];

/** @type {(label: string, quantity?: Quantity) => string} */
export const withUnit = (label, quantity) =>
  (quantity?.unit ? `${label} (${quantity.unit})` : label);

/** Drops the digits that a 32-bit float has gained: 21.299999237 was 21.3. @param {number} value */
export const withoutNoise = (value) =>
  (!Number.isInteger(value) && Math.fround(Number(value.toPrecision(7))) === value
    ? Number(value.toPrecision(7)) : value);

/** The value in large type, with a smaller unit. @param {Quantity} quantity */
export function figureOf({ value, text, unit, isState, limits: { min, max } }) {
  const number = value.value ?? NaN;
  const isOutside = number < (min ?? -Infinity) || number > (max ?? Infinity);
  const suffix = !isState && unit && text.endsWith(` ${unit}`) ? ` ${unit}` : "";
  const figure = text.slice(0, text.length - suffix.length);
  const styles = [figure.length > 8 && "long", isOutside && "wrong"].filter(Boolean).join(" ");
  return el("b", { class: styles }, untrusted(figure),
    suffix !== "" && el("span", { class: "unit" }, untrusted(suffix)));
}

/** @param {Newest} reading */
export const ageOf = ({ overdue, age_ms: ageMs }) =>
  el("small", { class: `hint age ${overdue ? "overdue" : ""}` },
    overdue ? `Overdue: ${age(ageMs)}` : age(ageMs));

/** @param {Quantity} quantity */
export const quantityParts = (quantity, label = quantity.label) =>
  [el("small", { class: "hint" }, untrusted(label)), " ", figureOf(quantity), " ",
    ageOf(quantity.reading)];
