// Names and units: the page that describes all values of a device, and the dialog for one value.
//
// Invariant: a form sends only the properties that were changed in it, so it undoes nobody's work.

import { el, empty, replace } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";
import { seriesKey } from "../streams/readings.js";
import { findDevice, get, post } from "./api.js";
import {
  ask, button, field, form, menu, note, numberField, section, sideBySide,
} from "./forms.js";
import { showNotice } from "./login.js";
import { DIAGNOSTIC_ORDER, byName, quantitiesOf } from "./quantities.js";
import { counted, deviceHref, sentence, titleOf } from "./wording.js";

/** @import { Device } from "./api.js" */
/** @import { Quantity } from "./quantities.js" */
/**
 * @typedef {{stream: string, field?: string, tags?: Record<string, string>}} Selector
 * @typedef {Selector & {home?: boolean, overdue_after_ms?: number}} Description
 * @typedef {{element: HTMLElement, patches: () => Selector[]}} Editor
 * @typedef {Editor & {suggest: () => void}} ValueEditor
 */

const MINUTE_MS = 60_000;
const WORDS_MAX = 16;
/** The site lists no more streams of one device. */
const STREAMS_MAX = 300;

/**
 * The name of each common field of Zigbee2MQTT, with its unit or with its words for 1 and 0.
 * @type {Map<string, string[]>}
 */
const USUAL = new Map([
  ["temperature", ["Temperature", "°C"]], ["humidity", ["Humidity", "%"]],
  ["pressure", ["Pressure", "hPa"]], ["co2", ["CO₂", "ppm"]], ["battery", ["Battery", "%"]],
  ["illuminance", ["Light", "lx"]], ["power", ["Power", "W"]], ["energy", ["Energy", "kWh"]],
  ["current", ["Current", "A"]], ["contact", ["Contact", "closed", "open"]],
  ["water_leak", ["Water", "leak", "dry"]], ["occupancy", ["Motion", "detected", "clear"]],
  ["smoke", ["Smoke", "detected", "clear"]],
]);

/** @type {(element: HTMLElement) => HTMLInputElement} */
const inputOf = (element) => /** @type {HTMLInputElement} */ (element.querySelector("input"));

/** @param {HTMLElement} element */
const textOf = (element) => inputOf(element).value.trim();

/** @type {(label: string, isChecked: boolean) => HTMLElement} */
const tick = (label, isChecked) =>
  el("label", { class: "check" }, el("input", { type: "checkbox", checked: isChecked }), label);

/** The properties of `now` that differ from `before`. @type {(before: any, now: any) => object} */
const changes = (before, now) => Object.fromEntries(Object.entries(now)
  .filter(([name, value]) => JSON.stringify(value) !== JSON.stringify(before[name])));

/** @type {(selectors: Selector[], changed: object) => Selector[]} */
const patchesOf = (selectors, changed) =>
  (Object.keys(changed).length ? selectors.map((selector) => ({ ...selector, ...changed })) : []);

/** The states that need a word: those that have one or were sent, and their opposites. */
function statesOf(/** @type {Quantity[]} */ quantities) {
  const spellings = new Map([["true", "1"], ["false", "0"]]);
  const words = new Map(quantities[0].states.map(([state, word]) =>
    [spellings.get(state) ?? state, word]));
  const sent = quantities.map(({ value }) => (value.text ?? String(value.value ?? "")).trim());
  const pairs = [["1", "0"], ["ON", "OFF"], ["on", "off"], ["open", "closed"]];
  const opposites = pairs.filter((pair) => pair.some((state) => sent.includes(state))).flat();
  const states = [...new Set([...words.keys(), ...opposites, ...sent])].filter(Boolean);
  return states.slice(0, WORDS_MAX).map((state) => [state, words.get(state) ?? ""]);
}

/**
 * The fields for one value of several sensors. They begin with the description of the first one.
 * @type {(quantities: Quantity[], selector: Selector) => ValueEditor}
 */
