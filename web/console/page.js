// A page that keeps itself up to date, and says so when it cannot.
//
// Invariant: nothing that a page has started continues after its end.

import { el, refresh, replace } from "../shared/dom.js";
import { get, statusOf } from "./api.js";
import { explain, when } from "./wording.js";

/** Longest pause after a failure. */
const RETRY_MS = 3000;
const LIST_POLL_MS = 10_000;
/** Time without an update after which a page says so, as after the sleep of a phone. */
const STALE_MS = 12_000;

/** @param {string} id of an element that each page has */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

export class LivePage {
  /** Ends the pause of each poll. @type {Set<() => void>} */
  #wakers = new Set();
  /** @type {Map<object, unknown>} */
  #failures = new Map();
  /** Time of the last update that left no part of the page behind. */
  #updated = Date.now();
  #ending = new AbortController();
  #handleDenial;
  element = el("div", { class: "view" }, el("h1", { class: "empty" }, "Loading …"));

  /** @param {() => void} handleDenial called when the login or the link has ended */
  constructor(handleDenial) {
    this.#handleDenial = handleDenial;
    replace(byId("main"), this.element);
    replace(byId("trouble"));
    replace(byId("announce"));
    const { signal } = this.#ending;
    const timer = setInterval(() => this.#showFailure(), RETRY_MS);
    signal.addEventListener("abort", () => clearInterval(timer));
    document.addEventListener("visibilitychange", () => {
      this.#showFailure();
      this.reload();
    }, { signal });
    document.addEventListener("site-changed", () => this.reload(), { signal });
  }

  get hasEnded() {
    return this.#ending.signal.aborted;
  }

  /** @param {unknown[]} parts */
  show(...parts) {
    replace(this.element, ...parts);
    if (!this.hasEnded) document.title = `${this.element.querySelector("h1").textContent} · Weft`;
  }

  /**
   * Runs `update` now, and then after each pause or change, until it returns true. A tab in the
   * background sends no requests. Returns the function that ends a pause.
   * @param {number} pauseMs
   * @param {() => Promise<boolean | void>} update
   */
  poll(pauseMs, update) {
    let endPause = () => {};
    const wake = () => endPause();
    if (this.#wakers.size === 0) this.#updated = Date.now();
    this.#wakers.add(wake);
    const repeat = async () => {
      for (let isFirst = true; !this.hasEnded; isFirst = false) {
        // Before the update, so that a change during it causes a further one.
        const pause = new Promise((resolve) => (endPause = () => resolve(undefined)));
        if ((isFirst || !document.hidden) && await this.#attempt(update)) break;
        const timer = setTimeout(wake, this.#failures.has(update) ? RETRY_MS : pauseMs);
        await pause;
        clearTimeout(timer);
      }
      this.#wakers.delete(wake);
    };
    repeat();
    return wake;
  }

  /**
   * Retries `load` until it succeeds. Never returns after the end of the page.
   * @template T
   * @param {() => Promise<T>} load
   * @returns {Promise<T>}
   */
  require(load) {
    return new Promise((resolve) => this.poll(RETRY_MS, async () => {
      const loaded = await load();
      if (!this.hasEnded) resolve(loaded);
      return true;
    }));
  }

  /**
   * An element that shows the list at `path`.
   * @param {string} path
   * @param {(answer: any) => unknown} draw
   */
  list(path, draw) {
    const { element, show } = slot(draw);
    this.poll(LIST_POLL_MS, async () => show(await get(path)));
    return element;
  }

  reload() {
    this.#wakers.forEach((wake) => wake());
  }

  end() {
    this.#ending.abort();
    this.reload();
    document.querySelectorAll("dialog").forEach((dialog) => dialog.close());
  }

  /** @param {() => Promise<boolean | void>} update */
  async #attempt(update) {
    try {
      const isDone = await update();
      this.#failures.delete(update);
      if (this.#failures.size === 0) this.#updated = Date.now();
      this.#showFailure();
      return isDone;
    } catch (error) {
      if (statusOf(error) === 401 && !this.hasEnded) this.#handleDenial();
      this.#failures.set(update, error);
      this.#showFailure();
    }
  }

  #showFailure() {
    if (this.hasEnded) return;
    const [first] = this.#failures.values();
    const isStale = this.#wakers.size > 0 && Date.now() - this.#updated > STALE_MS;
    refresh(byId("trouble"), (first !== undefined || isStale) && [
      el("b", {}, `Not up to date since ${when(this.#updated)}. `),
      first !== undefined && explain(first), " This page keeps trying."]);
  }
}

/**
 * An element that is drawn again only when its data differs, so that focus and selection stay.
 * @template T
 * @param {(data: T) => unknown} draw
 */
export function slot(draw) {
  const element = el("div", { class: "view" });
  let drawn = "";
  /** @param {T} data */
  const show = (data) => {
    const key = JSON.stringify(data);
    if (key === drawn) return;
    drawn = key;
    const controls = () => [...element.querySelectorAll("a, button")];
    const focused = controls().indexOf(document.activeElement);
    replace(element, draw(data));
    if (focused >= 0) (controls()[focused] ?? byId("main")).focus({ preventScroll: true });
  };
  return { element, show };
}
