// History of a device: its newest values as buttons, and the chart or the timeline of the chosen
// one. Of a bridge, it shows one sensor at a time.

import { el, empty, refresh, replace } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";
import { PlotView } from "../streams/plot.js";
import { parseRange, rangePicker } from "../streams/range.js";
import { loadPlot, seriesKey, toLine } from "../streams/readings.js";
import { statusOf } from "./api.js";
import { button } from "./forms.js";
import { newestOfEach, quantityParts, selectorOf, withoutNoise } from "./quantities.js";
import { timelineCaption, timelineParts } from "./timeline.js";
import { counted, explain, when } from "./wording.js";

/** @import { Limits } from "../charts/chart.js" */
/** @import { Quantity } from "./quantities.js" */
/** @import { Plot, Selection, loadSeries } from "../streams/readings.js" */
/** @import { Timeline } from "./timeline.js" */
/**
 * @typedef {{quantity: Quantity, selection: Selection, isNewest: boolean, limits: Limits,
 *   plot?: Plot}} Shown
 * @typedef {object} Source
 * @property {typeof loadSeries} load
 * @property {(query: object) => Promise<Timeline>} loadStates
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
  #sensorMenu = el("select", { "aria-label": "Sensor", hidden: true });
  #heading = el("p", { class: "charted" });
  #timeline = el("div", { class: "timeline" });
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
   * @param {unknown[]} actions
   */
  constructor(page, query, source, actions = []) {
    this.#query = query;
    this.#source = source;
    const range = rangePicker(query, (changes) => this.#select(changes));
    this.#view = new PlotView((changes) => this.#select(changes), range.zoom);
    this.element = el("div", { class: "view", hidden: true }, this.#sensorMenu, this.#values,
      el("section", { class: "panel history", "aria-label": "Chart" }, range.element,
        el("div", { class: "inside" }, this.#heading, this.#view.elements, this.#timeline,
          el("div", { class: "row below" }, this.#caption,
            el("div", { class: "row" }, actions)))));
    this.#sensorMenu.addEventListener("change", () => {
      const first = this.#quantities.find((it) => (it.sensor ?? "") === this.#sensorMenu.value);
      if (first) this.#select(selectorOf(first));
    });
    this.#reload = page.poll(POLL_MS, () => this.#load());
  }

  /** The quantities, with the chosen one first, and then those of its stream. */
  get quantities() {
    const all = this.#quantities;
    const ofStream = all.filter((it) => it.stream === this.#query.get("stream"));
    const ofSeries = ofStream.filter((it) => seriesKey(it.tags) === this.#query.get("series"));
    const chosen = ofSeries.filter((it) => this.#isChosen(it));
    return [...new Set([...chosen, ...ofSeries, ...ofStream, ...all])];
  }

  /** @param {Quantity[]} quantities */
  show(quantities) {
    this.#quantities = quantities;
    this.element.hidden = quantities.length === 0;
    if (quantities.length === 0) return;
    const [first] = this.#query.has("stream") ? this.quantities : newestOfEach(quantities);
    // The chart stays while readings with other fields arrive.
    if (this.#query.get("stream") !== first.stream || !this.#query.has("field")) {
      this.#select(selectorOf(first));
    }
    this.#showButtons();
    const { time, limits, title, text, states } = first;
    const version = JSON.stringify([time, limits, title, text, states]);
    if (version !== this.#version) this.#reload();
    this.#version = version;
  }

  /** @param {Quantity} quantity */
  #isChosen(quantity) {
    return Object.entries(selectorOf(quantity)).every(([name, it]) => this.#query.get(name) === it);
  }

  /** @param {string} chosen empty for the device itself */
  #showSensors(chosen) {
    const names = [...new Set(this.#quantities.map(({ sensor }) => sensor ?? ""))];
    refresh(this.#sensorMenu, names.map((value) => el("option", { value }, value || "The device")));
    if (this.#sensorMenu.value !== chosen) this.#sensorMenu.value = chosen;
    this.#sensorMenu.hidden = !names.some(Boolean);
  }

  #showButtons() {
    const sensor = this.quantities[0]?.sensor;
    this.#showSensors(sensor ?? "");
    const ofSensor = this.#quantities.filter((it) => it.sensor === sensor);
    const first = newestOfEach(ofSensor).slice(0, VALUES_SHOWN);
    const shown =
      ofSensor.filter((it) => this.#showsAll || first.includes(it) || this.#isChosen(it));
    const byKey = new Map(shown.map((it) => [JSON.stringify(selectorOf(it)), it]));
    if (String([...byKey.keys()]) !== String([...this.#buttons.keys()])) {
      this.#buttons = new Map([...byKey].map(([key, quantity]) => {
        const onclick = () => this.#select(selectorOf(quantity));
        return [key, el("button", { class: "panel quantity", type: "button", onclick })];
      }));
      replace(this.#values, [...this.#buttons.values()], this.#more);
    }
    this.#more.hidden = shown.length === ofSensor.length;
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
      // The URL can name a field that the newest reading lacks. Only a chart shows such a one.
      const isChosen = this.#isChosen(chosen);
      const tags = Object.keys(chosen.tags).length ? seriesKey(chosen.tags) : undefined;
      const timeline = isChosen && chosen.isState
        && await this.#source.loadStates({ ...selection, field: chosen.value.name, tags });
      const plot = timeline ? undefined
        : await loadPlot(selection, { field, series }, [], this.#source.load);
      if (asked !== String(this.#query)) return;
      // Without the wanted series, a plot has others.
      const isWanted = plot?.field === field && plot.chosen === series;
      const quantity = isChosen ? chosen : undescribed(chosen, field);
      const { limits } = quantity;
      this.shown = { quantity, selection, isNewest, limits, plot: isWanted ? plot : undefined };
      refresh(this.#heading, untrusted(quantity.title));
      refresh(this.#timeline, timeline && timeline.spans.length > 0 && timelineParts(timeline));
      this.#showPlot(this.shown);
      if (timeline && timeline.spans.length) refresh(this.#caption, timelineCaption(timeline));
    } catch (error) {
      // The page itself reports a lost site and an ended login.
      if (![undefined, 400].includes(statusOf(error))) throw error;
      this.shown = undefined;
      this.#view.show(undefined);
      refresh(this.#timeline);
      refresh(this.#caption, empty("No chart", explain(error)));
    }
    this.element.classList.remove("loading");
  }

  /** @param {Shown} shown */
  #showPlot({ quantity: { stream, unit }, plot, limits, selection, isNewest }) {
    if (!plot) {
      this.#view.show(undefined);
      return refresh(this.#caption,
        empty("No readings in this period", "Choose another period above."));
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
      toLine({ ...series, unit: unit ?? series.unit }, plot.lines[at].name));
    this.#view.show({ ...plot, fields, choices, lines }, limits, period);
    refresh(this.#caption, caption(plot, unit));
  }
}

/**
 * Stands for a series of the stream of `other` that has no newest value.
 * @type {(other: Quantity, field: string) => Quantity}
 */
function undescribed(other, field) {
  const title = `${other.stream}: ${field}`;
  return { ...other, value: { name: field }, name: field, title, unit: null, isState: false,
    states: [], limits: {} };
}

/** @type {(plot: Plot, unit: string | null) => string} */
function caption({ totals, choices, chosen, lines }, unit) {
  // Only the report measures gaps, so that no second figure contradicts it.
  const hasGap = lines.some(({ points }) => points.some(({ gapMs }) => gapMs));
  const count = totals.reduce((sum, total) => sum + total.count, 0);
  const first = Math.min(...totals.map((total) => total.first_time));
  const lowest = withoutNoise(Math.min(...totals.map(({ min }) => min)));
  const highest = withoutNoise(Math.max(...totals.map(({ max }) => max)));
  const suffix = unit ? ` ${unit}` : "";
  return [
    `${counted(count, "reading")} from ${when(first)} on.`,
    !chosen && totals.length < choices.length
      && `Shown: the ${totals.length} most extreme of ${choices.length} series.`,
    hasGap && "The line breaks where readings are missing.",
    count > 1 && `Lowest ${lowest}${suffix}, highest ${highest}${suffix}.`,
    count > 1 && "Drag across the chart to zoom.",
  ].filter(Boolean).join(" ");
}
