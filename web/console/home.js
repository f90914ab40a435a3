// Home: the open alarms, and then a tile for each device and each sensor of a bridge.
//
// Invariant: the number of requests does not depend on the number of devices.

import { el, empty, refresh, replace } from "../shared/dom.js";
import { openAlarms } from "./alarms.js";
import { get, post } from "./api.js";
import { button } from "./forms.js";
import { askForImport } from "./imports.js";
import { slot } from "./page.js";
import { hasRole } from "./session.js";
import { bridgeGroup, deviceTile, isBridge } from "./tiles.js";
import { causeOf, counted, sentence, when } from "./wording.js";

/** @import { OpenAlarms } from "./alarms.js" */
/** @import { Device, Status } from "./api.js" */

const POLL_MS = 3000;
const STATUS_POLL_MS = 15_000;
/** A site with more devices, or with a bridge, gets a search field. */
const SEARCHED_MIN = 8;

/** @param {import("./app.js").Context} context */
export function showHome({ page, query }) {
  const selection = { filter: query.get("filter") ?? "", after: query.get("after") ?? "" };
  const alarms = slot(openAlarms);
  const attention = slot(attentionNotice);
  const foot = slot(footOf);
  const count = el("p", { class: "lead" });
  const search = el("input", { type: "search", "aria-label": "Find a device", hidden: true,
    placeholder: "Find", value: selection.filter });
  const tiles = deviceList(el("div", { class: "devices" }), deviceTile);
  const bridges = deviceList(el("div", { class: "view" }), bridgeGroup);
  page.show(alarms.element,
    el("div", { class: "title" }, el("h1", {}, "Devices"), count,
      el("div", { class: "row" }, search,
        hasRole("owner") && button("Import", () => askForImport()),
        hasRole("operator") && el("a", { class: "button", href: "#/add" }, "Add device"))),
    tiles.element, bridges.element, foot.element, attention.element);

  page.poll(STATUS_POLL_MS, async () => attention.show(await get("status")));
  const reload = page.poll(POLL_MS, async () => {
    const asked = { ...selection, sensors: true };
    /** @type {{devices: Device[], total: number, next: string | null, alarms: OpenAlarms}} */
    const { devices, total, next, alarms: open } = await get("overview", asked);
    alarms.show(open);
    tiles.show(devices.filter((device) => !isBridge(device)), asked.filter);
    bridges.show(devices.filter(isBridge), asked.filter);
    refresh(count, total > 0 && counted(total, "device"));
    if (total > SEARCHED_MIN || devices.some(isBridge) || asked.filter) search.hidden = false;
    foot.show({ ...asked, total, next });
  });
  search.addEventListener("input", () => {
    selection.filter = search.value.trim();
    selection.after = "";
    history.replaceState(null, "", homeHref({ filter: selection.filter }));
    reload();
  });
}

/**
 * Keeps the element of each device, so that a switch keeps its focus and its result.
 * @param {HTMLElement} element
 * @param {typeof bridgeGroup} create
 */
function deviceList(element, create) {
  /** @type {Map<string, ReturnType<typeof create>>} */
  let views = new Map();
  /** @type {(devices: Device[], filter: string) => void} */
  const show = (devices, filter) => {
    if (String([...views.keys()]) !== String(devices.map(({ name }) => name))) {
      views = new Map(devices.map(({ name }) => [name, views.get(name) ?? create(name)]));
      replace(element, [...views.values()].map((view) => view.element));
    }
    devices.forEach((device) => views.get(device.name)?.show(device, filter));
  };
  return { element, show };
}

/** @param {Record<string, string>} query */
const homeHref = (query) => `#/?${new URLSearchParams(query)}`;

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
function attentionNotice(status) {
  const { warnings, stalled_since: stalled, second_history: second } = status;
  const link = el("a", { href: "#/site" }, `See ${counted(warnings.length, "warning")}`);
  if (second !== null) {
    return el("p", { class: "notice bad first", role: "alert" },
      sentence(causeOf(warnings[0])), " ", link);
  }
  if (status.clock_in_doubt) {
    // The site refuses the confirmation unless the clock of this browser agrees.
    const accept = async () => {
      await post("clock", { time: Date.now() });
      location.reload();
    };
    const confirm = hasRole("owner") && button("The time is right", accept);
    return el("p", { class: "notice warn first" }, "The site was off for more than a day, or its"
      + " clock is wrong. It records and alarms, but waits with proofs and deletions. ",
    link, " ", confirm);
  }
  if (stalled !== null) {
    return el("p", { class: "notice warn first" }, `The network has stood still since`
      + ` ${when(stalled)}. Private readings and their alarms continue; sharing waits. `, link);
  }
  return warnings.length > 0
    && el("p", { class: "notice warn" }, sentence(causeOf(warnings[0])), " ", link);
}
