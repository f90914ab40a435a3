// Stream page: the final readings of one sensor in a time range. The URL contains the selection.
//
// The page polls instead of subscribing to events, so its cost is bounded at any rate of readings.

import { countPanel } from "./count.js";
import { csvDownload } from "./csv.js";
import { el, refresh, replace } from "../shared/dom.js";
import { issuerControls } from "./issuers.js";
import { isDenied, often } from "../shared/node.js";
import { parseRange, rangePicker } from "./range.js";
import { POINTS_MAX, loadNewest, loadPlot, splitOwner, startOfNewest } from "./readings.js";
import { SeriesView } from "./series.js";
import { prunedNotice } from "./streams.js";
import { age } from "../shared/words.js";

/** @import { Page, Plot, Selection } from "./readings.js" */

const POLL_MS = 1500;
/** Longest time between two loads of the chart, which move the start of a preset. */
const RELOAD_MS = 30_000;
/** New readings reload the chart after this multiple of the time that its last load took. */
const REST_FACTOR = 5;

/**
 * Shows the view, and returns the function that ends its updates.
 * @param {HTMLElement} main
 * @param {string} name
 * @param {URLSearchParams} query
 * @param {(error: unknown) => void} fail replaces the view
 */
export function stream(main, name, query, fail) {
  const page = new StreamPage(name, query, fail);
  replace(main, page.elements);
  page.start();
  return () => page.stop();
}

class StreamPage {
  #name;
  #query;
  #fail;
  /** @type {{page: Page, since?: number, plot?: Plot | Error} | null} */
  #shown = null;
  /** The field of the chart, which stays while readings with other fields arrive. */
  #field = "";
  #view;
  #download = csvDownload(() => this.#shownSelection());
  #state = el("p", { class: "lead" });
  #issuers = el("div", { class: "message" });
  /** Issuers for which the controls were built. */
  #issuersKey = "";
  #pruned = el("div", { class: "message" });
  #count = el("div", { class: "view" });
  stop = () => {};

