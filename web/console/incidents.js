// Incidents: the page with the open ones and the history, and the page of one incident.
//
// Invariant: the page of an incident works with one hand on a phone, because a message leads to it.

import { el, refresh } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { askToPause, duration, incidentHref } from "./alarms.js";
import { get, post, statusOf } from "./api.js";
import { ask, button, confirm, form, item, list, note, section, textBox, toast } from "./forms.js";
import { showNotice } from "./login.js";
import { slot } from "./page.js";
import { hasRole } from "./session.js";
import { capitalized, counted, deviceHref, sentence, when } from "./wording.js";

/** @typedef {{time: number, text: string}} Reading */
/** @typedef {{time: number, by: string, note: string | null}} Acknowledgement */
/**
 * @typedef {object} Incident
 * @property {number} id
 * @property {string} title
 * @property {string} text
 * @property {string | null} rule
 * @property {string} cause
 * @property {string | null} device
 * @property {string | null} stream
 * @property {Record<string, string> | null} tags
 * @property {boolean} open
 * @property {number} start
 * @property {boolean} began_earlier
 * @property {boolean} paused
 * @property {number | null} repeated
 * @property {number | null} end
 * @property {string | null} ending
 * @property {Reading | null} peak
 * @property {Reading | null} newest
 * @property {Acknowledgement[]} acknowledgements
 */
/** @typedef {{incidents: Incident[], next: number | null}} Incidents */

const POLL_MS = 5000;
const HISTORY_POLL_MS = 30_000;
/** The most that the site lists, and acknowledges, in one request. */
const OPEN_MAX = 500;
const HISTORY_LENGTH = 25;
const NOTE_CHARS_MAX = 2000;

/** @type {Record<string, string>} */
const ENDINGS = {
  recurred: "The event came again, as a new incident.",
  late: "The readings arrived late.",
  forgotten: "The sensor was forgotten.",
  rule_changed: "The rule was changed.",
  rule_removed: "The rule was removed.",
  erased: "Its readings were erased, have expired, or are no longer shared.",
};

/** @param {Incident} incident */
const needsPerson = ({ open, acknowledgements }) => open && acknowledgements.length === 0;

/** A thaw comes before a hundred silent sensors. @param {Incident} incident */
const rankOf = (incident) =>
  Number(!needsPerson(incident)) * 2 + Number(incident.cause === "silence");

/** @param {import("./app.js").Context} context */
export function showAlarms({ page, query }) {
  const device = query.get("device") ?? undefined;
  const selection = { search: query.get("search") ?? "", before: query.get("before") ?? "" };
  const open = slot(openSection);
  const ended = slot(historyList);
  const search = el("input", { type: "search", "aria-label": "Find a note, a rule or a stream",
    placeholder: "Find a note", value: selection.search });
  page.show(
    el("div", { class: "title" },
      el("h1", {}, "Alarms", device && [" of ", untrusted(device)]),
      el("div", { class: "row" },
        el("a", { class: "button", href: "#/site" }, "Rules and receivers"))),
    open.element, section("History", search, ended.element));

  let openIds = "";
  const reloadHistory = page.poll(HISTORY_POLL_MS, async () => {
    const asked = { device, search: selection.search || undefined };
    const before = selection.before || undefined;
    // A note can be that of an open incident.
    const state = asked.search ? {} : { open: false };
    const answer = await get("incidents", { ...asked, ...state, before, limit: HISTORY_LENGTH });
    ended.show({ ...answer, asked, before });
  });
  page.poll(POLL_MS, async () => {
    /** @type {Incidents} */
    const answer = await get("incidents", { device, open: true, limit: OPEN_MAX });
    open.show(answer);
    const ids = String(answer.incidents.map(({ id }) => id));
    if (openIds && ids !== openIds) reloadHistory();
    openIds = ids;
  });
  search.addEventListener("input", () => {
    selection.search = search.value.trim();
    selection.before = "";
    history.replaceState(null, "", alarmsHref({ device, search: selection.search }));
    reloadHistory();
  });
}

