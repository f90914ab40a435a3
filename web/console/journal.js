// Journal: who did what at the site, and the notes on a device.

import { money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { untrusted } from "../shared/words.js";
import { devicePath, get, post } from "./api.js";
import { download } from "./downloads.js";
import { ask, button, field, item, list, menu, section, textBox, toast } from "./forms.js";
import { slot } from "./page.js";
import { hasRole } from "./session.js";
import { capitalized, deviceHref, when } from "./wording.js";

/**
 * @typedef {object} Entry
 * @property {number} time
 * @property {string} [by]
 * @property {string} kind
 * @property {string} action
 * @property {string} subject
 * @property {string} [device]
 * @property {any} [old]
 * @property {any} [new]
 * @property {string} [note]
 * @property {{name: string, sha256: string}} [file]
 */
/** @typedef {{entries: Entry[], next: number | null}} Page */

const POLL_MS = 10_000;
const SHOWN = 50;
const SHOWN_NOTES = 5;
const PAGE_MAX = 1000;

/** Values of an entry that are shown at once. Further ones need a click. */
const OPEN_VALUES_MAX = 3;

const KINDS = [["", "Everything"], ["incident", "Incidents"], ["note", "Notes"],
  ["rule,receiver", "Alarm rules and receivers"], ["device,value", "Devices and values"],
  ["erasure,import", "Erasures and imports"]];
const KINDS_OF_OWNERS = [["share,sale", "Shares and sales"], ["money,agreement", "Money"],
  ["member", "Members"], ["login,token,key", "Logins and keys"],
  ["backup,setting,schedule", "Backups and settings"]];
const PERIODS = [["", "All time"], ["1d", "Last 24 hours"], ["7d", "Last 7 days"],
  ["31d", "Last 31 days"], ["366d", "Last year"]];

const TIMES = new Set(["since", "until", "start", "end", "paused_until", "backup_time"]);
const AMOUNTS = new Set(["amount", "balance", "price"]);

/** @param {string} [device] */
const journalHref = (device) => `#/journal${device ? `/${encodeURIComponent(device)}` : ""}`;

/** @param {import("./app.js").Context} context */
export function showJournal({ page, status, name }) {
  /** @type {Record<string, string | undefined>} */
  const selection = { device: name || undefined };
  let count = SHOWN;
  const showMore = () => {
    count += SHOWN;
  };
  const entries = slot((/** @type {Page} */ { entries: all, next }) => [
    list(all.map(entryItem), "The journal has no such entry."),
    next !== null && el("p", { class: "more" }, button("Show earlier entries", showMore))]);
  const reload = page.poll(POLL_MS, async () => entries.show(await read(selection, count)));
  const filters = el("div", { class: "pair" },
    menu("Kind", "kind", hasRole("owner") ? [...KINDS, ...KINDS_OF_OWNERS] : KINDS),
    menu("Period", "since", PERIODS));
  filters.addEventListener("change", (/** @type {Event} */ { target }) => {
    const select = /** @type {HTMLSelectElement} */ (target);
    selection[select.name] = select.value || undefined;
    count = SHOWN;
    reload();
  });
  const saveCsv = async () => {
    const file = `${status.name}-journal.csv`;
    saveFile(file, (await download("journal.csv", selection)).rows);
    toast(`Saved ${file}.`);
  };
  page.show(
    el("div", { class: "title" }, el("h1", {}, "Journal", name && [" of ", untrusted(name)]),
      el("div", { class: "row" },
        name && el("a", { class: "button", href: journalHref() }, "Whole journal"),
        button("Download CSV", saveCsv))),
    el("section", { class: "panel journal", "aria-label": "Entries" },
      el("div", { class: "inside period" }, filters), entries.element));
}

/** @type {(page: import("./page.js").LivePage, device: string) => HTMLElement} */
export function noteSection(page, device) {
  const notes = slot((/** @type {Entry[]} */ all) => list(all.map(noteItem),
    "No notes. Record calibrations, repairs and moves here; reports include them."));
  page.poll(POLL_MS, async () =>
    notes.show((await read({ device, kind: "note" }, SHOWN_NOTES)).entries));
  return section("Notes",
    hasRole("operator") && button("Add a note", () => askForNote(device), "small"),
    notes.element,
    el("p", { class: "more" }, el("a", { href: journalHref(device) }, "Journal of this device")));
}

/**
 * Reads at least the newest `count` entries. A page of a narrow selection can be short.
 * @type {(selection: object, count: number) => Promise<Page>}
 */
async function read(selection, count) {
  /** @type {Page} */
  const all = { entries: [], next: null };
  do {
    const limit = Math.min(count - all.entries.length, PAGE_MAX);
    const { entries, next } =
      await get("journal", { ...selection, limit, before: all.next ?? undefined });
    Object.assign(all, { entries: all.entries.concat(entries), next });
  } while (all.next !== null && all.entries.length < count);
  return all;
}

/** @param {string} device */
function askForNote(device) {
  const picker = field("File (optional)", { type: "file" }, "Such as a certificate. The journal"
    + " records its name and its SHA-256 digest. Keep the file yourself.");
  ask("Add a note", {
    fields: [textBox("Note", { name: "text", required: true, maxlength: 2000 },
      "Nobody can change or erase a note, and reports of this device show it."), picker],
    action: "Add note",
    submit: async ({ text }) => {
      const chosen = picker.querySelector("input")?.files?.[0];
      await post(`${devicePath(device)}/notes`, { text, file: chosen && await digestOf(chosen) });
    },
  });
}

/** @param {File} file */
async function digestOf(file) {
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer()));
  return { name: file.name, sha256: digest.toHex() };
}

