// Sensors: the streams that carry values, and the rule for their silence.

import { json } from "../shared/node.js";
import { splitSource } from "../agreements/template.js";
import { isSealed } from "../shared/values.js";
import { age, moment, pill, relativeTime } from "../shared/words.js";

/** @import { Stream } from "./streams.js" */
/** @typedef {Stream & {last: import("./readings.js").Reading}} Sensor */

/** Streams per request: the first by name. */
export const STREAMS_MAX = 200;
/** A stream is silent after this many of its usual intervals, and at least after this time. */
const [INTERVALS_MAX, SILENCE_MS_MIN] = [3, 60_000];
/** The usual interval of a stream without a rate. */
const INTERVAL_MS_DEFAULT = 8 * 3_600_000;
/** Content types from this number on are records of Weft, such as receipt roots. */
const RECORD_TYPES_MIN = 65000;
/** A gateway registers its account with a reading of this stream. */
const GATEWAY_STREAM = "weft-gateway";

/**
 * The streams that have values, without the internal ones.
 * @param {{issuer?: string, pattern?: string}} query
 * @returns {Promise<{sensors: Sensor[], more: boolean}>}
 */
export async function loadSensors(query) {
  /** @type {{streams: Sensor[], more: boolean}} */
  const { streams, more } =
    await json(`/v1/streams?${new URLSearchParams({ ...query, limit: String(STREAMS_MAX) })}`);
  return { sensors: withoutInternal(streams).filter(hasValues), more };
}

/**
 * Leaves out registrations, records of Weft, and copies of a field for an agreement.
 * @template {Stream} T
 * @param {T[]} streams
 */
export function withoutInternal(streams) {
  const names = new Set(streams.map(({ name }) => name));
  /** A copy has a digest in place of a long name. @param {string} name */
  const isCopy = (name) => {
    const { stream } = splitSource(name);
    return /^series-[0-9a-f]{57}$/.test(name)
      || stream !== name && (names.has(stream) || stream.includes("/~"));
  };
  /** @param {Stream} stream */
  const isRecord = ({ last }) => last && last.content_type >= RECORD_TYPES_MIN && !isSealed(last);
  return streams.filter((it) => it.name !== GATEWAY_STREAM && !isRecord(it) && !isCopy(it.name));
}

/** @param {Stream} stream */
const hasValues = ({ last }) => last !== null && (last.text ?? last.data) !== "";

/** @type {(a: Sensor, b: Sensor) => number} */
export const newestFirst = (a, b) => b.last.time - a.last.time;

/** @param {Sensor} sensor */
export const sensorKey = ({ name, issuer }) => `${name} ${issuer}`;

/** @param {Sensor} sensor */
export function isSilent({ last, per_minute }) {
  const intervalMs = per_minute ? 60_000 / per_minute : INTERVAL_MS_DEFAULT;
  return Date.now() - last.time > Math.max(SILENCE_MS_MIN, INTERVALS_MAX * intervalMs);
}

/**
 * The age of the newest reading, as a warning if the stream is silent.
 * @param {Sensor} sensor
 */
export function lastHeard(sensor) {
  const { time } = sensor.last;
  if (!isSilent(sensor)) return relativeTime(time);
  return pill("warn", `silent for ${age(Date.now() - time).replace(" ago", "")}`, moment(time));
}
