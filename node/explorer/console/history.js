// History of a device: its newest values as buttons, and the chart of the chosen one.

import { el, empty, refresh, replace } from "../shared/dom.js";
import { fieldName } from "../shared/values.js";
import { PlotView } from "../streams/plot.js";
import { parseRange, rangePicker } from "../streams/range.js";
import { loadPlot } from "../streams/readings.js";
import { statusOf } from "./api.js";
import { button } from "./forms.js";
import { isNumber, keyOf, quantityParts } from "./quantities.js";
import { counted, explain, when } from "./wording.js";

/** @import { Quantity } from "./quantities.js" */
/** @import { Plot, Selection, loadSeries } from "../streams/readings.js" */
/** @typedef {{selection: Selection, isNewest: boolean, plot?: Plot}} Shown */
/**
 * @typedef {object} Source
 * @property {typeof loadSeries} load
 * @property {(stream: string) => number} newestTime
 * @property {(stream: string, field: string) => {min?: number, max?: number}} [limits]
 * @property {() => void} [handleSelection] called after a change of the query
 */

const POLL_MS = 30_000;
/** The range "Newest" ends with the newest reading, so that a silent sensor has a chart. */
const NEWEST_MS = 86_400_000;
const VALUES_SHOWN = 12;

export class History {
  /** @type {Quantity[]} */
  #quantities = [];
  /** @type {Map<string, HTMLElement>} */
  #buttons = new Map();
  #showsAll = false;
  /** The state for which the chart was requested. */
  #version = "";
  #more = button("Show all values", () => {
    this.#showsAll = true;
    this.#showButtons();
  });
  #values = el("div", { class: "picks", role: "group", "aria-label": "Newest values" });
  #caption = el("div", { class: "note" });
  #query;
  #source;
  #view;
  #reload;
  /** The content of the chart. @type {Shown | undefined} */
  shown;

  /**
   * @param {import("./page.js").LivePage} page
   * @param {URLSearchParams} query has the stream, the field, the series and the range
   * @param {Source} source
   * @param {HTMLElement[]} actions
   */
  constructor(page, query, source, actions = []) {
    this.#query = query;
    this.#source = source;
    const range = rangePicker(query, (changes) => this.#select(changes));
    this.#view = new PlotView((changes) => this.#select(changes), range.zoom);
    this.element = el("div", { class: "view", hidden: true }, this.#values,
      el("section", { class: "panel history", "aria-label": "Chart" }, range.element,
        el("div", { class: "inside" }, this.#view.elements, el("div", { class: "row below" },
          this.#caption, el("div", { class: "row" }, actions)))));
    this.#reload = page.poll(POLL_MS, () => this.#load());
  }

  /** The quantities, with the chosen one first. */
  get quantities() {
    const stream = this.#query.get("stream");
    const ofStream = this.#quantities.filter((it) => it.stream === stream);
    const chosen = ofStream.filter(({ value }) => fieldName(value) === this.#query.get("field"));
    return [...new Set([...chosen, ...ofStream, ...this.#quantities])];
  }

  /** @param {Quantity[]} quantities */
  show(quantities) {
    this.#quantities = quantities;
    this.element.hidden = quantities.length === 0;
    if (quantities.length === 0) return;
    const [{ stream, value }] = this.quantities;
    // The chart stays while readings with other fields arrive.
    if (this.#query.get("stream") !== stream || !this.#query.has("field")) {
      this.#query.set("stream", stream);
      this.#query.set("field", fieldName(value));
    }
    this.#showButtons();
    const { newestTime, limits } = this.#source;
    const version = JSON.stringify([stream, newestTime(stream), limits?.(stream, value.name)]);
    if (version !== this.#version) this.#reload();
    this.#version = version;
  }

  #showButtons() {
    const shown = this.#quantities.slice(0, this.#showsAll ? undefined : VALUES_SHOWN);
    const byKey = new Map(shown.map((quantity) => [keyOf(quantity), quantity]));
    if (String([...byKey.keys()]) !== String([...this.#buttons.keys()])) {
      this.#buttons = new Map([...byKey].map(([key, { stream, value }]) => {
        const onclick = () => this.#select({ stream, field: fieldName(value), series: undefined });
        return [key, el("button", { class: "panel quantity", type: "button", onclick })];
      }));
      replace(this.#values, [...this.#buttons.values()], this.#more);
    }
    this.#more.hidden = shown.length === this.#quantities.length;
    const chosen = JSON.stringify([this.#query.get("stream"), this.#query.get("field")]);
    for (const [key, quantity] of byKey) {
      this.#buttons.get(key)?.setAttribute("aria-pressed", String(key === chosen));
      refresh(this.#buttons.get(key), quantityParts(quantity));
    }
  }

  /** @param {Record<string, string | undefined>} changes */
  #select(changes) {
    for (const [name, value] of Object.entries(changes)) {
      if (value) this.#query.set(name, value);
      else this.#query.delete(name);
    }
    this.#source.handleSelection?.();
    this.#showButtons();
    this.#reload();
  }

  async #load() {
    const [chosen] = this.quantities;
    if (!chosen) return;
    const { stream } = chosen;
    const field = this.#query.get("field") ?? "";
    try {
      const { preset, since, until } = parseRange(this.#query);
      const start = Math.max(0, this.#source.newestTime(stream) - NEWEST_MS);
      const isNewest = preset === "newest";
      const selection = { stream, since: isNewest ? start : since, until };
      const wanted = { field, series: this.#query.get("series") ?? "" };
      const plot = await loadPlot(selection, wanted, [], this.#source.load);
      this.shown = { selection, isNewest, plot: plot.field === field ? plot : undefined };
    } catch (error) {
      // The page itself reports a lost site and an ended login, and keeps the chart.
      if (![undefined, 400].includes(statusOf(error))) throw error;
      this.shown = undefined;
      this.#view.show(undefined);
      return refresh(this.#caption, empty("No chart", explain(error)));
    }
    this.#showPlot(chosen, this.shown.plot);
  }

  /** @type {(chosen: Quantity, plot?: Plot) => void} */
  #showPlot({ stream, value }, plot) {
    if (!plot) {
      this.#view.show(undefined);
      return refresh(this.#caption, isNumber(value)
        ? empty("No readings in this period", "Choose another period above.")
        : empty("No chart", "This value is a text, and a chart needs numbers."));
    }
    // The chart offers the fields only if the newest reading lacks some of them.
    const hasAll = plot.fields.every((name) => this.#buttons.has(JSON.stringify([stream, name])));
    const fields = hasAll ? [] : plot.fields;
    this.#view.show({ ...plot, fields }, this.#source.limits?.(stream, plot.field));
    refresh(this.#caption, caption(plot));
  }
}

/** @param {Plot} plot */
function caption({ totals, choices, chosen }) {
  const count = totals.reduce((sum, total) => sum + total.count, 0);
  const first = Math.min(...totals.map((total) => total.first_time));
  const lowest = Math.min(...totals.map(({ min }) => min));
  const highest = Math.max(...totals.map(({ max }) => max));
  return [
    `${counted(count, "reading")} from ${when(first)} on.`,
    !chosen && totals.length < choices.length
      && `Shown: the ${totals.length} most extreme of ${choices.length} series.`,
    count > 1 && `Lowest ${lowest}, highest ${highest}. Drag across the chart to zoom.`,
  ].filter(Boolean).join(" ");
}
