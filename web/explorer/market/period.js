// Choice of the readings to buy: new ones, all stored ones, a recent span, or a range of dates.

import { el } from "../shared/dom.js";

/** @typedef {import("../../../client/js/src/index.js").PeriodOptions} Period */

/** Includes readings with future times, such as a forecast. */
export const ALL = { since: 0, until: Number.MAX_SAFE_INTEGER };

const CHOICES = [["new", "New readings"], ["all", "All stored readings"], ["1h", "Last hour"],
  ["1d", "Last day"], ["7d", "Last week"], ["dates", "Range of dates"]];

export class PeriodChoice {
  select = el("select", {}, CHOICES.map(([value, label]) => el("option", { value }, label)));
  first = el("input", { type: "date", max: "9999-12-31" });
  last = el("input", { type: "date", max: "9999-12-31" });
  dates = el("div", { class: "controls dates", hidden: true },
    el("label", {}, "First day", this.first), el("label", {}, "Last day", this.last));
  elements = [el("label", { class: "period" }, "Readings", this.select), this.dates];
  isChosen = false;

  /** @param {() => unknown} onChange */
  constructor(onChange) {
    for (const input of [this.select, this.first, this.last]) {
      input.addEventListener("change", () => {
        this.isChosen = true;
        this.dates.hidden = this.select.value !== "dates";
        onChange();
      });
    }
  }

  /**
   * Starts from the seller's stock. No new readings follow a file, so its default is all of them.
   * @param {import("../../../client/js/src/index.js").Quote} stock
   */
  preset({ supply, earliest, latest }) {
    this.first.value ||= dayOf(earliest);
    this.last.value ||= dayOf(latest);
    if (supply !== "live" && !this.isChosen) this.select.value = "all";
  }

  /**
   * Days are those of the browser's time zone, and an empty date is an open end.
   * @returns {Period | undefined} nothing for new readings
   */
  read() {
    const choice = this.select.value;
    if (choice === "new") return undefined;
    if (choice !== "dates") return choice === "all" ? ALL : { since: choice };
    const since = this.first.value ? midnight(this.first.value, 0) : ALL.since;
    const until = this.last.value ? midnight(this.last.value, 1) : ALL.until;
    if (since >= until) throw new Error("The last day is before the first. Change one of them.");
    return { since, until };
  }
}

/** @type {(day: string, daysLater: number) => Date} */
function midnight(day, daysLater) {
  const date = new Date(`${day}T00:00`);
  date.setDate(date.getDate() + daysLater);
  return date;
}

/** @param {Date | undefined} time */
function dayOf(time) {
  const local = time && new Date(Number(time) - time.getTimezoneOffset() * 60_000);
  return local?.toJSON()?.slice(0, 10) ?? "";
}
