// Scheduled reports: the list of the schedules, and the form for a new one.

import { el } from "../shared/dom.js";
import { fieldName } from "../shared/values.js";
import { pill, untrusted } from "../shared/words.js";
import { devicePath, get, post, remove } from "./api.js";
import {
  ask, button, checkbox, confirm, field, item, list, menu, nameField, note, notices, numberField,
  optionalNumber, section, sideBySide,
} from "./forms.js";
import { DIAGNOSTIC_ORDER, quantitiesOf, withUnit } from "./quantities.js";
import { counted, plainName, sentence, when } from "./wording.js";

/** @import { Quantity } from "./quantities.js" */
/**
 * @typedef {object} Delivery
 * @property {{folder?: string, receiver?: string}} to
 * @property {string | null} last
 * @property {number} missing
 * @property {string} next
 * @property {number} due_at
 * @property {boolean} due
 * @property {string | null} failure
 *
 * @typedef {object} Schedule
 * @property {string} name
 * @property {string} every
 * @property {{title: string}[]} values
 * @property {{title: string, stream: string}[]} left_out
 * @property {Delivery[]} deliveries
 */

const ROUTE = "report-schedules";
/** Values that the form offers, and that the list names. */
const OFFERED_MAX = 200;
const NAMED_MAX = 3;
const INTERVALS = [["month", "Each month"], ["week", "Each week"], ["day", "Each day"]];

/** @param {import("./page.js").LivePage} page */
export const scheduleSection = (page) => section("Scheduled reports",
  button("Schedule reports", askForSchedule, "small"),
  page.list(ROUTE, (/** @type {Schedule[]} */ all) =>
    list(all.map(scheduleItem), "No reports are sent by themselves.")));

/** @param {Schedule} schedule */
function scheduleItem({ name, every, values, left_out: leftOut, deliveries }) {
  const end = () => confirm(`End ${name}?`, "The reports that were sent stay.", "End",
    async () => void await remove(`${ROUTE}/${name}`));
  const hasProblem = deliveries.some(({ failure, missing }) => failure || missing > 0);
  return item(`${name}, each ${every}`,
    [untrusted(titlesOf(values)), leftOut.length > 0 && untrusted(`Left out: ${titlesOf(leftOut)}`),
      ...deliveries.flatMap(deliveryHints)],
    hasProblem && pill("bad", "Failed"),
    leftOut.length > 0 && button("Add sensors", () => askForSensors(name, leftOut), "small"),
    button("End", end, "small"));
}

/** @param {{title: string}[]} values */
function titlesOf(values) {
  const titles = values.slice(0, NAMED_MAX).map(({ title }) => title);
  if (values.length > NAMED_MAX) titles.push(`${values.length - NAMED_MAX} more`);
  return titles.join(", ");
}

/** @type {(name: string, leftOut: Schedule["left_out"]) => void} */
function askForSensors(name, leftOut) {
  const streams = [...new Set(leftOut.map(({ stream }) => stream))];
  const choices = streams.map((stream, at) => el("label", { class: "check" },
    el("input", { type: "checkbox", name: `add-${at}`, checked: true }),
    untrusted(titlesOf(leftOut.filter((value) => value.stream === stream)))));
  ask(`Add sensors to ${name}`, {
    fields: [
      note("Each receiver gets the reports of the ticked sensors. The others stay out for good."),
      group("New sensors", choices, ""),
    ],
    action: "Save",
    submit: async (entered) => {
      const include = streams.filter((_, at) => entered[`add-${at}`]);
      const added = new Set(include);
      const exclude = streams.filter((stream) => !added.has(stream));
      if (include.length > 0) await post(`${ROUTE}/${name}/values`, { include });
      if (exclude.length > 0) await post(`${ROUTE}/${name}/values`, { exclude });
    },
  });
}

