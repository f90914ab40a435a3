// History of a device: its newest values as buttons, and the chart of the chosen one.

import { el, empty, refresh, replace } from "../shared/dom.js";
import { PlotView } from "../streams/plot.js";
import { parseRange, rangePicker } from "../streams/range.js";
import { loadPlot, toLine } from "../streams/readings.js";
import { statusOf } from "./api.js";
import { button } from "./forms.js";
import { isNumber, quantityParts, selectorOf, symbolOf, withoutNoise } from "./quantities.js";
import { counted, explain, when } from "./wording.js";

/** @import { Limits } from "../charts/chart.js" */
/** @import { Quantity } from "./quantities.js" */
/** @import { Plot, Selection, loadSeries } from "../streams/readings.js" */
/** @typedef {{selection: Selection, isNewest: boolean, limits: Limits, plot?: Plot}} Shown */
/**
 * @typedef {object} Source
 * @property {typeof loadSeries} load
 * @property {() => void} [handleSelection] called after a change of the query
 */

const POLL_MS = 30_000;
/** The range "Newest" ends with the newest reading, so that a silent sensor has a chart. */
const NEWEST_MS = 86_400_000;
const VALUES_SHOWN = 11;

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

  /** The quantities, with the chosen one first, and then those that have a chart. */
  get quantities() {
    const all = [...this.#quantities.filter(({ value }) => isNumber(value)), ...this.#quantities];
    const ofStream = all.filter((it) => it.stream === this.#query.get("stream"));
    return [...new Set([...ofStream.filter((it) => this.#isChosen(it)), ...ofStream, ...all])];
  }

  /** @param {Quantity[]} quantities */
  show(quantities) {
    this.#quantities = quantities;
    this.element.hidden = quantities.length === 0;
    if (quantities.length === 0) return;
    const [first] = this.quantities;
    // The chart stays while readings with other fields arrive.
    if (this.#query.get("stream") !== first.stream || !this.#query.has("field")) {
      this.#select(selectorOf(first));
    }
    this.#showButtons();
    const version = JSON.stringify([first.time, first.limits]);
    if (version !== this.#version) this.#reload();
    this.#version = version;
  }

  /** @param {Quantity} quantity */
  #isChosen(quantity) {
    return Object.entries(selectorOf(quantity)).every(([name, it]) => this.#query.get(name) === it);
  }

  #showButtons() {
    const shown = this.#quantities.slice(0, this.#showsAll ? undefined : VALUES_SHOWN);
    const byKey = new Map(shown.map((it) => [JSON.stringify(selectorOf(it)), it]));
    if (String([...byKey.keys()]) !== String([...this.#buttons.keys()])) {
      this.#buttons = new Map([...byKey].map(([key, quantity]) => {
        const onclick = () => this.#select(selectorOf(quantity));
        return [key, el("button", { class: "panel quantity", type: "button", onclick })];
      }));
      replace(this.#values, [...this.#buttons.values()], this.#more);
    }
    this.#more.hidden = shown.length === this.#quantities.length;
    for (const [key, quantity] of byKey) {
      this.#buttons.get(key)?.setAttribute("aria-pressed", String(this.#isChosen(quantity)));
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
    this.shown = undefined;
    this.element.classList.add("loading");
    refresh(this.#caption, "Loading …");
    this.#showButtons();
    this.#reload();
  }

  async #load() {
    const [chosen] = this.quantities;
    if (!chosen) return;
    const asked = String(this.#query);
    const field = this.#query.get("field") ?? "";
    const series = this.#query.get("series") ?? "";
    try {
      const { preset, since, until } = parseRange(this.#query);
      const isNewest = preset === "newest";
      const start = isNewest ? Math.max(0, chosen.time - NEWEST_MS) : since;
      const selection = { stream: chosen.stream, since: start, until };
      const plot = await loadPlot(selection, { field, series }, [], this.#source.load);
      if (asked !== String(this.#query)) return;
      // Without the wanted series, a plot has others.
      const isWanted = plot.field === field && plot.chosen === series;
      const limits = this.#isChosen(chosen) ? chosen.limits : {};
      this.shown = { selection, isNewest, limits, plot: isWanted ? plot : undefined };
      this.#showPlot(chosen, this.shown);
    } catch (error) {
      // The page itself reports a lost site and an ended login.
      if (![undefined, 400].includes(statusOf(error))) throw error;
      this.shown = undefined;
      this.#view.show(undefined);
      refresh(this.#caption, empty("No chart", explain(error)));
    }
    this.element.classList.remove("loading");
  }

  /** @type {(chosen: Quantity, shown: Shown) => void} */
  #showPlot({ stream, value }, { plot, limits, selection, isNewest }) {
    if (!plot) {
      this.#view.show(undefined);
      return refresh(this.#caption, isNumber(value)
        ? empty("No readings in this period", "Choose another period above.")
        : empty("No chart", "This value is a text, and a chart needs numbers."));
    }
    // The chart offers fields and series only if the newest readings lack some of them.
    const known = this.#quantities.filter((it) => it.stream === stream).map(selectorOf);
    const hasFields = plot.fields.every((name) => known.some((it) => it.field === name));
    const hasSeries = plot.choices.every(({ key }) => known.some((it) => it.series === key));
    const fields = hasFields ? [] : plot.fields;
    // The axis of a chosen period shows a silence at its end too.
    const period = isNewest ? {} : { ...selection, until: selection.until ?? Date.now() };
    const choices = hasSeries ? [] : plot.choices;
    const lines = plot.drawn.map((series, at) =>
      toLine({ ...series, unit: series.unit && symbolOf(series.unit) }, plot.lines[at].name));
    this.#view.show({ ...plot, fields, choices, lines }, limits, period);
    refresh(this.#caption, caption(plot));
  }
}

/** @param {Plot} plot */
function caption({ totals, choices, chosen, lines }) {
  // Only the report measures gaps, so that no second figure contradicts it.
  const hasGap = lines.some(({ points }) => points.some(({ gapMs }) => gapMs));
  const count = totals.reduce((sum, total) => sum + total.count, 0);
  const first = Math.min(...totals.map((total) => total.first_time));
  const lowest = withoutNoise(Math.min(...totals.map(({ min }) => min)));
  const highest = withoutNoise(Math.max(...totals.map(({ max }) => max)));
  return [
    `${counted(count, "reading")} from ${when(first)} on.`,
    !chosen && totals.length < choices.length
      && `Shown: the ${totals.length} most extreme of ${choices.length} series.`,
    hasGap && "The line breaks where readings are missing.",
    count > 1 && `Lowest ${lowest}, highest ${highest}. Drag across the chart to zoom.`,
  ].filter(Boolean).join(" ");
}
