// Stream page: the final readings of one sensor in a time range. The URL contains the selection.
//
// The page polls instead of subscribing to events, so its cost is bounded at any rate of readings.

import { countPanel } from "./count.js";
import { csvDownload } from "./csv.js";
import { el, refresh, replace } from "./dom.js";
import { issuerControls } from "./issuers.js";
import { isDenied, often } from "./node.js";
import { parseRange, rangeControls } from "./range.js";
import { extend, loadNewest, loadRange, splitOwner } from "./readings.js";
import { SeriesView } from "./series.js";
import { prunedNotice } from "./streams.js";
import { age } from "./words.js";

/** @typedef {import("./readings.js").Series} Series */

const POLL_MS = 1500;
/** Interval of complete reloads, which add late readings and move the start of a preset. */
const RELOAD_MS = 30_000;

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
  /** @type {Series | null} */
  #series = null;
  #view = new SeriesView((field) => {
    this.#changeUrl({ field });
    this.#render();
  });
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
    let range = {};
    try {
      range = parseRange(query);
    } catch {
      // The first request reports the error below an empty form.
    }
    this.#view.plot.append(el("div", {}, this.#download.button), this.#download.message);
    this.elements = [
      el("div", { class: "title" }, el("h1", {}, stream), this.#state),
      this.#issuers,
      el("section", { class: "panel", "aria-label": "Chart" },
        el("header", { class: "range" }, rangeControls(range, (changes) => this.#select(changes))),
        this.#view.plot),
      this.#pruned,
      ...this.#view.details,
      this.#count,
    ];
  }

  /** Loads the selection and keeps it up to date. Answers for an earlier selection are dropped. */
  start() {
    this.stop();
    this.#series = null;
    this.#download.button.hidden = true;
    replace(this.#download.message);
    this.#view.showMessage("Loading …", "");
    let [isStopped, loadedAt] = [false, 0];
    const stopPolling = often(POLL_MS, async () => {
      try {
        const { preset, since, until } = parseRange(this.#query);
        const issuer = this.#query.get("issuer") ?? undefined;
        const selection = { stream: this.#name, issuer, since, until };
        const isFresh = Date.now() - loadedAt < RELOAD_MS;
        let series = this.#series && isFresh ? await extend(this.#series, selection) : null;
        if (!series) {
          series = await (preset === "newest" ? loadNewest : loadRange)(selection);
          loadedAt = Date.now();
        }
        if (isStopped) return;
        this.#series = series;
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

  /** @param {Error} error */
  #showError(error) {
    if (isDenied(error)) this.#fail(error);
    else if (this.#series) refresh(this.#state, `Not up to date: ${error.message}`);
    else this.#view.showMessage("Cannot load the readings", error.message);
  }

  #render() {
    const series = this.#series;
    if (!series) return;
    const known = series.issuers.find(({ issuer }) => issuer === series.issuer);
    refresh(this.#state, known && `Newest reading: ${age(Date.now() - known.last_time)}`);
    const key = `${series.issuer} ${series.issuer_count}`;
    if (key !== this.#issuersKey) {
      this.#showIssuers(series);
      this.#showCount(series.issuer);
    }
    this.#issuersKey = key;
    this.#view.show(series, this.#query.get("field"));
    this.#download.button.hidden = !series.readings.length;
    const { since = 0 } = parseRange(this.#query);
    refresh(this.#pruned, since < (series.pruned_before ?? 0)
      && prunedNotice(series.pruned_before));
  }

  /** @param {Series} series */
  #showIssuers(series) {
    const hadFocus = this.#issuers.contains(document.activeElement);
    replace(this.#issuers, issuerControls(series, (issuer) => this.#select({ issuer }),
      () => this.#showIssuers(series)));
    if (hadFocus) this.#issuers.querySelector("select, a")?.focus();
  }

  /** @param {string | null} issuer */
  async #showCount(issuer) {
    replace(this.#count);
    const shown = issuer && await countPanel(issuer, this.#name, () => parseRange(this.#query));
    if (this.#issuersKey.startsWith(`${issuer} `)) replace(this.#count, shown);
  }

  /** @returns {import("./readings.js").Selection} */
  #shownSelection() {
    const { preset, since, until } = parseRange(this.#query);
    const owner = this.#series?.resolution.owner;
    // The address of the present signer would omit the readings of earlier signers.
    const named = owner && (this.#query.get("issuer") ?? `${owner}/${this.#name.split("/")[0]}`);
    return {
      stream: this.#name, issuer: named ?? this.#series?.issuer ?? undefined, until,
      since: preset === "newest" ? this.#series?.readings[0].time : since,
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
