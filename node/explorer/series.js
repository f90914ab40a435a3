// Readings of the stream page: a chart of one field, its extremes, and a table of the newest.

import { Chart } from "./chart.js";
import { choice, el, empty, figure, panel, refresh, replace, table } from "./dom.js";
import { NEWEST_COUNT } from "./readings.js";
import { sealedNotice } from "./sealed.js";
import { fieldName, isSealed, valueList, valueText } from "./values.js";
import { ago, moment, span, txLink, whole } from "./words.js";

/** @typedef {import("./readings.js").Series} Series */
/** @typedef {import("./chart.js").Point} Point */

/** More fields than this get a menu instead of buttons. */
const BUTTONS_MAX = 8;
/** Fields that can be selected; further fields are in the download only. */
const FIELDS_MAX = 256;
const COLUMNS = [["Time", "", "Time stated by the device, not proven"], ["Reading", "wide"],
  ["Transaction", ""]];

export class SeriesView {
  #chart = new Chart({ height: 260 });
  #fields = el("div", { class: "message" });
  #sealed = el("div", { class: "message" });
  #caption = el("div", { class: "note" });
  #rows = el("div");
  #list = panel("Newest readings", "of the range", this.#rows);
  #figures = ["Lowest in the chart", "Highest in the chart"].map(figure);
  #extremes = el("dl", { class: "figures" }, this.#figures.map(({ element }) => element));
  /** Fields and seller for which the controls were built. */
  #built = { fields: "", seller: "" };
  #selectField;
  plot = el("div", { class: "inside" }, this.#fields, this.#sealed, this.#chart.element,
    this.#caption);
  details = [this.#extremes, this.#list];

  /** @param {(field: string) => void} selectField */
  constructor(selectField) {
    this.#selectField = selectField;
  }

  /**
   * Shows a message instead of readings.
   * @param {string} heading
   * @param {string} text
   */
  showMessage(heading, text) {
    this.#chart.show([], "");
    this.#showFields([], "");
    this.#showOffer(undefined);
    this.#extremes.hidden = this.#list.hidden = true;
    refresh(this.#caption, empty(heading, text));
  }

  /**
   * @param {Series} series
   * @param {string | null} wanted field; the default is the first number that the device sent
   */
  show(series, wanted) {
    const { readings } = series;
    if (!readings.length) return this.showMessage(...emptyCause(series));
    const fields = pointsByField(readings);
    const names = [...fields.keys()];
    const field = wanted !== null && fields.has(wanted) ? wanted : names[0];
    const points = fields.get(field) ?? [];
    this.#showFields(names, field);
    this.#showOffer(readings.findLast(isSealed));
    this.#chart.show(points, `${field} over time`);
    refresh(this.#caption, points.length ? caption(field, points, series.every)
      : "No chart: these readings show no numbers.");
    const sorted = points.toSorted((a, b) => a.value - b.value);
    this.#figures[0].set(sorted.at(0)?.text);
    this.#figures[1].set(sorted.at(-1)?.text);
    this.#extremes.hidden = !points.length;
    this.#list.hidden = false;
    refresh(this.#rows, table("Newest readings", COLUMNS, readings.slice(-NEWEST_COUNT).reverse()
      .map((reading) => [moment(reading.time), valueList(reading, 6), txLink(reading.id)])));
  }

  /**
   * @param {string[]} names
   * @param {string} field
   */
  #showFields(names, field) {
    const key = JSON.stringify(names);
    if (key === this.#built.fields) return;
    this.#built.fields = key;
    if (names.length <= BUTTONS_MAX) {
      replace(this.#fields, names.length > 1 && choice("Field", names, field, this.#selectField));
      return;
    }
    const menu = el("select", { "aria-label": "Field" },
      names.map((name) => el("option", { value: name, selected: name === field }, name)));
    menu.addEventListener("change", () => this.#selectField(menu.value));
    replace(this.#fields, menu);
  }

  /** @param {import("./readings.js").Reading | undefined} sealed */
  #showOffer(sealed) {
    const seller = sealed?.issuer ?? "";
    if (seller === this.#built.seller) return;
    this.#built.seller = seller;
    replace(this.#sealed, sealed && sealedNotice(sealed.stream, seller));
  }
}

/** @param {import("./readings.js").Reading[]} readings */
export function pointsByField(readings) {
  /** @type {Map<string, Point[]>} */
  const fields = new Map();
  for (const { time, values } of readings) {
    for (const field of values) {
      if (typeof field.value !== "number") continue;
      const name = fieldName(field);
      if (!fields.has(name) && fields.size < FIELDS_MAX) fields.set(name, []);
      fields.get(name)?.push({ time, value: field.value, text: valueText(field) });
    }
  }
  return fields;
}

/**
 * @param {string} field
 * @param {Point[]} points
 * @param {number | undefined} every
 */
function caption(field, points, every) {
  const [first, last] = [moment(points[0].time), moment(points[points.length - 1].time)];
  if (points.length === 1) return `${field}: 1 reading.`;
  if (!every) return `${field}: ${whole(points.length)} readings from ${first} to ${last}.`;
  return `${field}: a sample of one reading per ${span(every)} from ${first} to ${last}. Short`
    + " peaks can be missing; a shorter range and the download contain every reading.";
}

/**
 * @param {Series} series
 * @returns {[string, string]}
 */
function emptyCause({ issuer, issuers, issuer_count, resolution, pruned_before }) {
  if (resolution.by === "ambiguous") return ["This name is ambiguous", "Select an issuer above."];
  if (issuer_count === 0) {
    return [pruned_before === null ? "No readings yet" : "No readings at this node",
      "Check the name under Streams. New readings appear here automatically."];
  }
  const known = issuers.find((entry) => entry.issuer === issuer);
  return ["No readings in this range", known
    ? `The readings of this issuer are from ${moment(known.first_time)} to ${ago(known.last_time)}.`
    : "Select another range or issuer."];
}
