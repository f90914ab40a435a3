// Plot of one field: the choice of field and series, the chart, its legend and its extremes.

import { Chart } from "../charts/chart.js";
import { choice, el, figure, refresh, replace } from "../shared/dom.js";
import { moment, span, whole } from "../shared/words.js";

/** @import { Plot } from "./readings.js" */

/** More fields than this get a menu instead of buttons. */
const BUTTONS_MAX = 8;

export class PlotView {
  #chart;
  #fields = el("div", { class: "message" });
  #choices = el("div", { class: "message" });
  #legend = el("ul", { class: "legend", "aria-label": "Lines" });
  #figures = ["Lowest in the chart", "Highest in the chart"].map(figure);
  /** Fields and series for which the controls were built. */
  #built = { fields: "", choices: "" };
  #select;
  extremes = el("dl", { class: "figures" }, this.#figures.map(({ element }) => element));

  /**
   * @param {(changes: {field?: string, series?: string}) => void} select
   * @param {(since: number, until: number) => void} zoom
   */
  constructor(select, zoom) {
    this.#select = select;
    this.#chart = new Chart({ height: 260, zoom });
    this.elements = [el("div", { class: "row pickers" }, this.#fields, this.#choices),
      this.#chart.element, this.#legend];
  }

  /**
   * @param {Plot | undefined} plot
   * @param {import("../charts/chart.js").Limits} [limits]
   * @param {import("../charts/chart.js").Period} [period]
   */
  show(plot, limits, period) {
    const { fields = [], field = "", choices = [], chosen = "" } = plot ?? {};
    const lines = plot?.lines.filter(({ points }) => points.length) ?? [];
    this.#showFields(fields, field);
    this.#showChoices(choices, chosen);
    this.#chart.showLines(lines, `${field} over time`, limits, period);
    refresh(this.#legend, lines.length > 1
      && lines.map(({ name }, at) => el("li", { class: `series-${at}` }, name)));
    const extremes = lines.flatMap(({ name, points }) => points.flatMap(({ value, text, band }) =>
      (band ? [{ name, value: band.min, text: band.minText },
        { name, value: band.max, text: band.maxText }] : { name, value, text })));
    extremes.sort((a, b) => a.value - b.value);
    [extremes.at(0), extremes.at(-1)]
      .forEach((extreme, at) => this.#figures[at].set(extreme?.text, extreme?.name));
    this.extremes.hidden = !lines.length;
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
}

/** @param {Plot} plot */
export function caption({ field, choices, chosen, lines, totals, every, isTruncated }) {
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