/** @param {Delivery} delivery */
function deliveryHints({ to, last, missing, next, due_at: dueAt, due, failure }) {
  const place = to.folder ? `Into ${to.folder}` : `To ${to.receiver}`;
  const coming = due ? `${next} is due` : `${next} follows ${when(dueAt)}`;
  return [
    `${place}: ${last ? `${last} was sent` : "nothing sent yet"}, ${coming}`,
    missing > 0 && `${last} lacks ${counted(missing, "report")}; its summary has the cause.`,
    failure && untrusted(sentence(failure)),
  ];
}

async function askForSchedule() {
  const quantities = await allNumbers();
  /** @type {{name: string, kind: string, description: string}[]} */
  const receivers = await get("receivers");
  const mailboxes = receivers.filter(({ kind }) => kind === "email");
  ask("Schedule reports", {
    fields: [
      note("Each value gets a report for an auditor, a few hours after the end of each period."
        + " Later erasures do not reach those files."),
      nameField({ value: "Reports" }),
      sideBySide(menu("Period", "every", INTERVALS),
        menu("Begin with", "first", [["this", "This period"], ["last", "The last period"]])),
      group("Values", quantities.map(valueChoice), "No device has sent a number yet."),
      field("Excuse excursions up to (minutes)", { name: "tolerance", type: "number", min: 1 },
        "For defrosts, for example. Each report shows this setting."),
      group("Send by e-mail to", mailboxes.map(({ name, description }) =>
        el("label", { class: "check" }, el("input", { type: "checkbox", name: `to-${name}` }),
          untrusted(`${name} (${description})`))), "First add an e-mail address under Receivers."),
      field("Write into a folder", { name: "folder" },
        "On the machine of the site, such as /mnt/reports."),
    ],
    action: "Save",
    submit: async (entered) => {
      const tolerance = entered.tolerance ? `${entered.tolerance}m` : undefined;
      const values = quantities.flatMap(({ stream, tags, value }, at) => {
        if (!(`max-${at}` in entered)) return [];
        const min = optionalNumber(entered[`min-${at}`]);
        const max = optionalNumber(entered[`max-${at}`]);
        const limits = min === undefined && max === undefined ? {} : { min, max, tolerance };
        return { stream, tags, field: fieldName(value), ...limits };
      });
      const { notes } = await post(ROUTE, {
        name: plainName(entered.name),
        every: entered.every,
        since: entered.first === "last" ? "last" : undefined,
        values,
        receivers: mailboxes.map(({ name }) => name).filter((name) => entered[`to-${name}`]),
        folder: entered.folder || undefined,
      });
      return notices(notes ?? []);
    },
  });
}

/** A chosen value proposes the limits of its alarms. @type {(it: Quantity, at: number) => Node} */
const valueChoice = (quantity, at) => checkbox(quantity.title, sideBySide(
  numberField(withUnit("Lowest allowed", quantity), `min-${at}`, { value: quantity.limits.min }),
  numberField(withUnit("Highest allowed", quantity), `max-${at}`, { value: quantity.limits.max })));

/** @type {(legend: string, choices: Node[], textIfEmpty: string) => HTMLElement} */
const group = (legend, choices, textIfEmpty) => el("fieldset", { class: "choices" },
  el("legend", {}, legend), choices.length > 0 ? choices : note(textIfEmpty));

/** The measured numbers of all devices. */
async function allNumbers() {
  /** @type {Quantity[]} */
  const numbers = [];
  /** @type {string | null | undefined} */
  let after;
  do {
    /** @type {{devices: import("./api.js").Device[], next: string | null}} */
    const { devices, next } = await get("overview", { after });
    // The overview has only the values that Home shows.
    const details = await Promise.all(devices.map(({ name }) => get(devicePath(name))));
    numbers.push(...details.flatMap(({ streams }) => quantitiesOf(streams))
      .filter(({ value, order }) => value.value !== undefined && order < DIAGNOSTIC_ORDER));
    after = next;
  } while (after && numbers.length < OFFERED_MAX);
  return numbers.slice(0, OFFERED_MAX);
}
