// Page of a device: its chart, switches, alarms, shares and sales, its accesses and its settings.

import { el, empty, refresh } from "../shared/dom.js";
import { pill, short, untrusted } from "../shared/words.js";
import { askForAlarm, openAlarms, ruleList } from "./alarms.js";
import { changeDevice, devicePath, findDevice, get, remove } from "./api.js";
import { askToReplaceToken, replaceToken } from "./connection.js";
import { askToDescribe } from "./describe.js";
import { askForReport, saveCsv } from "./downloads.js";
import { askToErase } from "./erasure.js";
import { ask, button, confirm, field, item, list, section } from "./forms.js";
import { History } from "./history.js";
import { noteSection } from "./journal.js";
import { showNotice } from "./login.js";
import { slot } from "./page.js";
import { quantitiesOf } from "./quantities.js";
import { copyNotice, copyPill } from "./received.js";
import { rightList, rightsPath } from "./rights.js";
import { askToSell, saleList } from "./sales.js";
import { hasRole, mayChange } from "./session.js";
import { askToShare, shareList } from "./shares.js";
import { RESULTS, askForSwitch, askToRemoveSwitch, showStates, switches } from "./switches.js";
import { deviceHref, deviceOf, sentence, titleOf, topicOf, valuesHref, when } from "./wording.js";

/** @import { Rule } from "./alarms.js" */
/** @import { Device, Status } from "./api.js" */
/** @import { Context } from "./app.js" */
/**
 * @typedef {object} Access
 * @property {number} time
 * @property {{kind: string, name?: string}} by
 * @property {string | null} stream
 * @property {{name: string, value: string | null, result: string} | null} command
 */

const POLL_MS = 3000;

/** @param {Context} context */
export async function showDevice(context) {
  const { page, name } = context;
  const device = await page.require(() => findDevice(name));
  if (device) new DevicePage(context, device).show();
  else showNotice(page, "No such device", el("a", { href: "#/" }, "Go to Home"));
}

