// Switches: the commands of a device as buttons, and the form that defines one.
//
// A switch shows the result of its last command, and beside it the state that a reading has told.

import { el, refresh, replace } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";
import { call, changeDevice, statusOf } from "./api.js";
import { ask, field, menu, nameField, note, numberField, sideBySide, whileBusy } from "./forms.js";
import { capitalized, explain, plainName, when } from "./wording.js";

/** @import { Command, Device } from "./api.js" */
/** @typedef {{value: unknown, id: string, until: number}} Press */

/** More values than this get a menu instead of buttons. */
const BUTTONS_MAX = 4;
/** The expiry of a command and the wait for its answer. A request never leaves later. */
const COMMAND_MS = 15_000;
/** Times within which an equal press is a repeat: after any press, and after a lost answer. */
const DOUBLE_CLICK_MS = 500;
const RETRY_MS = 60_000;

/** @type {Record<string, string>} */
export const RESULTS = {
  sent: "sent", acknowledged: "received", answered: "answered", expired: "not delivered",
  refused: "refused", open: "may have arrived",
};

/**
 * Definitions for common relays. `id` is the name that the relay has in its own settings.
 * @type {Record<string, {label: string, define: (id: string) => object}>}
 */
const RELAYS = {
  Tasmota: {
    label: "Topic in Tasmota",
    define: (id) =>
      ({ topic: `cmnd/${id}/POWER`, answer: `stat/${id}/RESULT`, values: ["ON", "OFF"] }),
  },
  "Shelly Plus or Pro": {
    label: "MQTT prefix of the Shelly",
    define: (id) => ({ topic: `${id}/command/switch:0`, answer: `${id}/status/switch:0`,
      values: ["on", "off"] }),
  },
  "Shelly, first generation": {
    label: "ID of the Shelly",
    define: (id) => ({ topic: `shellies/${id}/relay/0/command`, values: ["on", "off"] }),
  },
  Zigbee2MQTT: {
    label: "Friendly name in Zigbee2MQTT",
    define: (id) => ({ topic: `zigbee2mqtt/${id}/set`, answer: `zigbee2mqtt/${id}`,
      payload: '{"state":"{value}"}', values: ["ON", "OFF"] }),
  },
};

/**
 * @param {string} device
 * @param {Record<string, Command>} commands
 * @param {string} [secret] of a guest's link
 */
export const switches = (device, commands, secret) =>
  Object.entries(commands).map(([name, command]) => switchRow(device, name, command, secret));

/**
 * Updates the switches within `element`, which keep their focus and their last result.
 * @type {(element: HTMLElement, states: Device["states"]) => void}
 */
export function showStates(element, states) {
  for (const row of element.querySelectorAll(".switch")) {
    const name = row.getAttribute("data-name") ?? "";
    const state = Object.hasOwn(states, name) ? states[name] : undefined;
    refresh(row.querySelector(".state"),
      state && [el("b", {}, untrusted(state.text)), ` at ${when(state.time)}`]);
    for (const choice of row.querySelectorAll("button[value]")) {
      choice.ariaPressed = state ? String(choice.getAttribute("value") === state.value) : null;
    }
  }
}

/** @type {(device: string, name: string, command: Command, secret?: string) => HTMLElement} */
function switchRow(device, name, command, secret) {
  const path = secret === undefined ? "commands" : "guest/commands";
  const status = el("small", { class: "hint", role: "status" });
  const label = `${name} of ${device}`;
  const row = el("form", { class: "switch", "aria-label": label, "data-name": name },
    el("span", {}, name, " ", el("small", { class: "hint state" })),
    el("div", { class: "row" }, controlsOf(name, command)), status);
  /** The last press. A repeat before `until` has its id. @type {Press | undefined} */
  let last;
  row.addEventListener("submit", (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const value = new FormData(row, event.submitter).get("value");
    // With the same id, neither a double click nor a retry after a lost answer switches twice.
    const id = last?.value === value && Date.now() < last.until ? last.id : crypto.randomUUID();
    const press = { value, id, until: Date.now() + DOUBLE_CLICK_MS };
    // Each press has its own text, so that a late result cannot replace a newer one.
    const result = el("span", {}, "Sending …");
    whileBusy(event.submitter ?? row, async () => {
      last = press;
      replace(status, result);
      const signal = AbortSignal.timeout(COMMAND_MS);
      const body = { device, name, value, id };
      const report = await call("POST", path, { body, secret, signal });
      replace(result, `${value ?? name}: ${RESULTS[report.result]} at ${when(Date.now())} `,
        report.answer && untrusted(report.answer));
    }, (error) => {
      if (statusOf(error) === 0) press.until = Date.now() + RETRY_MS;
      replace(result, el("span", { class: "wrong" }, `At ${when(Date.now())}: `, explain(error)));
    });
  });
  return row;
}

/** @type {(name: string, command: Command) => HTMLElement[]} */
function controlsOf(name, { values = [], range, step }) {
  const send = el("button", { class: "button" }, "Send");
  const attributes = { name: "value", "aria-label": name, required: true };
  if (range) {
    const [min, max] = range.split("..");
    const limits = { min, max, step: step ?? "any", placeholder: `${min} to ${max}` };
    return [el("input", { ...attributes, ...limits, type: "number" }), send];
  }
  if (values.length > BUTTONS_MAX) {
    return [el("select", attributes, values.map((value) => el("option", { value }, value))), send];
  }
  if (!values.length) return [send];
  return values.map((value) =>
    el("button", { class: "button", name: "value", value }, capitalized(value.toLowerCase())));
}

/** @param {Device} device */
export function askForSwitch(device) {
  const kinds = [["words", "Buttons, such as on and off"], ["range", "A number"],
    ...Object.keys(RELAYS).map((kind) => [kind, `Relay: ${kind}`])];
  /** @param {string} kind */
  const fieldsOf = (kind) => {
    if (kind in RELAYS) return field(RELAYS[kind].label, { name: "id", required: true });
    return [
      kind === "words"
        ? field("Buttons", { name: "words", value: "on, off" }, "Leave it empty for one button.")
        : sideBySide(numberField("Lowest", "min", { required: true }),
          numberField("Highest", "max", { required: true })),
      field("MQTT topic", { name: "topic" }, "The topic to which the device listens. If empty:"
        + ` dn/${device.name}/command/ and the name of the switch.`),
      field("Message", { name: "payload", placeholder: "{value}" },
        "Optional. The chosen value replaces {value}."),
    ];
  };
  ask("Add a switch", {
    fields: [nameField({ value: "power" }),
      menu("Kind", "kind", kinds, fieldsOf)],
    action: "Add switch",
    submit: async ({ name: title, kind, id, words = "", min, max, topic, payload }) => {
      const name = plainName(title);
      if (Object.hasOwn(device.commands, name)) {
        throw new Error(`the device has a switch ${name}; choose another name, or remove it first`);
      }
      const definition = RELAYS[kind]?.define(id) ?? {
        topic: topic || undefined,
        payload: payload || undefined,
        values: words.split(",").map((word) => word.trim()).filter(Boolean),
        range: min && `${min}..${max}`,
      };
      await changeDevice(device.name, { commands: { [name]: definition } });
    },
  });
}

/** @param {Device} device */
export const askToRemoveSwitch = (device) => ask("Remove a switch", {
  fields: [menu("Switch", "name", Object.keys(device.commands).map((name) => [name, name])),
    note("Guests and partners lose it too.")],
  action: "Remove switch",
  isDangerous: true,
  submit: ({ name }) => changeDevice(device.name, { commands: { [name]: null } }),
});