  /**
   * @param {string} name
   * @param {URLSearchParams} query
   * @param {(error: unknown) => void} fail
   */
  constructor(name, query, fail) {
    const { stream, issuer } = splitOwner(name);
    if (issuer) query.set("issuer", issuer);
    this.#name = stream;
    this.#query = query;
    this.#fail = fail;
    // A chart never mixes issuers.
    if (query.get("issuer") === "all") query.delete("issuer");
    const range = rangePicker(query, (changes) => this.#select(changes));
    this.#view = new SeriesView((changes) => {
      this.#changeUrl(changes);
      this.#poll();
    }, range.zoom);
    this.#view.plot.append(el("div", {}, this.#download.button), this.#download.message);
    this.elements = [
      el("div", { class: "title" }, el("h1", {}, stream), this.#state),
      this.#issuers,
      el("section", { class: "panel", "aria-label": "Chart" }, range.element, this.#view.plot),
      this.#pruned,
      ...this.#view.details,
      this.#count,
    ];
  }

  start() {
    this.#shown = null;
    this.#download.button.hidden = true;
    replace(this.#download.message);
    this.#view.showMessage("Loading …", "");
    this.#poll();
  }

  /** Loads the selection and keeps it up to date. Answers for an earlier selection are dropped. */
  #poll() {
    this.stop();
    let isStopped = false;
    let loaded = { version: "", at: -Infinity, restMs: 0 };
    const stopPolling = often(POLL_MS, async () => {
      try {
        const { preset, since, until } = parseRange(this.#query);
        const issuer = this.#query.get("issuer") ?? undefined;
        const selection = { stream: this.#name, issuer, since, until };
        const page = await loadNewest(selection);
        // A late reading changes only the number of readings of its issuer.
        const version = JSON.stringify([page.issuer, page.issuers, page.readings]);
        const began = performance.now();
        const isCurrent = version === loaded.version && !(this.#shown?.plot instanceof Error);
        let chart = {};
        if (began - loaded.at >= Math.min(isCurrent ? Infinity : loaded.restMs, RELOAD_MS)) {
          chart = await this.#loadChart(selection, preset === "newest", page);
          const at = performance.now();
          loaded = { version, at, restMs: REST_FACTOR * (at - began) };
        }
        if (isStopped) return;
        this.#shown = { ...this.#shown, ...chart, page };
        this.#render();
      } catch (error) {
        if (!isStopped) this.#showError(/** @type {Error} */ (error));
      }
    });
    this.stop = () => {
      isStopped = true;
      stopPolling();
    };
  }

  /**
   * Loads the start of the range, and its plot up to the newest reading of `page`. The readings
   * stay in view if the node has no series, as while it builds their index.
   * @param {Selection} selection
   * @param {boolean} isNewest
   * @param {Page} page
   */
  async #loadChart(selection, isNewest, { readings }) {
    if (!readings.length) return { plot: undefined };
    const until = readings[0].time + 1;
    const since =
      isNewest ? await startOfNewest({ ...selection, until }, POINTS_MAX) : selection.since;
    const field = this.#query.get("field") ?? this.#field;
    const wanted = { field, series: this.#query.get("series") ?? "" };
    const values = readings.toReversed().flatMap((reading) => reading.values);
    const plot = await loadPlot({ ...selection, since, until }, wanted, values)
      .catch((/** @type {Error} */ error) => error);
    return { since, plot };
  }

  /** @param {Error} error */
  #showError(error) {
    if (isDenied(error)) this.#fail(error);
    else if (this.#shown) refresh(this.#state, `Not up to date: ${error.message}`);
    else this.#view.showMessage("Cannot load the readings", error.message);
  }

  #render() {
    if (!this.#shown) return;
    const { page, plot } = this.#shown;
    if (plot && !(plot instanceof Error)) this.#field = plot.field;
    const known = page.issuers.find(({ issuer }) => issuer === page.issuer);
    refresh(this.#state, known && `Newest reading: ${age(Date.now() - known.last_time)}`);
    const key = `${page.issuer} ${page.issuer_count}`;
    if (key !== this.#issuersKey) {
      this.#showIssuers(page);
      this.#showCount(page.issuer);
    }
    this.#issuersKey = key;
    this.#view.show(page, plot);
    this.#download.button.hidden = !page.readings.length;
    const { since = 0 } = parseRange(this.#query);
    refresh(this.#pruned, since < (page.pruned_before ?? 0) && prunedNotice(page.pruned_before));
  }

  /** @param {Page} page */
  #showIssuers(page) {
    const hadFocus = this.#issuers.contains(document.activeElement);
    replace(this.#issuers, issuerControls(page, (issuer) => this.#select({ issuer }),
      () => this.#showIssuers(page)));
    if (hadFocus) this.#issuers.querySelector("select, a")?.focus();
  }

  /** @param {string | null} issuer */
  async #showCount(issuer) {
    replace(this.#count);
    const shown = issuer && await countPanel(issuer, this.#name, () => parseRange(this.#query));
    if (this.#issuersKey.startsWith(`${issuer} `)) replace(this.#count, shown);
  }

  /** @returns {Selection} */
  #shownSelection() {
    const { preset, since, until } = parseRange(this.#query);
    const owner = this.#shown?.page.resolution.owner;
    // The address of the present signer would omit the readings of earlier signers.
    const named = owner && (this.#query.get("issuer") ?? `${owner}/${this.#name.split("/")[0]}`);
    return {
      stream: this.#name, issuer: named ?? this.#shown?.page.issuer ?? undefined, until,
      since: preset === "newest" ? this.#shown?.since : since,
    };
  }

  /** @param {Record<string, string | undefined>} changes */
  #select(changes) {
    this.#changeUrl(changes);
    this.start();
  }

  /** @param {Record<string, string | undefined>} changes */
  #changeUrl(changes) {
    for (const [name, value] of Object.entries(changes)) {
      if (value) this.#query.set(name, value);
      else this.#query.delete(name);
    }
    history.pushState(null, "", `#/stream/${encodeURIComponent(this.#name)}?${this.#query}`);
  }
}