/** @param {Entry} entry */
function entryItem(entry) {
  const { kind, action, subject, device, note } = entry;
  const name = device ? el("a", { href: deviceHref(device) }, untrusted(subject))
    : untrusted(subject);
  const values = valueLines(entry).map((line) => el("small", { class: "hint" }, line));
  const isFolded = values.length > OPEN_VALUES_MAX;
  return item([el("b", {}, capitalized(kind)), " ", name, `: ${action}`,
    ...(note ? quoted(note) : []),
    ...(isFolded ? [el("details", {}, el("summary", {}, "Details"), values)] : values)],
  [fileLine(entry)], origin(entry));
}

/** @param {Entry} entry */
const noteItem = (entry) => item(quoted(entry.note ?? ""), [fileLine(entry)], origin(entry));

/** @param {string} note */
const quoted = (note) =>
  note.split(/\r?\n/).map((line) => el("p", { class: "quoted" }, untrusted(line)));

/** @param {Entry} entry */
const fileLine = ({ file }) =>
  file && [untrusted(file.name), ", SHA-256 ", el("code", {}, file.sha256)];

/** @param {Entry} entry */
const origin = ({ time, by }) => el("small", { class: "origin" },
  el("time", { datetime: new Date(time).toISOString() }, when(time)),
  by && el("span", {}, untrusted(by)));

/** One line for each old or new value. @param {Entry} entry */
function valueLines(entry) {
  const sides = [entry.old, entry.new].filter((side) => side !== undefined);
  /** @type {(name: string, values: unknown[]) => unknown} */
  const line = (name, values) => untrusted(values.map((value) => shown(name, value)).join(" → "));
  if (sides.some((side) => typeof side !== "object")) return [line("", sides)];
  return [...new Set(sides.flatMap((side) => Object.keys(side)))].sort().map((name) =>
    [`${capitalized(name.replaceAll("_", " "))}: `, line(name, sides.map((side) => side[name]))]);
}

/** @type {(name: string, value: unknown) => string} */
function shown(name, value) {
  if (value === undefined || value === null) return "none";
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (typeof value === "number" && TIMES.has(name)) return when(value);
  if (typeof value === "string" && AMOUNTS.has(name) && /^\d+$/.test(value)) return money(value);
  if (Array.isArray(value)) return value.map((part) => shown("", part)).join(", ") || "none";
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}
