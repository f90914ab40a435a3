// Readings of the stream page: a line per series of one field, the extremes, and the newest rows.

import { Chart } from "../charts/chart.js";
import { choice, el, empty, figure, panel, refresh, replace, table } from "../shared/dom.js";
import { sealedNotice } from "./sealed.js";
import { isSealed, valueList } from "../shared/values.js";
import { ago, moment, span, txLink, whole } from "../shared/words.js";

/** @import { Page, Plot } from "./readings.js" */

/** More fields than this get a menu instead of buttons. */
const BUTTONS_MAX = 8;
const COLUMNS = [["Time", "", "Time stated by the device, not proven"], ["Reading", "wide"],
  ["Transaction", ""]];

export class SeriesView {
  #chart = new Chart({ height: 260 });
  #fields = el("div", { class: "message" });
  #choices = el("div", { class: "message" });
  #legend = el("ul", { class: "legend", "aria-label": "Lines" });
  #sealed = el("div", { class: "message" });
  #caption = el("div", { class: "note" });
  #rows = el("div");
  #list = panel("Newest readings", "of the range", this.#rows);
  #figures = ["Lowest in the chart", "Highest in the chart"].map(figure);
  #extremes = el("dl", { class: "figures" }, this.#figures.map(({ element }) => element));
  /** Fields, series and seller for which the controls were built. */
  #built = { fields: "", choices: "", seller: "" };
  #select;
  plot = el("div", { class: "inside" }, el("div", { class: "row pickers" }, this.#fields,
    this.#choices), this.#sealed, this.#chart.element, this.#legend, this.#caption);
  details = [this.#extremes, this.#list];

  /** @param {(changes: {field?: string, series?: string}) => void} select */
  constructor(select) {
    this.#select = select;
  }

  /**
   * Shows a message instead of readings.
   * @param {string} heading
   * @param {string} text
   */
  showMessage(heading, text) {
    this.#showPlot(undefined);
    this.#showOffer(undefined);
    this.#list.hidden = true;
    refresh(this.#caption, empty(heading, text));
  }

  /**
   * @param {Page} page the newest readings
   * @param {Plot | Error | undefined} plot
   */
  show(page, plot) {
    const { readings } = page;
    if (!readings.length) return this.showMessage(...emptyCause(page));
    const hasFailed = plot instanceof Error;
    this.#showPlot(hasFailed ? undefined : plot);
    this.#showOffer(readings.find(isSealed));
    refresh(this.#caption, hasFailed ? `No chart: ${plot.message}` : plot && caption(plot));
    this.#list.hidden = false;
    refresh(this.#rows, table("Newest readings", COLUMNS, readings
      .map((reading) => [moment(reading.time), valueList(reading, 6), txLink(reading.id)])));
  }

  /** @param {Plot | undefined} plot */
  #showPlot(plot) {
    const { fields = [], field = "", choices = [], chosen = "" } = plot ?? {};
    const lines = plot?.lines.filter(({ points }) => points.length) ?? [];
    this.#showFields(fields, field);
    this.#showChoices(choices, chosen);
    this.#chart.showLines(lines, `${field} over time`);
    refresh(this.#legend, lines.length > 1
      && lines.map(({ name }, at) => el("li", { class: `series-${at}` }, name)));
    const extremes = lines.flatMap(({ name, points }) => points.flatMap(({ value, text, band }) =>
      (band ? [{ name, value: band.min, text: band.minText },
        { name, value: band.max, text: band.maxText }] : { name, value, text })));
    extremes.sort((a, b) => a.value - b.value);
    [extremes.at(0), extremes.at(-1)]
      .forEach((extreme, at) => this.#figures[at].set(extreme?.text, extreme?.name));
    this.#extremes.hidden = !lines.length;
  }

  /**
   * @param {string[]} names
   * @param {string} field
   */
  #showFields(names, field) {
    const key = JSON.stringify(names);
    if (key === this.#built.fields) return;
    this.#built.fields = key;
    const select = (/** @type {string} */ field) => this.#select({ field });
    if (names.length <= BUTTONS_MAX) {
      replace(this.#fields, names.length > 1 && choice("Field", names, field, select));
      return;
    }
    const menu = el("select", { "aria-label": "Field" },
      names.map((name) => el("option", { value: name, selected: name === field }, name)));
    menu.addEventListener("change", () => select(menu.value));
    replace(this.#fields, menu);
  }

  /**
   * @param {Plot["choices"]} choices
   * @param {string} chosen
   */
  #showChoices(choices, chosen) {
    const built = JSON.stringify(choices);
    if (built === this.#built.choices) return;
    this.#built.choices = built;
    const menu = el("select", { "aria-label": "Series" },
      [{ key: "", name: `All ${whole(choices.length)} series` }, ...choices]
        .map(({ key, name }) => el("option", { value: key, selected: key === chosen }, name)));
    menu.addEventListener("change", () => this.#select({ series: menu.value }));
    replace(this.#choices, choices.length > 1 && menu);
  }

  /** @param {import("./readings.js").Reading | undefined} sealed */
  #showOffer(sealed) {
    const seller = sealed?.issuer ?? "";
    if (seller === this.#built.seller) return;
    this.#built.seller = seller;
    replace(this.#sealed, sealed && sealedNotice(sealed.stream, seller));
  }
}

/** @param {Plot} plot */
function caption({ field, choices, chosen, lines, totals, every, isTruncated }) {
  const missing = isTruncated
    ? " The stream exceeds a limit of series or fields; the download has those that are missing."
    : "";
  if (!lines.length) return `No chart: these readings show no numbers.${missing}`;
  const count = totals.reduce((sum, total) => sum + total.count, 0);
  const first = Math.min(...totals.map(({ first_time }) => first_time));
  const last = Math.max(...totals.map(({ last_time }) => last_time));
  const withDay = new Date(first).toDateString() !== new Date(last).toDateString();
  const [from, to] = [first, last].map((time) => moment(time, { withDay }));
  return [
    count > 1 ? `${field}: ${whole(count)} readings from ${from} to ${to}.`
      : `${field}: 1 reading.`,
    every > 1 && `A line is the mean per ${span(every).replace(/ 0 \w+$/, "")}, and its band`
      + " reaches from the lowest to the highest reading.",
    !chosen && lines.length < choices.length && `The chart has the ${lines.length} of`
      + ` ${whole(choices.length)} series with the most extreme values; the menu has each one.`,
  ].filter(Boolean).join(" ") + missing;
}

/**
 * @param {Page} page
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
