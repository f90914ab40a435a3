// Alarms: the open ones on Home and on the page of a device, the rules, and the forms of a rule.

import { el } from "../shared/dom.js";
import { exactSpan, pill, span, untrusted, whole } from "../shared/words.js";
import { call, get, post, remove } from "./api.js";
import {
  ask, button, confirm, field, item, list, menu, note, numberField, optionalNumber, section,
  sideBySide, toast,
} from "./forms.js";
import { chosenQuantity, valueMenu, withUnit } from "./quantities.js";
import { receiverChoice } from "./receivers.js";
import { hasRole } from "./session.js";
import { counted, deviceOf, plainName, sentence, topicOf, when } from "./wording.js";

/** @import { Values } from "./forms.js" */
/**
 * @typedef {{above: number | null, below: number | null, is?: string[], is_not?: string[],
 *   silence_ms: number | null, raise_after_ms: number, recover_after_ms: number}} Conditions
 * @typedef {{stream: string, tags: Record<string, string>}} Sensor
 * @typedef {{incident: number, title: string, text: string, cause: string, start: number | null,
 *   acknowledged_by: string | null, recovering: boolean, when: Conditions}} Alarm
 * @typedef {{first: Alarm[], count: number}} OpenAlarms
 */
/**
 * @typedef {object} Rule
 * @property {Sensor & {name: string, fields: string[], when: Conditions}} rule
 * @property {number} open_count
 * @property {string[]} problems
 * @property {{name: string, named: boolean, problem: string | null}[]} receivers
 * @property {boolean} to_all
 * @property {{every_ms: number, to: string[]} | null} reminders
 * @property {number | null} paused_until
 */

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const REMINDERS_MS = [5, 15, 30, 60, 240].map((minutes) => minutes * MINUTE_MS);
const PAUSES_MS = [1, 2, 4, 12, 24, 72, 168].map((hours) => hours * HOUR_MS);

/** @param {number} ms */
export const duration = (ms) => span(ms > 1000 ? Math.round(ms / 1000) * 1000 : ms)
  .replace(/ 0 \w+$/, "");

/** @param {number} id */
export const incidentHref = (id) => `#/incident/${id}`;

/** @param {string} name */
const pathOf = (name) => `alarms/${encodeURIComponent(name)}`;

/** @param {string | undefined} minutes */
const toMs = (minutes) => Math.round(Number(minutes) * MINUTE_MS) || undefined;

/** @type {(when: Conditions) => string} */
const conditionText = ({ above, below, is, is_not: isNot, silence_ms: silence }) => [
  above !== null && `above ${above}`,
  below !== null && `below ${below}`,
  is?.join(" or "),
  isNot && `not ${isNot.join(" or ")}`,
  silence !== null && `silent for ${exactSpan(silence)}`,
].filter(Boolean).join(" or ");

/** @type {(sensor: Sensor, fields: string[], device: string) => string} */
const subjectOf = ({ stream, tags }, fields, device) => [topicOf(stream, device),
  ...fields.filter((name) => !stream.endsWith(`/${name}`)), ...Object.values(tags),
].join(" · ");

/** @param {Alarm} alarm */
function alarmItem(alarm) {
  const { incident, title, text, cause, start, acknowledged_by: person, recovering } = alarm;
  const link = el("a", { href: incidentHref(incident) }, untrusted(title));
  // The word of a state can be a noun, such as "leak".
  const [present, lasting, what] = cause === "state"
    ? [" reports ", " has reported ", untrusted(`"${text}"`)]
    : [" is ", " has been ", untrusted(text)];
  const state = start === null ? [present, what] : [lasting, what, ` since ${when(start)}`];
  return item([link, ...state], [
    person && ["Acknowledged by ", untrusted(person)],
    recovering && `The value is good again. The alarm ends after ${exactSpan(
      alarm.when.recover_after_ms)} of good readings.`,
  ]);
}

/** @param {OpenAlarms} alarms */
export function openAlarms({ first, count }) {
  if (count === 0) return null;
  const items = first.map(alarmItem);
  if (count > items.length) {
    items.push(item(el("a", { href: "#/alarms" }, `${whole(count - items.length)} more`), []));
  }
  // The site lists the alarms that nobody has acknowledged first.
  const waiting = first.filter((alarm) => !alarm.acknowledged_by).length;
  const folded = waiting < first.length && count - waiting > 1 ? items.splice(waiting) : [];
  return el("div", { class: `open-alarms ${waiting ? "" : "handled"}`, role: "alert" },
    section(counted(count, "open alarm"), null, items.length > 0 && list(items, ""),
      folded.length > 0 && el("details", { class: "further" },
        el("summary", {}, `${whole(count - waiting)} acknowledged`), list(folded, ""))));
}

