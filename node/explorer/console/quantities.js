// Quantities: the newest values of a device, each with a short name.

import { el } from "../shared/dom.js";
import { BOOKKEEPING, fieldName, valueText } from "../shared/values.js";
import { age, untrusted } from "../shared/words.js";
import { topicOf } from "./wording.js";

/**
 * @typedef {object} Quantity
 * @property {string} stream
 * @property {string} label
 * @property {string} sensor the tags of the value, if its stream has several sensors
 * @property {import("../shared/values.js").Value} value
 * @property {number} ageMs
 */

const SENSOR_CHARS_MAX = 32;

/**
 * The measurements first, then the states, and last the counters and times of a sender.
 * @param {import("./api.js").Newest[]} readings
 * @returns {Quantity[]}
 */
export function quantitiesOf(readings) {
  const hasOneStream = readings.every(({ stream }) => stream === readings[0].stream);
  const quantities = readings.flatMap((reading) => {
    const { stream, age_ms: ageMs } = reading;
    const sensor = Object.values(reading.tags).join(" ").slice(0, SENSOR_CHARS_MAX);
    const topic = topicOf(stream);
    const values = reading.values.length ? reading.values : [{ name: "", text: "data" }];
    return values.map((value) => {
      const own = hasOneStream ? value.name : `${topic} · ${value.name}`;
      const label = !value.name || stream.endsWith(`/${value.name}`) ? topic : own;
      return { stream, label, sensor, value, ageMs };
    });
  });
  /** @param {Quantity} quantity */
  const rank = ({ value }) => (BOOKKEEPING.test(value.name) ? 2 : Number(!isNumber(value)));
  return quantities.sort((a, b) => rank(a) - rank(b));
}

/** @param {Quantity["value"]} value */
export const isNumber = (value) => value.value !== undefined;

/** @param {Quantity} quantity */
export const keyOf = ({ stream, value }) => JSON.stringify([stream, fieldName(value)]);

/** The page hides ages while it is not up to date. @param {number} ms */
export const ageText = (ms) => el("small", { class: "hint age" }, age(ms));

/** @param {Quantity} quantity */
export function quantityParts({ label, sensor, value, ageMs }) {
  const text = valueText(value);
  return [el("small", { class: "hint" }, untrusted(sensor ? `${label} · ${sensor}` : label)), " ",
    el("b", { class: text.length > 10 && "long" }, untrusted(text)), " ", ageText(ageMs)];
}