/** @param {import("./app.js").Context} context */
export async function showIncident({ page, name }) {
  const load = () => get(`incidents/${encodeURIComponent(name || "0")}`);
  /** @type {Incident | null} */
  const first = await page.require(() =>
    load().catch((error) => (statusOf(error) === 404 ? null : Promise.reject(error))));
  const all = el("a", { href: "#/alarms" }, "All alarms");
  if (!first) return showNotice(page, "Unknown incident", all);

  const state = el("span");
  const facts = slot(factsOf);
  const notes = slot(noteList);
  const actions = slot(actionsOf);
  // Drawn once for each purpose, so that no update takes away a note that is being typed.
  const entry = slot((/** @type {boolean} */ isFirst) => noteForm(first.id, isFirst));
  /** @param {Incident} incident */
  const show = (incident) => {
    const { rule, open, cause, stream, tags, title } = incident;
    refresh(state, statePill(incident));
    facts.show(incident);
    notes.show(incident.acknowledgements);
    actions.show({ rule, open, cause, stream, tags, title });
    if (!entry.element.querySelector("textarea")?.value) {
      entry.show(incident.acknowledgements.length === 0);
    }
  };
  show(first);
  page.show(el("div", { class: "incident" },
    el("div", { class: "title" }, el("h1", {}, untrusted(first.title)), state),
    facts.element, entry.element, notes.element, actions.element, el("p", {}, all)));
  page.poll(POLL_MS, async () => show(await load()));
}

/** @param {Record<string, string | number | null | undefined>} query */
function alarmsHref(query) {
  const given = Object.entries(query).flatMap(([key, value]) => (value ? [[key, `${value}`]] : []));
  return `#/alarms?${new URLSearchParams(given)}`;
}

/** @param {Incidents} open */
function openSection({ incidents, next }) {
  const waiting = incidents.filter(needsPerson).map(({ id }) => id);
  const askForAll = () => ask(`Acknowledge ${counted(waiting.length, "incident")}`, {
    fields: [noteBox(false)],
    action: "Acknowledge",
    submit: (values) => post("acknowledgements", { incidents: waiting, ...values }),
  });
  const items = incidents.toSorted((a, b) => rankOf(a) - rankOf(b)).map(incidentItem);
  if (next) items.push(item("and older ones", []));
  return section("Open", waiting.length > 1 && button("Acknowledge all", askForAll, "small"),
    list(items, "No alarm is open."));
}

/** @param {Incidents & {asked: {device?: string, search?: string}, before?: string}} history */
function historyList({ incidents, next, asked, before }) {
  const none = asked.search ? "No incident has this text." : "No incident has ended yet.";
  return el("div", {}, list(incidents.map(incidentItem), none),
    Boolean(before || next) && el("div", { class: "row pages" },
      Boolean(before) && el("a", { class: "button small", href: alarmsHref(asked) }, "Newest"),
      next && el("a", { class: "button small", href: alarmsHref({ ...asked, before: next }) },
        "Older")));
}

/** @param {Incident} incident */
function incidentItem(incident) {
  const { id, title, text, peak, cause, acknowledgements } = incident;
  const link = el("a", { class: "incident-title", href: incidentHref(id) }, untrusted(title));
  const peakText = peak && cause !== "state" && `peak ${peak.text}`;
  const facts = [periodOf(incident), peakText].filter(Boolean).join(" · ");
  const notes = acknowledgements.filter((it) => it.note).slice(0, 3)
    .map((it) => el("span", { class: "said" }, untrusted(it.by), ": ", linesOf(it.note ?? "")));
  return item([link, el("div", {}, causeText(text))], [untrusted(facts), ...notes],
    (incident.open || acknowledgements.length > 0) && statePill(incident, true));
}

/** @param {string} text */
const linesOf = (text) =>
  text.split(/\r?\n/).flatMap((line, at) => [at > 0 && el("br"), untrusted(line)]);

/** Texts of the site have commands, and the state of a sensor is the text of a stranger. */
const causeText = (/** @type {string} */ text) =>
  (text.includes("`") ? sentence(text) : untrusted(capitalized(text)));