/** @type {(rules: Rule[], device?: string) => HTMLElement} */
export const ruleList = (rules, device) => list(rules.map((listed) => ruleItem(listed, device)),
  "No alarms. An alarm tells you when a value leaves its limits, or a device falls silent.");

/**
 * @param {Rule} listed
 * @param {string} [device] the one whose page shows the rule
 */
function ruleItem(listed, device) {
  const { rule, open_count, problems, receivers, reminders, paused_until: pausedUntil } = listed;
  const path = pathOf(rule.name);
  const name = device && rule.stream.startsWith(`${device}/`) ? device : deviceOf(rule.stream);
  const owner = name === device ? "" : `${name}: `;
  const subject = subjectOf(rule, rule.fields, name).replace(/^[*#]$/, "Any value");
  const title = `${owner}${subject} is ${conditionText(rule.when)}`;
  const troubles = [...problems, ...failuresOf(listed)]
    .map((text) => el("span", { class: "wrong" }, sentence(text)));
  const test = async () => {
    const failures = failuresOf(await post(`${path}/tests`));
    if (failures.length) throw new Error(failures.join("; "));
    toast("The test message was delivered.");
  };
  const askToRemove = () => confirm("Remove this alarm?", `${title}. Its incidents stay in the`
    + " history.", "Remove alarm", () => remove(path));
  return item(untrusted(title),
    [receivers.map((it) => it.name).join(", ") || "Only in this console",
      rule.when.raise_after_ms > 0 && `After ${exactSpan(rule.when.raise_after_ms)}`,
      reminders && [`Reminds every ${exactSpan(reminders.every_ms)}`, ...reminders.to]
        .join(", also "),
      ...troubles],
    open_count > 0 && pill("bad", "Alarm"),
    pausedUntil !== null && pill("warn", `Paused until ${when(pausedUntil)}`),
    hasRole("operator") && [
      receivers.length > 0 && button("Test", test, "small"),
      button("Edit", () => askToEdit(listed, title), "small"),
      pausedUntil === null ? button("Pause", () => askToPause(rule.name), "small")
        : button("Resume", () => remove(`${path}/pause`), "small"),
      button("Remove", askToRemove, "small")]);
}

/** @param {Rule} rule */
const failuresOf = ({ receivers }) =>
  receivers.flatMap(({ name, problem }) => (problem ? `${name}: ${problem}` : []));

/** @param {string} name of the rule */
export const askToPause = (name) => ask(`Pause the rule ${name}`, {
  fields: [
    menu("For", "for_ms", PAUSES_MS.map((ms) => [String(ms), exactSpan(ms)])),
    note("The rule sends no alarms for any of its sensors, but still records their incidents."
      + " At the end, it reports those that are open."),
  ],
  action: "Pause rule",
  submit: async (values) => {
    const paused = await post(`${pathOf(name)}/pause`, { for_ms: Number(values.for_ms) });
    toast(`The rule is paused until ${when(paused.paused_until)}.`);
  },
});

/**
 * @param {string} device
 * @param {import("./quantities.js").Quantity[]} quantities the first one is proposed
 */
export async function askForAlarm(device, quantities) {
  const delivery = await deliveryChoice();
  ask("Set an alarm", {
    fields: [
      valueMenu(quantities, conditionFields, "Any value of this device"),
      timeFields(),
      ...delivery.fields,
    ],
    action: "Set alarm",
    submit: async (values) => {
      const quantity = chosenQuantity(quantities, values);
      const stream = quantity?.stream ?? `${device}/*`;
      const conditions = { ...readConditions(values), is: values.state ? [values.state] : [] };
      const fields = quantity?.value.name ? [quantity.value.name] : [];
      const name = await freeName(stream);
      const rule = { name, stream, tags: quantity?.tags, fields, when: conditions };
      await post("alarms", { rule, ...delivery.read(values) });
    },
  });
}

/** @param {import("./quantities.js").Quantity} [quantity] */
function conditionFields(quantity) {
  if (!quantity?.isState) {
    return sideBySide(numberField(withUnit("Above", quantity), "above"),
      numberField(withUnit("Below", quantity), "below"));
  }
  const options = [...quantity.states, ["", "No alarm for a state"]];
  return quantity.states.length > 1 ? menu("Is", "state", options)
    : field("Is", { name: "state", placeholder: "open" });
}

/**
 * @param {Rule} listed
 * @param {string} title
 */
async function askToEdit(listed, title) {
  const { rule } = listed;
  const { above, below, is, is_not: isNot, recover_after_ms: recoverMs } = rule.when;
  const delivery = await deliveryChoice(listed);
  const unnamed = listed.receivers.filter(({ named }) => !named).map(({ name }) => name);
  const states = is ?? isNot;
  ask("Edit the alarm", {
    fields: [
      note(untrusted(title), ". Open incidents stay open, and are not reported again."),
      states && field(is ? "Is" : "Is not", { name: "states", value: states.join(", ") },
        "Separate several states with commas."),
      (!states || above !== null || below !== null) && sideBySide(
        numberField("Above", "above", { value: String(above ?? "") }),
        numberField("Below", "below", { value: String(below ?? "") })),
      timeFields(rule.when),
      numberField("Ends after good readings of (minutes)", "recover",
        { min: 0, required: true, value: String(recoverMs / MINUTE_MS) }),
      unnamed.length > 0 && el("label", { class: "check" },
        el("input", { type: "checkbox", name: "keep", checked: true }),
        el("span", {}, "Keep sending to ", untrusted(unnamed.join(", ")))),
      ...delivery.fields,
    ],
    action: "Save alarm",
    submit: async (values) => {
      // A state can have a comma itself.
      const typed = values.states === states?.join(", ") ? states
        : values.states.split(",").map((state) => state.trim()).filter(Boolean);
      const conditions = { ...readConditions(values), [is ? "is" : "is_not"]: typed,
        recover_after_ms: toMs(values.recover) ?? 0 };
      const body = { rule: { ...rule, when: conditions }, keep_unnamed: "keep" in values,
        ...delivery.read(values) };
      await call("PATCH", pathOf(rule.name), { body });
    },
  });
}

/** @param {Conditions} [present] */
function timeFields(present) {
  /** @param {number | null | undefined} ms */
  const minutes = (ms) => (ms ? String(ms / MINUTE_MS) : "");
  return sideBySide(
    numberField("For (minutes)", "delay",
      { min: 0, placeholder: "0", value: minutes(present?.raise_after_ms) }),
    numberField("Or silent (minutes)", "silence",
      { min: 0, placeholder: "When overdue", value: minutes(present?.silence_ms) }));
}

/** A rule keeps each condition that a request omits. @param {Values} values */
const readConditions = (values) => ({
  above: optionalNumber(values.above) ?? null,
  below: optionalNumber(values.below) ?? null,
  silence_ms: toMs(values.silence) ?? null,
  raise_after_ms: toMs(values.delay) ?? 0,
});

/** The part of a form that selects the receivers and the reminders. @param {Rule} [present] */
async function deliveryChoice(present) {
  const own = present?.to_all === false ? present.receivers : undefined;
  const names = own?.filter(({ named }) => named).map(({ name }) => name);
  /** @param {string[]} general */
  const ifNone = (general) => !own?.some(({ named }) => !named) && [
    note(general.length ? `With none selected, all get it: ${general.join(", ")}, and later ones.`
      : "Each receiver that you add will get it. Until then, it shows only in this console."),
    el("label", { class: "check" },
      el("input", { type: "checkbox", name: "quiet", checked: own?.length === 0 }),
      "Send no messages")];
  const [first, second] = await Promise.all([receiverChoice("Tell", "to", names, ifNone),
    receiverChoice("Send reminders also to", "remind", present?.reminders?.to)]);
  const intervals = new Set([present?.reminders?.every_ms ?? 0, 0, ...REMINDERS_MS]);
  const options = [...intervals].map((ms) => [String(ms), ms ? `Every ${exactSpan(ms)}` : "Never"]);
  return {
    fields: [first.field, menu("Remind until somebody acknowledges", "every_ms", options,
      (ms) => ms !== "0" && second.field)],
    /** @param {Values} values */
    read: (values) => ({
      receivers: first.read(values),
      quiet: "quiet" in values,
      reminders: {
        every_ms: Number(values.every_ms),
        to: second.read(values).map(({ name }) => name),
      },
    }),
  };
}

/** Messages begin with the name of their rule. @param {string} stream */
async function freeName(stream) {
  /** @type {Rule[]} */
  const rules = await get("alarms");
  const base = plainName(/^[a-z]/i.test(stream) ? stream : `alarm ${stream}`);
  let name = base;
  for (let number = 2; rules.some(({ rule }) => rule.name === name); number += 1) {
    name = `${base}-${number}`;
  }
  return name;
}