function valueEditor(quantities, selector) {
  const [first] = quantities;
  const isNamed = !first.value.name.startsWith(first.name);
  const name = field("Name",
    { value: isNamed && first.name, placeholder: first.value.name, maxlength: 64 });
  const unit = field("Unit", { value: first.unit, maxlength: 16, autocapitalize: "off" });
  const meanings = new Map([["1", "1 (true)"], ["0", "0 (false)"]]);
  const words = new Map(statesOf(quantities).map(([state, value]) => {
    const label = `Word for ${meanings.get(state) ?? state}`;
    return [state, field(label, { value, maxlength: 64, autocapitalize: "off" })];
  }));
  const home = tick("Show on Home", first.isOnHome);
  const kinds = [["number", "Number"], ["state", "State"]];
  const kindMenu = menu("Kind", "", first.isState ? kinds.toReversed() : kinds);
  const kind = /** @type {HTMLSelectElement} */ (kindMenu.querySelector("select"));
  const fields = sideBySide();
  const draw = () =>
    replace(fields, name, kind.value === "state" ? [...words.values()] : unit, kindMenu, home);
  kind.addEventListener("change", () => {
    draw();
    kind.focus();
  });
  draw();

  const read = () => {
    const given = [...words].map(([state, it]) => [state, textOf(it)]).filter(([, word]) => word);
    const hasWords = kind.value === "state" && given.length > 0;
    return { name: textOf(name) || null, unit: textOf(unit) || null, kind: kind.value,
      words: hasWords ? Object.fromEntries(given) : null, home: inputOf(home).checked };
  };
  const before = read();
  const suggest = () => {
    const [usual, ...rest] = USUAL.get(first.value.name) ?? [];
    const targets = first.isState ? [words.get("1"), words.get("0")] : [unit];
    if (!usual || rest.length !== targets.length) return;
    inputOf(name).value ||= usual;
    targets.forEach((target, at) => target && (inputOf(target).value ||= rest[at]));
  };
  const patches = () => {
    const now = read();
    const changed = changes(before, now);
    // A name or a unit would bring a measurement to Home, although its box is empty.
    const staysOff = ("name" in changed || "unit" in changed) && !now.home
      && first.order < DIAGNOSTIC_ORDER;
    return patchesOf([selector], staysOff ? { ...changed, home: false } : changed);
  };
  return { element: fields, suggest, patches };
}

/** @type {(stored: Description[], selector: Selector) => Description | undefined} */
const storedFor = (stored, { stream, field: name, tags = {} }) => stored.find((it) =>
  it.stream === stream && it.field === name && seriesKey(it.tags ?? {}) === seriesKey(tags));

/** The descriptions of a value's own stream, which precede that of its device. */
const ownOf = (/** @type {Description[]} */ stored, /** @type {Quantity} */ quantity) =>
  stored.find(({ stream, field: name, tags = {} }) => stream === quantity.stream
    && (name ?? stream.split("/").at(-1)) === quantity.value.name
    && Object.entries(tags).every(([tag, text]) => quantity.tags[tag] === text));

/**
 * The selector for one field of all sensors of a device, also of later ones.
 * @type {(device: string, quantities: Quantity[], stored: Description[]) => Selector}
 */
function selectorOfAll(device, quantities, stored) {
  const own = quantities.length === 1 && ownOf(stored, quantities[0]);
  if (own) return { stream: own.stream, field: own.field, tags: own.tags };
  return { stream: `${device}/#`, field: quantities[0].value.name };
}

/** @type {(device: string, all: Quantity[], stored: Description[]) => ValueEditor} */
function fieldRow(device, all, stored) {
  const exceptions = all.length > 1 ? all.filter((it) => ownOf(stored, it)) : [];
  const quantities = [...new Set([...all.filter((it) => !exceptions.includes(it)), ...all])];
  const editor = valueEditor(quantities, selectorOfAll(device, all, stored));
  const sensors = new Set(all.map(({ sensor }) => sensor)).size;
  const hints = [`now ${quantities[0].text}`, sensors > 1 && counted(sensors, "sensor"),
    exceptions.length > 0 && `${exceptions.length} with a description of their own`];
  const { name } = all[0].value;
  const element = el("div", { class: "described", role: "group", "aria-label": name },
    el("p", {}, el("code", {}, untrusted(name)),
      el("small", { class: "hint" }, untrusted(hints.filter(Boolean).join(" · ")))),
    editor.element);
  return { ...editor, element };
}

/** @type {(topic: string, quantities: Quantity[], stored: Description[]) => Editor} */
function sensorRow(topic, quantities, stored) {
  const readings = [...new Set(quantities.map(({ reading }) => reading))];
  const selectors = readings.map(({ stream, tags }) => ({ stream, tags }));
  const { sensor, default_sensor: unnamed } = readings[0];
  const value = sensor !== unnamed && sensor;
  const name = field(topic, { value, placeholder: topic, maxlength: 64, enterkeyhint: "next" },
    untrusted(`${quantities[0].name} ${quantities[0].text}`));
  const home = tick("Home", selectors.some((it) => storedFor(stored, it)?.home !== false));
  inputOf(home).ariaLabel = `Show ${topic} on Home`;
  const read = () => ({ sensor: textOf(name) || null, home: inputOf(home).checked ? null : false });
  const before = read();
  return { element: el("div", { class: "named" }, name, home),
    patches: () => patchesOf(selectors, changes(before, read())) };
}

/** Enter goes on to the next name, so that a phone keeps its keyboard. @param {Editor[]} rows */
function sensorList(rows) {
  const inputs = rows.map(({ element }) => inputOf(element));
  inputs.forEach((input, at) => input.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !inputs[at + 1]) return;
    event.preventDefault();
    inputs[at + 1].focus();
  }));
  return el("div", { class: "inside names" }, rows.map(({ element }) => element));
}