/** @type {(incident: Incident, isInList?: boolean) => HTMLElement} */
function statePill(incident, isInList = false) {
  if (needsPerson(incident)) return pill("bad", "Open");
  if (incident.open) return pill("warn", "Acknowledged");
  return isInList ? pill("", "Acknowledged") : pill("good", "Ended");
}

/** @param {Incident} incident */
function periodOf({ open, start, end, began_earlier: isEarlier }) {
  const from = `${isEarlier ? "before " : ""}${when(start)}`;
  if (open) return `Since ${from}`;
  const length = end !== null && end > start && !isEarlier ? `, for ${duration(end - start)}` : "";
  return capitalized(from) + length;
}

/** @param {Incident} incident */
function factsOf(incident) {
  const { text, cause, peak, newest, start, end, ending, device, stream, rule } = incident;
  /** @param {Reading} reading */
  const valueAt = (reading) => [el("b", {}, untrusted(reading.text)), ` at ${when(reading.time)}`];
  const rows = [
    ["Now", newest && valueAt(newest)],
    ["Peak", peak && cause !== "state" && valueAt(peak)],
    [cause === "silence" ? "Last reading" : "Start",
      [incident.began_earlier && "Before ", when(start), incident.paused && ", during a pause"]],
    ["Last event", incident.repeated && when(incident.repeated)],
    ["End", !incident.open && (end === null ? "Unknown" : [when(end),
      end > start && !incident.began_earlier && `, after ${duration(end - start)}`,
      el("small", { class: "hint" }, ENDINGS[ending ?? ""])])],
    ["Device",
      device && el("a", { href: deviceHref(device, stream ?? undefined) }, untrusted(device))],
    ["Rule", rule],
  ];
  return el("section", { class: "panel form", "aria-label": "Facts" },
    el("p", { class: `cause ${incident.open ? "wrong" : ""}` }, causeText(text)),
    el("dl", { class: "payment" }, rows.filter(([, value]) => value)
      .flatMap(([label, value]) => [el("dt", {}, label), el("dd", {}, value)])));
}

/** @param {boolean} required */
const noteBox = (required) => textBox(required ? "Note" : "Note (optional)",
  { name: "note", required, maxlength: NOTE_CHARS_MAX, placeholder: "What did you find, and do?" },
  "The note stays in the journal for good, and reports show it.");

/** @type {(id: number, isFirst: boolean) => HTMLElement} */
function noteForm(id, isFirst) {
  const box = noteBox(!isFirst);
  return el("section", { class: "panel", "aria-label": "Acknowledgement" }, form({
    fields: [box],
    action: isFirst ? "Acknowledge" : "Add note",
    submit: async (values) => {
      await post("acknowledgements", { incidents: [id], ...values });
      box.closest("form")?.reset();
      toast(isFirst ? "Acknowledged. No reminder follows." : "The note is saved.");
    },
  }));
}

/** @param {Acknowledgement[]} all */
const noteList = (all) => all.length > 0 && section("Notes", null, list(all.map((it, at) =>
  item(it.note ? el("span", { class: "said" }, linesOf(it.note)) : note("No note"),
    [[at === 0 ? "Acknowledged by " : "Added by ", untrusted(it.by), `, ${when(it.time)}`]])), ""));

/** @param {Pick<Incident, "rule" | "open" | "cause" | "stream" | "tags" | "title">} incident */
function actionsOf({ rule, open, cause, stream, tags, title }) {
  if (!open || !rule || !hasRole("operator")) return null;
  // A leak detector sends no good state, so only a person can end its incident.
  const label = cause === "state" ? "End incident" : "Forget sensor";
  const askToForget = () => confirm(`${label}?`, `All open incidents of the sensor of "${title}"`
    + " end. No rule watches it, or its silence, until it sends again.", label,
  async () => void await post("forgotten-sensors", { stream, tags }));
  return el("div", { class: "row" },
    button("Pause rule", () => askToPause(rule)), button(label, askToForget));
}
