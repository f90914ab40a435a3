// Sensors on the first page: charts of the newest streams, and the list of silent ones.

import { el, empty, panel, refresh, table } from "../shared/dom.js";
import { often } from "../shared/node.js";
import { isSilent, lastHeard, loadSensors, newestFirst, sensorKey, STREAMS_MAX }
  from "../streams/sensors.js";
import { Tiles } from "../streams/tiles.js";
import { isSealed, valueList } from "../shared/values.js";
import { pill, streamLink } from "../shared/words.js";

/** @import { Sensor } from "../streams/sensors.js" */
/** @typedef {{vertices: Map<number, {issuer: string, stream?: string}>}} Graph oldest first */

const POLL_MS = 3000;
const SHOWN_MAX = 6;
/** Sealed streams come last, because they show no values. @param {Sensor} sensor */
const sealing = (sensor) => Number(isSealed(sensor.last));

/** A stream replaces a shown one only if it is newer by this time, so that tiles keep still. */
const LEAD_MS = 60_000;
const COLUMNS = [["Stream", "wide"], ["Last reading", "wide"], ["State", ""]];

export class Overview {
  #tiles = new Tiles();
  /** @type {Set<string>} */
  #shown = new Set();
  #charts = el("div", {}, empty("Loading …"));
  #count = el("span");
  #silent = el("div");
  #scope = el("span");
  newest = panel("Newest streams", el("span", { class: "row" }, this.#count,
    el("a", { href: "#/streams" }, "All streams")), this.#charts);
  silent = panel("Silent sensors", this.#scope, this.#silent);

  /**
   * Updates the panels until the result is called.
   * @param {Graph} graph
   */
  follow(graph) {
    return often(POLL_MS, () => this.#update(graph).catch((error) =>
      refresh(this.#charts, empty("Cannot load the streams", error.message))));
  }

  /** @param {Graph} graph */
  async #update(graph) {
    const { sensors, more } = await loadSensors({});
    const all = [...sensors, ...more ? await sensorsIn(graph) : []];
    const rank = (/** @type {Sensor} */ sensor) =>
      Math.min(Date.now(), sensor.last.time) + (this.#shown.has(sensorKey(sensor)) ? LEAD_MS : 0);
    const newest = [...new Map(all.map((sensor) => [sensorKey(sensor), sensor])).values()]
      .sort((a, b) => sealing(a) - sealing(b) || rank(b) - rank(a)).slice(0, SHOWN_MAX);
    this.#shown = new Set(newest.map(sensorKey));
    refresh(this.#charts, newest.length ? await this.#tiles.draw(newest)
      : empty("No streams yet", "Connect a sensor with ", el("code", {}, "weft device new NAME")));
    this.#showSilent(sensors.filter(isSilent).sort(newestFirst), more);
  }

  /**
   * @param {Sensor[]} silent
   * @param {boolean} isPartial
   */
  #showSilent(silent, isPartial) {
    const rows = silent.slice(0, SHOWN_MAX).map((sensor) =>
      [streamLink(sensor.name, sensor.issuer), valueList(sensor.last, 1), lastHeard(sensor)]);
    refresh(this.#count, rows.length > 0 && pill("warn", `${silent.length} silent`));
    refresh(this.#scope, rows.length < silent.length && `${rows.length} of ${silent.length} `,
      isPartial && `among the first ${STREAMS_MAX} streams`);
    refresh(this.#silent, rows.length ? table("Silent sensors", COLUMNS, rows)
      : empty("No silent sensors", "A stream appears here when its readings are overdue."));
  }
}

/**
 * The newest streams of the graph, for a network whose list of streams has several pages.
 * @param {Graph} graph
 */
async function sensorsIn({ vertices }) {
  const issuers = new Map([...vertices.values()].reverse()
    .flatMap(({ stream, issuer }) => (stream ? [[stream, issuer]] : [])));
  const pages = await Promise.all([...issuers].slice(0, SHOWN_MAX)
    .map(([pattern, issuer]) => loadSensors({ pattern, issuer })));
  return pages.flatMap(({ sensors }) => sensors);
}
