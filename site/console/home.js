// Home: the open alarms, and then a tile for each device.
//
// Invariant: the number of requests does not depend on the number of devices.

import { el, empty, refresh, replace } from "../shared/dom.js";
import { pill } from "../shared/words.js";
import { describeAlarms, openAlarms } from "./alarms.js";
import { get } from "./api.js";
import { button, note } from "./forms.js";
import { askForImport } from "./imports.js";
import { slot } from "./page.js";
import { quantitiesOf, quantityParts } from "./quantities.js";
import { copyPill } from "./received.js";
import { hasRole } from "./session.js";
import { switches } from "./switches.js";
import { causeOf, counted, deviceHref, sentence, titleOf, when } from "./wording.js";

/** @import { OpenAlarms } from "./alarms.js" */
/** @import { Device, Status } from "./api.js" */

const POLL_MS = 3000;
const STATUS_POLL_MS = 15_000;
const TILE_VALUES = 4;
const TILE_SWITCHES = 3;
/** A site with more devices gets a search field. */
const SEARCHED_MIN = 8;

/** @param {import("./app.js").Context} context */
export function showHome({ page, query }) {
  const selection = { filter: query.get("filter") ?? "", after: query.get("after") ?? "" };
  const alarms = slot(openAlarms);
  const attention = slot(attentionNotice);
  const foot = slot(footOf);
  const count = el("p", { class: "lead" });
  const search = el("input", { type: "search", "aria-label": "Find a device", hidden: true,
    placeholder: "Find a device", value: selection.filter });
  const grid = el("div", { class: "devices" });
  /** @type {Map<string, ReturnType<typeof tile>>} */
  let tiles = new Map();
  page.show(alarms.element,
    el("div", { class: "title" }, el("h1", {}, "Devices"), count,
      el("div", { class: "row" }, search,
        hasRole("owner") && button("Import", () => askForImport()),
        hasRole("operator") && el("a", { class: "button", href: "#/add" }, "Add device"))),
    grid, foot.element, attention.element);

  page.poll(STATUS_POLL_MS, async () => attention.show(await get("status")));
  const reload = page.poll(POLL_MS, async () => {
    const asked = { ...selection };
    /** @type {{devices: Device[], total: number, next: string | null, alarms: OpenAlarms}} */
    const { devices, total, next, alarms: open } = await get("overview", asked);
    alarms.show(describeAlarms(open, devices));
    if (String([...tiles.keys()]) !== String(devices.map(({ name }) => name))) {
      tiles = new Map(devices.map(({ name }) => [name, tiles.get(name) ?? tile(name)]));
      replace(grid, [...tiles.values()].map(({ element }) => element));
    }
    devices.forEach((device) => tiles.get(device.name)?.show(device));
    refresh(count, total > 0 && counted(total, "device"));
    if (total > SEARCHED_MIN || asked.filter) search.hidden = false;
    foot.show({ ...asked, total, next });
  });
  search.addEventListener("input", () => {
    selection.filter = search.value.trim();
    selection.after = "";
    history.replaceState(null, "", homeHref({ filter: selection.filter }));
    reload();
  });
}

/** @param {Record<string, string>} query */
const homeHref = (query) => `#/?${new URLSearchParams(query)}`;

/** @param {string} name */
function tile(name) {
  const head = el("header");
  const values = el("div", { class: "quantities" });
  const controls = slot((/** @type {Device["commands"]} */ commands) => switches(name, commands));
  const element = el("article", { class: "panel device" }, head, values, controls.element);
  /** @param {Device} device */
  const show = (device) => {
    element.classList.toggle("alarmed", device.has_alarm);
    refresh(head, el("h2", {}, el("a", { href: deviceHref(name) }, titleOf(device))),
      device.has_alarm && pill("bad", "Alarm"), !device.enabled && pill("warn", "Disabled"),
      !device.private && pill("", "Public"),
      device.copy && (copyPill(device.copy) || pill("", "Shared")));
    const quantities = quantitiesOf(device.streams).slice(0, TILE_VALUES);
    refresh(values, quantities.map((it) => el("div", { class: "quantity" }, quantityParts(it))),
      !quantities.length && note("No reading yet"));
    const commands = device.enabled && hasRole("operator") ? Object.entries(device.commands) : [];
    controls.show(Object.fromEntries(commands.slice(0, TILE_SWITCHES)));
  };
  return { element, show };
}

/** @param {{filter: string, after: string, total: number, next: string | null}} page */
function footOf({ filter, after, total, next }) {
  if (total === 0 && filter) return empty("No such device", `No name contains "${filter}".`);
  if (total === 0 && !hasRole("operator")) return empty("No devices", "An operator can add some.");
  if (total === 0) {
    return el("section", { class: "panel" }, empty("Your site is running",
      "Connect anything that speaks MQTT, HTTP or InfluxDB. Its readings stay private until you"
      + " share them.",
      el("p", {}, el("a", { class: "button main", href: "#/add" }, "Add your first sensor"))));
  }
  return Boolean(after || next) && el("div", { class: "row" },
    after !== "" && el("a", { class: "button", href: homeHref({ filter }) }, "First page"),
    next && el("a", { class: "button", href: homeHref({ filter, after: next }) }, "Next page"));
}

/** @param {Status} status */
function attentionNotice({ warnings, stalled_since: stalled, second_history: second }) {
  const link = el("a", { href: "#/site" }, `See ${counted(warnings.length, "warning")}`);
  if (second !== null) {
    return el("p", { class: "notice bad first", role: "alert" },
      sentence(causeOf(warnings[0])), " ", link);
  }
  if (stalled !== null) {
    return el("p", { class: "notice warn first" }, `The network has stood still since`
      + ` ${when(stalled)}. Private readings and their alarms continue; sharing waits. `, link);
  }
  return warnings.length > 0
    && el("p", { class: "notice warn" }, sentence(causeOf(warnings[0])), " ", link);
}
