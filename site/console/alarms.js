// Alarms: the open ones, the rules, and the form for a new rule.

import { el } from "../shared/dom.js";
import { pill, span, untrusted, whole } from "../shared/words.js";
import { seriesKey } from "../streams/readings.js";
import { get, post, remove } from "./api.js";
import {
  ask, button, confirm, field, item, list, menu, note, numberField, optionalNumber, section,
  sideBySide, toast,
} from "./forms.js";
import { isNumber, shownValue } from "./quantities.js";
import { hasRole } from "./session.js";
import { counted, deviceHref, deviceOf, plainName, sentence, topicOf } from "./wording.js";

/**
 * @typedef {{above: number | null, below: number | null, is?: string[], is_not?: string[],
 *   silence_ms: number | null, raise_after_ms: number, recover_after_ms: number}} Conditions
 * @typedef {{stream: string, tags: Record<string, string>}} Sensor
 * @typedef {Sensor & {device: string, field: string | null, cause: string, when: Conditions}} Alarm
 * @typedef {{first: Alarm[], count: number}} OpenAlarms
 */
/**
 * @typedef {object} Rule
 * @property {Sensor & {name: string, fields: string[], when: Conditions}} rule
 * @property {number} open_count
 * @property {string[]} problems
 * @property {{name: string, problem: string | null}[]} receivers
 */

const MINUTE_MS = 60_000;
const RECEIVERS = [["", "Only in this console"], ["ntfy", "Push message with ntfy"],
  ["email", "E-mail"], ["slack", "Slack"], ["discord", "Discord"], ["webhook", "Webhook"]];

/** @param {number} ms */
const duration = (ms) => span(ms).replace(/ 0 \w+$/, "");

/**
 * The text of each condition, by the cause of its alarm.
 * @type {(when: Conditions) => Record<string, string | false>}
 */
const conditionTexts = ({ above, below, is, is_not: isNot, silence_ms: silence }) => ({
  above: above !== null && `above ${above}`,
  below: below !== null && `below ${below}`,
  state: [is?.join(" or "), isNot && `not ${isNot.join(" or ")}`].filter(Boolean).join(" or "),
  silence: silence !== null && `silent for ${duration(silence)}`,
});

/** @type {(sensor: Sensor, fields: (string | null)[], device: string) => string} */
const subjectOf = ({ stream, tags }, fields, device) => [topicOf(stream, device),
  ...fields.filter((name) => name && !stream.endsWith(`/${name}`)), ...Object.values(tags),
].join(" · ");

/**
 * The texts of open alarms, with the names and the newest values that `devices` have.
 * @param {OpenAlarms} alarms
 * @param {import("./api.js").Device[]} devices
 */
export function describeAlarms({ first, count }, devices) {
  const rows = first.map(({ device: name, stream, tags, field, cause, when }) => {
    const device = devices.find((it) => it.name === name);
    const newest = device?.streams
      .find((it) => it.stream === stream && seriesKey(it.tags) === seriesKey(tags))
      ?.values.find((it) => it.name === field);
    const verb = { silence: "has been", state: "became" }[cause] ?? "went";
    const subject = subjectOf({ stream, tags }, [field], name);
    const event = `${subject} ${verb} ${conditionTexts(when)[cause]}`;
    const now = cause !== "silence" && newest && shownValue(newest);
    const isHeld = cause !== "silence" && when.recover_after_ms > 0;
    return {
      stream,
      name,
      title: device?.shown_name ?? name,
      text: now && now !== conditionTexts(when).state ? `${event}, and is ${now} now` : event,
      hint: isHeld && count === 1
        && `The alarm ends after ${duration(when.recover_after_ms)} of good readings.`,
    };
  });
  return { rows, count };
}

/** @param {ReturnType<typeof describeAlarms>} alarms */
export function openAlarms({ rows, count }) {
  if (count === 0) return null;
  const items = rows.map(({ stream, name, title, text, hint }) => {
    const link = el("a", { href: deviceHref(name, stream) }, untrusted(title));
    return item([link, ": ", untrusted(text)], [hint]);
  });
  if (count > items.length) items.push(item(`and ${whole(count - items.length)} more`, []));
  return el("div", { class: "open-alarms", role: "alert" },
    section(counted(count, "open alarm"), null, list(items, "")));
}

