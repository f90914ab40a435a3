// Tiles of Home: one for a device, or a group with one for each sensor behind a bridge.

import { el, refresh, replace } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { note } from "./forms.js";
import { slot } from "./page.js";
import { ageOf, figureOf, newestOfEach, quantitiesOf, selectorOf } from "./quantities.js";
import { copyPill } from "./received.js";
import { hasRole } from "./session.js";
import { showStates, switches } from "./switches.js";
import { counted, deviceHref, titleOf, valuesHref } from "./wording.js";

/** @import { Device } from "./api.js" */
/** @import { Quantity } from "./quantities.js" */
/**
 * @typedef {object} Sensor
 * @property {string | null} name null for the device itself
 * @property {Quantity} [lead] the value that its page opens with
 * @property {Quantity[]} shown
 * @property {Device["commands"]} commands
 * @property {boolean} hasAlarm
 * @property {boolean} isOverdue
 */

const TILE_SWITCHES = 3;

/** @param {Device} device */
export const isBridge = ({ streams }) => streams.some(({ sensor }) => sensor !== null);

/**
 * The sensors of a device. Those that need attention come first.
 * @type {(device: Device) => Sensor[]}
 */
function sensorsOf(device) {
  const groups = Map.groupBy(quantitiesOf(device.streams), ({ sensor }) => sensor);
  const commands = device.enabled && hasRole("operator") ? Object.entries(device.commands) : [];
  /** @param {string} command */
  const sensorOf = (command) => device.states[command]?.sensor ?? null;
  const sensors = [...new Set([null, ...groups.keys()])].map((name) => {
    const quantities = groups.get(name) ?? [];
    const shown = newestOfEach(quantities.filter(({ isOnHome }) => isOnHome));
    const own = commands.filter(([command]) => sensorOf(command) === name);
    return {
      name,
      lead: quantities[0],
      shown,
      commands: Object.fromEntries(own.slice(0, TILE_SWITCHES)),
      hasAlarm: quantities.some(({ reading }) => reading.has_alarm),
      isOverdue: device.enabled && shown.some(({ reading }) => reading.overdue),
    };
  });
  /** @param {Sensor} sensor */
  const urgency = ({ hasAlarm, isOverdue }) => 2 * Number(hasAlarm) + Number(isOverdue);
  return sensors.sort((a, b) => urgency(b) - urgency(a));
}

/** @param {Device} device */
const pillsOf = ({ enabled, private: isPrivate, copy }) => [!enabled && pill("warn", "Disabled"),
  !isPrivate && pill("", "Public"), copy && (copyPill(copy) || pill("", "Shared"))].filter(Boolean);

class Tile {
  #head = el("header");
  #values = el("div", { class: "quantities" });
  #controls;
  #heading;

  /**
   * @param {string} device
   * @param {"h2" | "h3"} heading
   */
  constructor(device, heading) {
    this.#heading = heading;
    this.#controls =
      slot((/** @type {Device["commands"]} */ commands) => switches(device, commands));
    this.element =
      el("article", { class: "panel device" }, this.#head, this.#values, this.#controls.element);
  }

  /** @type {(device: Device, sensor: Sensor, pills: unknown[]) => void} */
  show(device, { name, lead, shown, commands, hasAlarm, isOverdue }, pills) {
    this.element.classList.toggle("alarmed", hasAlarm);
    this.element.classList.toggle("overdue", isOverdue);
    const query = name !== null && lead ? `?${new URLSearchParams(selectorOf(lead))}` : "";
    const link = el("a", { href: deviceHref(device.name) + query },
      name === null ? titleOf(device) : untrusted(name));
    refresh(this.#head, el(this.#heading, {}, link), hasAlarm && pill("bad", "Alarm"), pills);
    const readings = shown.map(({ reading }) => reading).sort((a, b) => b.time - a.time);
    const dated = readings.find(({ overdue }) => overdue) ?? readings[0];
    refresh(this.#values, shown.map((it) => el("div", { class: "quantity" },
      el("small", { class: "hint" }, untrusted(it.name)), " ", figureOf(it))),
    dated && ageOf({ ...dated, overdue: isOverdue }),
    !device.streams.length && note("No reading yet"));
    this.#controls.show(commands);
    showStates(this.element, device.states);
  }
}

/** The tile of a device with one sensor. @param {string} name */
export function deviceTile(name) {
  const tile = new Tile(name, "h2");
  /** @param {Device} device */
  const show = (device) =>
    tile.show(device, { ...sensorsOf(device)[0], hasAlarm: device.has_alarm }, pillsOf(device));
  return { element: tile.element, show };
}

/** The heading of a bridge, and the tiles of its sensors. @param {string} name */
export function bridgeGroup(name) {
  const head = el("header");
  const grid = el("div", { class: "devices" });
  /** @type {Map<string | null, Tile>} */
  let tiles = new Map();
  /** @type {(device: Device, filter: string) => void} */
  const show = (device, filter) => {
    /** @param {string | null} text */
    const isFound = (text) => text?.toLowerCase().includes(filter.toLowerCase());
    const all = sensorsOf(device);
    const visible = all.filter(({ shown, commands, hasAlarm }) =>
      shown.length > 0 || hasAlarm || Object.keys(commands).length > 0);
    // The site selects streams, and one stream can have many sensors.
    const isNarrowed =
      ![name, device.shown_name].some(isFound) && all.some((it) => isFound(it.name));
    const sensors = isNarrowed ? visible.filter((it) => isFound(it.name)) : visible;
    if (JSON.stringify([...tiles.keys()]) !== JSON.stringify(sensors.map((it) => it.name))) {
      tiles = new Map(sensors.map((it) => [it.name, tiles.get(it.name) ?? new Tile(name, "h3")]));
      replace(grid, [...tiles.values()].map(({ element }) => element));
    }
    sensors.forEach((sensor) => tiles.get(sensor.name)?.show(device, sensor, []));
    const hidden = all.filter((it) => it.name !== null && !visible.includes(it)).length;
    const overdue = sensors.filter(({ isOverdue }) => isOverdue).length;
    const count = [counted(sensors.filter((it) => it.name !== null).length, "sensor"),
      hidden > 0 && `${hidden} more not on Home`, device.has_more_streams && "search for more"];
    refresh(head, el("h2", {}, el("a", { href: deviceHref(name) }, titleOf(device))),
      el("span", { class: "note" }, count.filter(Boolean).join(", ")),
      device.has_alarm && pill("bad", "Alarm"), overdue > 0 && pill("warn", `${overdue} overdue`),
      pillsOf(device), hasRole("operator")
        && el("a", { class: "button small", href: valuesHref(name) }, "Names and units"));
  };
  return { element: el("section", { class: "bridge" }, head, grid), show };
}