/** Two sensors with one name would share a tile and their messages. @param {Editor[]} rows */
function requireDistinctNames(rows) {
  const nameOf = (/** @type {Editor} */ { element }) =>
    textOf(element) || inputOf(element).placeholder;
  for (const [name, same] of Map.groupBy(rows, nameOf)) {
    if (same.length > 1 && same.some((row) => row.patches().length)) {
      throw new Error(`several sensors have the name "${name}"; give each one its own`);
    }
  }
}

/** @type {(device: string, stored: Description[]) => Editor} */
function overdueEditor(device, stored) {
  const selector = { stream: `${device}/#` };
  const limit = storedFor(stored, selector)?.overdue_after_ms;
  const minutes = numberField("Mark as overdue after (minutes)", "",
    { min: 0, value: limit === undefined ? "" : limit / MINUTE_MS, placeholder: "automatic" });
  const toMs = () => Math.round(Number(textOf(minutes)) * MINUTE_MS);
  const read = () => ({ overdue_after_ms: textOf(minutes) ? toMs() : null });
  const before = read();
  const element = el("div", { class: "inside" }, minutes, note("0 means never. The automatic limit"
    + " is four usual pauses, and at least two hours. For a message, set an alarm on silence."));
  return { element, patches: () => patchesOf([selector], changes(before, read())) };
}

/** @type {(device: Device, stored: Description[]) => HTMLElement} */
function deviceForm({ name, streams }, stored) {
  const quantities = quantitiesOf(streams).filter(({ value }) => value.name);
  const fields = [...Map.groupBy(quantities, ({ value }) => value.name).values()]
    .sort(([a], [b]) => a.order - b.order || byName(a.value.name, b.value.name));
  const values = fields.map((all) => fieldRow(name, all, stored));
  const isMain = fields.map((all) => all.some((it) => it.isOnHome || it.order < DIAGNOSTIC_ORDER));
  const further = values.filter((_, at) => !isMain[at]).map(({ element }) => element);
  const bySensor = Map.groupBy(quantities.filter(({ sensor }) => sensor !== null),
    ({ reading }) => reading.default_sensor ?? reading.sensor ?? "");
  const sensors = [...bySensor].sort(([a], [b]) => byName(a, b))
    .map(([topic, all]) => sensorRow(topic, all, stored));
  const overdue = overdueEditor(name, stored);
  const suggest = () => values.forEach((row) => row.suggest());
  return form({
    fields: [
      section("Values", fields.some(([{ value }]) => USUAL.has(value.name))
        && button("Fill in the usual ones", suggest, "small"),
      values.filter((_, at) => isMain[at]).map(({ element }) => element),
      further.length > 0 && el("details", { class: "further" },
        el("summary", {}, counted(further.length, "further value")), further)),
      sensors.length > 0 && section("Sensors", null, sensorList(sensors)),
      section("Overdue sensors", null, overdue.element),
      streams.length >= STREAMS_MAX && note(sentence("this device has further streams. The values"
        + " apply to them too, and `weft value set` names their sensors")),
    ].filter(Boolean),
    action: "Save",
    submit: async () => {
      requireDistinctNames(sensors);
      await post("descriptions", [...values, ...sensors, overdue].flatMap((it) => it.patches()));
      location.hash = sensors.length ? "#/" : deviceHref(name);
    },
  }, el("a", { class: "button", href: deviceHref(name) }, "Cancel"));
}

/** @param {import("./app.js").Context} context */
export async function showValues({ page, name }) {
  const [device, stored] =
    await page.require(() => Promise.all([findDevice(name), get("descriptions")]));
  if (!device) return showNotice(page, "No such device", el("a", { href: "#/" }, "Go to Home"));
  page.show(
    el("div", { class: "title" }, el("h1", {}, "Names and units"),
      el("p", { class: "lead" }, el("a", { href: deviceHref(name) }, titleOf(device)))),
    note("Pages, messages and reports use them. So do guests, partners and buyers of this device."
      + " Enter the unit that the sensor sends. Only agreements convert it."),
    device.streams.length ? el("div", { class: "describe" }, deviceForm(device, stored))
      : el("section", { class: "panel" }, empty("No readings", "Come back when it sends.")));
}

/** @type {(device: string, quantity: Quantity, all: Quantity[]) => Promise<void>} */
export async function askToDescribe(device, quantity, all) {
  const stored = await get("descriptions");
  const { stream, tags, value } = quantity;
  const same = all.filter((it) => it.value.name === value.name);
  const selector = same.length > 1 ? { stream, tags, field: value.name }
    : selectorOfAll(device, same, stored);
  const editor = valueEditor([quantity], selector);
  ask("Describe this value", {
    fields: [
      el("p", {}, el("b", {}, untrusted(quantity.title)), el("small", { class: "hint" },
        untrusted(`The field ${value.name} of ${stream}, now ${quantity.text}`))),
      editor.element,
      same.length > 1 && note("This applies to no other sensor. Under Names and units, you describe"
        + " all at once."),
    ],
    action: "Save",
    submit: async () => void await post("descriptions", editor.patches()),
  });
}