/** @type {(rules: Rule[], device?: string) => HTMLElement} */
export const ruleList = (rules, device) => list(rules.map((listed) => {
  const { rule, open_count, problems, receivers } = listed;
  const path = `alarms/${encodeURIComponent(rule.name)}`;
  const conditions = Object.values(conditionTexts(rule.when)).filter(Boolean).join(" or ");
  const name = device && rule.stream.startsWith(`${device}/`) ? device : deviceOf(rule.stream);
  const owner = name === device ? "" : `${name}: `;
  const subject = subjectOf(rule, rule.fields, name).replace(/^[*#]$/, "Any value");
  const title = `${owner}${subject} is ${conditions}`;
  const troubles = [...problems, ...failuresOf(listed)]
    .map((text) => el("span", { class: "wrong" }, sentence(text)));
  const test = async () => {
    const failures = failuresOf(await post(`${path}/tests`));
    if (failures.length) throw new Error(failures.join("; "));
    toast("The test message was delivered.");
  };
  return item(untrusted(title),
    [receivers.map((it) => it.name).join(", ") || "Only in this console",
      rule.when.raise_after_ms > 0 && `After ${duration(rule.when.raise_after_ms)}`, ...troubles],
    open_count > 0 && pill("bad", "Alarm"),
    hasRole("operator") && receivers.length > 0 && button("Test", test, "small"),
    hasRole("operator") && button("Remove", () =>
      confirm("Remove this alarm?", title, "Remove alarm", () => remove(path)), "small"));
}), "No alarms. An alarm tells you when a value leaves its limits, or a device falls silent.");

/** @param {Rule} rule */
const failuresOf = ({ receivers }) =>
  receivers.flatMap(({ name, problem }) => (problem ? `${name}: ${problem}` : []));

/**
 * @param {string} device
 * @param {import("./quantities.js").Quantity[]} quantities the first one is proposed
 */
export function askForAlarm(device, quantities) {
  const options = quantities.map(({ label }, at) => [String(at), label]);
  /** @param {string} at */
  const conditionsOf = (at) => (at === "all" || isNumber(quantities[Number(at)].value)
    ? sideBySide(numberField("Above", "above"), numberField("Below", "below"))
    : field("Is", { name: "state", placeholder: "open" }));
  ask("Set an alarm", {
    fields: [
      menu("Value", "at", [...options, ["all", "Any value of this device"]], conditionsOf),
      sideBySide(numberField("For at least (minutes)", "delay", { min: 0, placeholder: "0" }),
        numberField("Or silent for (minutes)", "silence", { min: 0 })),
      menu("Tell me", "kind", RECEIVERS, receiverFields),
    ],
    action: "Set alarm",
    submit: async (values) => {
      const quantity = quantities[Number(values.at)];
      const stream = quantity?.stream ?? `${device}/*`;
      /** @param {string} minutes */
      const toMs = (minutes) => Math.round(Number(minutes) * MINUTE_MS) || undefined;
      const when = {
        above: optionalNumber(values.above),
        below: optionalNumber(values.below),
        is: values.state ? [values.state] : [],
        silence_ms: toMs(values.silence),
        raise_after_ms: toMs(values.delay),
      };
      const fields = quantity?.value.name ? [quantity.value.name] : [];
      const rule = { name: await freeName(stream), stream, tags: quantity?.tags, fields, when };
      await post("alarms", { rule, receivers: values.kind ? [receiverOf(values)] : [] });
    },
  });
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

/** @param {string} kind */
function receiverFields(kind) {
  if (kind === "") return note("You see the alarm only while you look at this console.");
  if (kind !== "email") {
    return field("URL", { name: "url", type: "url", required: true }, kind === "ntfy"
      ? "The address of your topic, as the ntfy app shows it." : "The address of the webhook.");
  }
  return [
    field("To", { name: "to", type: "email", required: true }),
    field("Mail server", { name: "server", required: true, placeholder: "mail.example.org" },
      "The server through which you send mail. Begin with smtps:// for port 465."),
    sideBySide(field("User", { name: "user" }),
      field("Password", { name: "password", type: "password" })),
  ];
}

/** @param {Record<string, string>} values */
function receiverOf({ kind, url, to, server, user, password }) {
  if (kind !== "email") return { kind, url };
  const withScheme = server.includes("://") ? server : `smtp://${server}`;
  return { kind, to, server: withScheme, user: user || null, password: password || null };
}