class DevicePage {
  #context;
  #device;
  /** @type {History} */
  #history;
  #title = el("div", { class: "title" });
  #search = el("input",
    { type: "search", "aria-label": "Find a stream", placeholder: "Find a stream", hidden: true });
  #silence = el("section", { class: "panel" }, empty("No readings",
    "They appear here as soon as the device sends."));
  #alarms = slot(openAlarms);
  #copy = slot((/** @type {Device["copy"]} */ copy) => copy && copyNotice(this.#device.name, copy));
  #ruleList = slot((/** @type {Rule[]} */ rules) => ruleList(rules, this.#device.name));
  #switches = slot((/** @type {Device["commands"]} */ commands) => this.#switchSection(commands));
  #settings = slot((/** @type {Device} */ device) => settings(device, this.#context.status));

  /**
   * @param {Context} context
   * @param {Device} device
   */
  constructor(context, device) {
    this.#context = context;
    this.#device = device;
    const { page, status, name, query } = context;
    /** @param {string} stream */
    const newest = (stream) => this.#device.streams.find((it) => it.stream === stream);
    this.#history = new History(page, query, {
      load: (selection) => {
        const issuer = newest(selection.stream)?.issuer;
        // Only the node joins both kinds of readings, but that of a demo has no private ones.
        if (status.demo_node && !issuer) return get("series", selection);
        return get("/v1/series", { ...selection, issuer: issuer ?? undefined });
      },
      loadStates: (selection) => get("states", selection),
      handleSelection: () => {
        if (!page.hasEnded) history.replaceState(null, "", `${deviceHref(name)}?${query}`);
      },
    }, [hasRole("operator") && button("Describe", () => this.#askToDescribe()),
      button("Download CSV", () => saveCsv(this.#chart().selection)),
      button("Save a report", () => this.#askForReport())]);
  }

  show() {
    const { page, name } = this.#context;
    const isOperator = hasRole("operator");
    const isOwn = !this.#device.copy;
    const isChangeable = isOwn && mayChange(this.#device);
    const hasSwitches = Object.keys(this.#device.commands).length > 0;
    this.#render();
    const remedy = hasRole("owner") ? `. \`weft device set ${name} --private\` ends that` : "";
    page.show(this.#title, this.#alarms.element, this.#copy.element,
      !this.#device.private && el("p", { class: "notice" },
        sentence(`this device is public, so each node has its readings${remedy}`)),
      isOperator && hasSwitches && this.#switches.element,
      this.#search, this.#silence, this.#history.element,
      el("div", { class: "columns" },
        isChangeable && !hasSwitches && this.#switches.element,
        section("Alarms", isOperator
          && button("Set an alarm", () => askForAlarm(name, this.#history.quantities), "small"),
        this.#ruleList.element),
        isOwn && noteSection(page, name),
        isOwn && hasRole("owner") && this.#ownerSections(),
        !isOwn && this.#shareSection(),
        isOwn && isOperator
          && section("Rights", null, page.list(rightsPath(name), (all) => rightList(name, all))),
        isChangeable && section("Settings", this.#eraseButton(), this.#settings.element)));
    const reload = page.poll(POLL_MS, async () => {
      const filter = this.#search.value.trim();
      this.#device = await get(devicePath(name), { filter, sensors: true });
      this.#render();
    });
    this.#search.addEventListener("input", reload);
  }

  #shareSection() {
    const { page, name } = this.#context;
    /** @param {import("./shares.js").Share} share */
    const isThis = ({ device, partner, received }) =>
      received && name === `${partner}/${device === "*" ? name.split("/")[1] : device}`;
    return section("Shared with you", null,
      page.list("shares", (shares) => shareList(shares.filter(isThis), name)));
  }

  #ownerSections() {
    const { page, status, name } = this.#context;
    /** @param {import("./shares.js").Share} share */
    const isShared = ({ device, received }) => !received && [name, "*"].includes(device);
    /** @param {import("./sales.js").Sale} sale */
    const isSold = ({ terms, streams }) =>
      [terms, ...streams].some(({ stream }) => deviceOf(stream) === name);
    const sell = () => askToSell(name, this.#history.quantities);
    const canSell = this.#device.private && !status.demo_node;
    return [
      section("Shared with", button("Share", () => askToShare(this.#device, status), "small"),
        page.list("shares", (shares) => shareList(shares.filter(isShared), name))),
      !status.demo_node && section("For sale", canSell && button("Sell", sell, "small"),
        page.list("sales", (sales) => saleList(sales.filter(isSold)))),
      section("Who read and who switched", null,
        page.list(`${devicePath(name)}/accesses`, accessList)),
    ].filter(Boolean);
  }

  #render() {
    const device = this.#device;
    refresh(this.#title, el("h1", {}, titleOf(device)),
      device.copy ? [pill("", "Shared"), copyPill(device.copy)]
        : pill("", device.private ? "Private" : "Public"),
      !device.enabled && pill("warn", device.removed ? "Removed" : "Disabled"),
      hasRole("operator") && device.streams.length > 0 && el("div", { class: "row" },
        el("a", { class: "button small", href: valuesHref(device.name) }, "Names and units")));
    if (device.has_more_streams) this.#search.hidden = false;
    this.#silence.hidden = device.streams.length > 0;
    this.#history.show(quantitiesOf(device.streams));
    this.#alarms.show(device.alarms);
    this.#copy.show(device.copy);
    this.#ruleList.show(device.rules);
    this.#switches.show(device.commands);
    showStates(this.#switches.element, device.states);
    this.#settings.show({ ...device, streams: [], states: {} });
  }

  /** @param {Device["commands"]} commands */
  #switchSection(commands) {
    const rows = switches(this.#device.name, commands);
    return section("Switches", mayChange(this.#device)
      && [button("Add a switch", () => askForSwitch(this.#device), "small"),
        rows.length > 0 && button("Remove", () => askToRemoveSwitch(this.#device), "small")],
      rows.length ? rows : list([], "No switches. A switch sends a command, such as on or off."));
  }

  #chart() {
    if (!this.#history.shown) throw new Error("the chart has not loaded; retry when it appears");
    return this.#history.shown;
  }

  #askToDescribe() {
    const { quantities } = this.#history;
    return askToDescribe(this.#device.name, quantities[0], quantities);
  }

  #eraseButton() {
    const streams = () => [...new Set(this.#history.quantities.map(({ stream }) => stream))];
    return hasRole("owner") && this.#device.private
      && button("Erase readings", () => askToErase(this.#device.name, streams()), "small");
  }

  #askForReport() {
    const title = this.#device.shown_name ?? this.#device.name;
    askForReport(title, this.#chart(), this.#context.status.time_zone);
  }
}

/** @param {Access[]} accesses */
function accessList(accesses) {
  // The site's seller reads as the owner.
  const listed = accesses.filter(({ by, command }) => by.kind !== "owner" || command);
  const items = listed.map(({ time, by, stream, command }) => {
    const name = by.kind === "account" ? short(by.name, 11, 6) : by.name ?? "A guest";
    const deed = command ? `sent ${command.name} ${command.value ?? ""}`
      : `read ${stream ? topicOf(stream) : "a stream"}`;
    return item([by.kind === "owner" ? "You" : untrusted(name), " ", untrusted(deed)],
      [[when(time), command && RESULTS[command.result]].filter(Boolean).join(" · ")]);
  });
  if (!items.length) return list([], "Nobody yet. The list omits buyers, and your own reads.");
  return el("div", { class: "log", tabindex: 0, role: "group", "aria-label": "Newest accesses" },
    list(items, ""));
}

/** @type {(device: Device, status: Status) => HTMLElement} */
function settings({ name, shown_name, enabled, removed }, status) {
  if (removed) {
    const restore = () => ask("Restore this device", {
      fields: ["It gets a new token, and keeps its alarms, shares and sales."],
      action: "Restore",
      submit: () => replaceToken(status, name),
    });
    return list([item("Removed", [], button("Restore", restore, "small"))], "");
  }
  const rename = () => ask("Rename this device", {
    fields: [field("Name", { name: "title", value: shown_name ?? name, maxlength: 64 },
      "Its topics and its token stay.")],
    action: "Rename",
    submit: ({ title }) => changeDevice(name, { shown_name: title }),
  });
  const renew = () => askToReplaceToken(status, name);
  const disable = () => confirm("Disable this device?", "The site refuses its readings and its"
    + " commands until you enable it.", "Disable", () => changeDevice(name, { enabled: false }));
  const hide = () => confirm("Remove this device?", "Its token ends, and it leaves Home. Its"
    + " readings stay. So do its alarms, shares and sales, which an owner ends under Site.",
  "Remove device", async () => {
    await remove(devicePath(name));
    location.hash = "#/";
  });
  return list([
    item("Name", [`In topics: ${name}`], button("Rename", rename, "small")),
    item("Token", ["The password of the device. A new one comes with all its settings."],
      button("New token", renew, "small")),
    item(enabled ? "Enabled" : "Disabled", [`Its readings are ${enabled ? "stored" : "refused"}`],
      enabled ? button("Disable", disable, "small")
        : button("Enable", () => changeDevice(name, { enabled: true }), "small"),
      button("Remove", hide, "small")),
  ], "");
}
