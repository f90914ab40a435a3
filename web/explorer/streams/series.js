// Readings of the stream page: a line per series of one field, the extremes, and the newest rows.

import { el, empty, panel, refresh, replace, table } from "../shared/dom.js";
import { PlotView, caption } from "./plot.js";
import { sealedNotice } from "./sealed.js";
import { isSealed, valueList } from "../shared/values.js";
import { ago, moment, txLink } from "../shared/words.js";

/** @import { Page, Plot } from "./readings.js" */

const COLUMNS = [["Time", "", "Time stated by the device, not proven"], ["Reading", "wide"],
  ["Transaction", ""]];

export class SeriesView {
  #plotView;
  #sealed = el("div", { class: "message" });
  #caption = el("div", { class: "note" });
  #rows = el("div");
  #list = panel("Newest readings", "of the range", this.#rows);
  /** The seller whose offer is shown. */
  #seller = "";

  /**
   * @param {(changes: {field?: string, series?: string}) => void} select
   * @param {(since: number, until: number) => void} zoom
   */
  constructor(select, zoom) {
    this.#plotView = new PlotView(select, zoom);
    const { elements, extremes } = this.#plotView;
    this.plot = el("div", { class: "inside" }, this.#sealed, elements, this.#caption);
    this.details = [extremes, this.#list];
  }

  /**
   * Shows a message instead of readings.
   * @param {string} heading
   * @param {string} text
   */
  showMessage(heading, text) {
    this.#plotView.show(undefined);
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
    this.#plotView.show(hasFailed ? undefined : plot);
    this.#showOffer(readings.find(isSealed));
    refresh(this.#caption, hasFailed ? `No chart: ${plot.message}` : plot && caption(plot));
    this.#list.hidden = false;
    refresh(this.#rows, table("Newest readings", COLUMNS, readings
      .map((reading) => [moment(reading.time), valueList(reading, 6), txLink(reading.id)])));
  }

  /** @param {import("./readings.js").Reading | undefined} sealed */
  #showOffer(sealed) {
    const seller = sealed?.issuer ?? "";
    if (seller === this.#seller) return;
    this.#seller = seller;
    replace(this.#sealed, sealed && sealedNotice(sealed.stream, seller));
  }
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
