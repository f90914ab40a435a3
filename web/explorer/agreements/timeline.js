// Time line of an agreement: a chart of its readings, and its steps with their effects.

import { Chart } from "../charts/chart.js";
import { choice, el, panel, refresh, replace, table } from "../shared/dom.js";
import { partyRole, sourceText, splitSource } from "./template.js";
import { accountLink, amount, bodyLink, bytes, commitLink, moment, pill, span, untrusted,
  whole } from "../shared/words.js";

/** @import { Entry, Summary } from "./course.js" */
/** @import { Agreement, Effect, Reading } from "./replay.js" */

const PAGE = 25;
const TEXT_CHARS_MAX = 200;
const COLUMNS = [["Step", "number"], ["Ledger time", ""], ["Event", "wide"], ["Cause", ""]];
const [ALL, EVENTS] = ["All steps", "Without plain readings"];
/** @type {Record<string, string>} */
const LEVEL_MOODS = { warning: "warn", violation: "bad" };
/** Events that need no details. @type {Record<string, string>} */
const PLAIN_EVENTS = {
  start: "the agreement starts",
  timer: "timer",
  timer_failed: "timer, rejected or failed",
  decline: "an invited party declines",
  expire: "the time is over",
};

export class Timeline {
  #chart = new Chart({ height: 240 });
  #sources = el("div", { class: "message" });
  #caption = el("p", { class: "note" });
  #rows = el("div");
  #evicted = el("p", { class: "note" });
  #older = el("button", { class: "button", type: "button", onclick: () => {
    this.#listed += 4 * PAGE;
    this.#drawSteps();
  } }, "Show older");
  #foot = el("div", { class: "inside" }, el("div", {}, this.#older, this.#evicted));
  #filter = ALL;
  #listed = PAGE;
  /** The names of the curves, and the selected one. */
  #curves = { names: "", selected: "" };
  /** @type {{agreement: Agreement, summary: Summary} | undefined} */
  #data;
  readings = panel("Readings", "times stated by the device",
    el("div", { class: "inside" }, this.#sources, this.#chart.element, this.#caption));
  steps = panel("Time line", "newest first", el("div", { class: "inside" }, el("div", {},
    choice("Steps", [ALL, EVENTS], ALL, (/** @type {string} */ filter) => {
      [this.#filter, this.#listed] = [filter, PAGE];
      this.#drawSteps();
    }))), this.#rows, this.#foot);

  constructor() {
    this.readings.hidden = this.steps.hidden = true;
  }

  /**
   * @param {Agreement} agreement
   * @param {Summary} [summary] missing if the node lacks steps
   */
  show(agreement, summary) {
    this.#data = summary && { agreement, summary };
    this.readings.hidden = !summary?.curves.length;
    this.steps.hidden = !summary;
    this.#drawChart();
    this.#drawSteps();
  }

  #drawChart() {
    if (!this.#data?.summary.curves.length) return;
    const { agreement: { sources, template }, summary: { curves } } = this.#data;
    const names = curves.map(({ source }) =>
      sourceText(sources[source][2]) + (sources.length > 1 ? ` (source ${source})` : ""));
    const index = Math.max(0, names.indexOf(this.#curves.selected));
    if (this.#curves.names !== JSON.stringify(names)) {
      this.#curves.names = JSON.stringify(names);
      replace(this.#sources, names.length > 1
        && choice("Source", names, names[index], (/** @type {string} */ name) => {
          this.#curves.selected = name;
          this.#drawChart();
        }));
    }
    const { source, count } = curves[index];
    const { unit } = splitSource(sources[source][2]);
    const text = (/** @type {number} */ value) => (unit ? `${value} ${unit}` : `${value}`);
    const points = curves[index].points.map((point) => ({ ...point, text: text(point.value) }));
    const { min = null, max = null } = template ?? {};
    const limits = [min !== null && `at least ${text(min)}`, max !== null && `at most ${text(max)}`]
      .filter(Boolean).join(", ");
    const sorted = points.toSorted((a, b) => a.value - b.value);
    this.#chart.show(points, `${names[index]} over time`, { min, max });
    replace(this.#caption, `${names[index]}: ${whole(count)} reading${count === 1 ? "" : "s"},`
      + ` lowest ${sorted[0].text}, highest ${sorted[sorted.length - 1].text}.`,
    limits && ` Limits (dashed): ${limits}.`,
    count > points.length && " The chart has the lowest and the highest of each interval.");
  }

  #drawSteps() {
    if (!this.#data) return;
    const { agreement, summary } = this.#data;
    const [entries, count] = this.#filter === ALL
      ? [summary.all, agreement.steps] : [summary.events, summary.eventCount];
    const rows = entries.slice(-this.#listed).reverse().map((entry) => [
      whole(entry.number),
      moment(entry.time),
      el("div", { class: "stack" }, el("div", {}, eventText(entry, agreement)),
        entry.effects.map((effect) => el("div", {}, effectLine(effect, agreement)))),
      entry.body ? bodyLink(entry.body) : el("span", {}, "commit ", commitLink(entry.commit)),
    ]);
    refresh(this.#rows, table("Time line", COLUMNS, rows));
    this.#older.hidden = rows.length === entries.length;
    this.#foot.hidden = rows.length === count;
    replace(this.#evicted, this.#older.hidden
      && `${whole(count - rows.length)} older steps are verified, and only in the proof file.`);
  }
}

/**
 * Text of a module, which writes statements between backticks.
 * @param {string} text
 */
export const moduleText = (text) => text.split(/`([^`]+)`/)
  .map((part, index) => (index % 2 ? el("code", {}, untrusted(part)) : untrusted(part)));

/**
 * @param {Entry} entry
 * @param {Agreement} agreement
 */
function eventText(entry, agreement) {
  const { kind, by, text, source, readings, count, settlement, expiry, amount } = entry;
  const actor = roleOf(by, agreement);
  switch (kind) {
    case "propose":
    case "accept":
      return [actor, ` ${kind}s`];
    case "vote":
      return [actor, ` votes to settle: ${settlementText(settlement, agreement)}`,
        ...expiry ? ["; valid until ", moment(Math.min(expiry, agreement.end))] : []];
    case "withdraw_vote":
      return [actor, " withdraws its vote"];
    case "top_up":
      return [actor, ` adds ${amount} to its deposit`];
    case "halt": {
      const [from, to] = entry.halt ?? [0, 0];
      return `a halt of the ledger extends the agreement by ${span(to - from)}`;
    }
    case "statement":
      return [actor, " states ", text === null ? "binary data" : quote(text)];
    case "readings":
    case "evidence":
      return [
        ...kind === "evidence" ? [actor, " presents "] : [],
        count > 1 ? `${whole(count)} readings of ` : "reading of ",
        sourceText(agreement.sources[source ?? 0][2]),
        count > readings.length ? `, the last ${readings.length}:` : ": ",
        ...readings.map((reading) => el(count > 1 ? "div" : "span", {}, readingText(reading),
          el("span", { class: "note" }, ` at ${moment(reading.time)}`))),
      ];
    default:
      return PLAIN_EVENTS[kind] ?? kind;
  }
}

/** @param {string} text */
const quote = (text) => el("code", {}, untrusted(text.trim().slice(0, TEXT_CHARS_MAX)),
  text.trim().length > TEXT_CHARS_MAX && "…");

/** @param {Reading} reading */
function readingText({ thousandths, text, bytes: length }) {
  if (thousandths !== null) return el("b", {}, `${thousandths / 1000}`);
  return text === null ? `${bytes(length)} of binary data` : quote(text);
}

/**
 * @param {string | null} address
 * @param {Agreement} agreement
 */
function roleOf(address, agreement) {
  const { parties, arbiters } = agreement;
  if (address === null) return "another account";
  const [party, arbiter] =
    [parties.findIndex((one) => one.address === address), arbiters.indexOf(address)];
  if (party >= 0) return partyRole(agreement, party);
  return arbiter >= 0 ? `arbiter ${arbiter}` : accountLink(address);
}

/** @type {(effect: Effect, agreement: Agreement) => unknown} */
const effectLine = (effect, agreement) => (effect.kind === "notify"
  ? [pill(LEVEL_MOODS[effect.level] ?? "", effect.level), " ", ...moduleText(effect.text)]
  : el("b", {}, withRoles(effectText(effect), agreement)));

/** @type {(text: string, agreement: Agreement) => string} */
const withRoles = (text, agreement) =>
  text.replace(/party (\d+)/g, (_, party) => partyRole(agreement, Number(party)));

/** @param {Effect} effect */
function effectText(effect) {
  if (effect.kind === "grant") return `${effect.text} until ${moment(Math.max(1, effect.expiry))}`;
  if (effect.kind !== "pay") return effect.text;
  return effect.from === effect.to ? `return ${amount(effect.amount)} to party ${effect.to}`
    : `pay ${amount(effect.amount)} from party ${effect.from} to party ${effect.to}`;
}

/** @type {(effects: Effect[], agreement: Agreement) => string} */
export const settlementText = (effects, agreement) =>
  withRoles([...effects.map(effectText), "return all remainders"].join(", "), agreement);
