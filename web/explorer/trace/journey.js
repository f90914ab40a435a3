// Parts of a verified trace: one timeline per company, and tables of loads, contacts and loggers.

import { el, facts, panel, replace, table } from "../shared/dom.js";
import { accountLink, moment, pill, whole } from "../shared/words.js";

/** @typedef {{id: string, name: string}} Company */
/** @typedef {{company: Company, not_after: number}} Batch */
/** @typedef {{container: string, from: number, until: number | null}} Interval */
/** @typedef {Interval & {item: string}} Stay */
/** @typedef {Interval & {address: string, stream: string}} LoggerSpan */
/**
 * @typedef {object} TracedEvent
 * @property {string} direction
 * @property {number} time
 * @property {number} recorded
 * @property {Company} company
 * @property {boolean} proved
 * @property {string} step
 * @property {string} summary
 * @property {object} event
 */
/**
 * @typedef {object} Trace
 * @property {{backward: boolean, forward: boolean, since: ?number, until: ?number}} request
 * @property {string} item
 * @property {TracedEvent[]} events
 * @property {Stay[]} contents
 * @property {Stay[]} contacts
 * @property {LoggerSpan[]} loggers
 * @property {Record<string, string>} names
 * @property {string[]} warnings
 */

/** Rows that a list shows at first, and rows that its button adds. */
const [ROWS_FIRST, ROWS_MORE] = [12, 500];

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;

/**
 * A time that always has its date, since people print and forward a trace.
 * @param {number} ms
 */
export const when = (ms) => moment(ms, { withDay: true });

/**
 * The companies in the order of their first events. A company without events is listed too, since
 * its readings can supply names and quantities.
 * @param {Trace} trace
 * @param {Batch[]} batches
 */
export function timelines({ events }, batches) {
  const companies = new Map([...events, ...batches].map(({ company }) => [company.id, company]));
  return el("div", { class: "journeys" }, [...companies].map(([id, company]) => timeline(company,
    events.filter((event) => event.company.id === id),
    batches.filter((batch) => batch.company.id === id))));
}

/** @param {Trace} trace */
export function intervals({ contents, contacts, loggers, names }) {
  /** @param {string} id */
  const named = (id) => el("span", { title: id }, el("code", {}, label(id)),
    names[id] && el("small", { class: "hint" }, names[id]));
  /** @type {<T extends Interval>(head: string[], all: T[], cell: (row: T) => Node) => unknown} */
  const list = ([heading, column, side], all, cell) => all.length > 0 && panel(heading, side,
    growing(all, (shown) => table(heading, [[column, "wide"], ["In"], ["From"], ["Until"]],
      shown.map((one) => [cell(one), named(one.container), when(one.from),
        one.until === null ? "no end recorded" : when(one.until)]))));
  return [
    list(["Loggers", "Stream", "the file has no readings"], loggers, readingsLink),
    list(["Loads and parts", "Item"], contents, (stay) => named(stay.item)),
    list(["Contacts", "Item", "shared a container"], contacts, (stay) => named(stay.item)),
  ];
}

/**
 * @param {Company} company
 * @param {TracedEvent[]} events of that company
 * @param {Batch[]} batches of that company
 */
function timeline({ id, name }, events, batches) {
  const latest = batches.reduce((time, batch) => Math.max(time, batch.not_after), 0);
  // Any gateway can give a device any name, so only the address identifies a company.
  const origin = batches.length === 0 ? ["No proof confirms this company."] : [
    "Stated by the gateway ", accountLink(id.split("/")[0]),
    ` before ${when(Math.ceil(latest / 1000) * 1000)}`];
  const unproved = new Set(events.filter((event) => !event.proved).slice(0, ROWS_FIRST));
  return panel(name, events.length > 0 ? counted(events.length, "event") : "other readings only",
    el("p", { class: "note origin" }, origin),
    growing(events, (shown) => el("ol", { class: "journey", "aria-label": `Events of ${name}` },
      shown.map(entry)), unproved));
}

/** @param {TracedEvent} traced */
function entry({ direction, time, recorded, proved, step, summary, event }) {
  return el("li", { class: proved ? "proved" : "unproved" }, el("details", {},
    el("summary", {},
      el("span", { class: "hint" }, `${when(time)} · ${direction}`),
      el("b", {}, step.replaceAll("_", " ")), " ",
      !proved && pill("bad", "not proved"),
      el("bdi", {}, summary)),
    facts([["Captured", when(recorded)]]),
    el("pre", { tabindex: 0 }, JSON.stringify(event, null, 2))));
}

/**
 * The first rows of a list and the `pinned` rows, with a button for more.
 * @template T
 * @param {T[]} rows
 * @param {(shown: T[]) => HTMLElement} draw
 * @param {Set<T>} pinned
 */
function growing(rows, draw, pinned = new Set()) {
  const element = el("div", {});
  const show = (/** @type {number} */ count) => {
    const shown = rows.filter((row, index) => index < count || pinned.has(row));
    const hidden = rows.length - shown.length;
    replace(element, draw(shown), hidden > 0 && el("div", { class: "more" },
      el("button", { class: "button", type: "button", onclick: () => show(count + ROWS_MORE) },
        `Show ${whole(Math.min(hidden, ROWS_MORE))} more`)));
  };
  show(ROWS_FIRST);
  return element;
}

/**
 * The chart of a logger during its interval; in a new tab, so that the file stays open.
 * @param {LoggerSpan} span
 */
function readingsLink({ address, stream, from, until }) {
  const query = new URLSearchParams({ issuer: address, since: new Date(from).toISOString() });
  if (until !== null) query.set("until", new Date(until).toISOString());
  const href = `#/stream/${encodeURIComponent(stream)}?${query}`;
  return el("a", { href, target: "_blank" }, stream);
}

/**
 * The code of a local identifier, and else the identifier.
 * @param {string} id
 */
function label(id) {
  const [, code] = /^urn:weft:.*:([^:&+]+)$/.exec(id) ?? [];
  // Unlike decodeURIComponent, this decoder accepts malformed escapes.
  return code ? new URLSearchParams(`code=${code}`).get("code") : id;
}
