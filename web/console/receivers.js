// Receivers: the e-mail addresses, chats and webhooks that alarms go to.
//
// Invariant: the site returns no URL and no password, so a change asks for them again.

import { el, replace } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { get, post, remove } from "./api.js";
import {
  ask, button, checkbox, confirm, field, item, list, menu, nameField, note, section, sideBySide,
  toast,
} from "./forms.js";
import { hasRole } from "./session.js";
import { counted, plainName, sentence } from "./wording.js";

/**
 * @typedef {object} Receiver
 * @property {string} name
 * @property {string} kind
 * @property {string} description
 * @property {string[]} rules
 * @property {boolean} gets_alarms
 * @property {number} waiting
 * @property {string | null} problem
 */

const KINDS = [["ntfy", "Push message with ntfy"], ["email", "E-mail"], ["slack", "Slack"],
  ["discord", "Discord"], ["webhook", "Webhook"]];

/** @param {string} name */
const pathOf = (name) => `receivers/${encodeURIComponent(name)}`;

/** Names the parts of the form in place of options. @param {string} problem */
const inFormTerms = (problem) =>
  problem.replace("with --smtp-certificate FILE", "under Self-signed server");

/** @param {import("./page.js").LivePage} page */
export const receiverSection = (page) => section("Receivers",
  hasRole("operator") && button("Add a receiver", () => askForReceiver(), "small"),
  page.list("receivers", (all) => list(all.map(receiverItem),
    "No receivers. Set up a phone, an e-mail address or a chat once, for all alarms.")));

/**
 * The part of a form that selects receivers, and that can add one.
 * @param {string} label
 * @param {string} key tells its fields from the others of the form
 * @param {string[]} selected the names of the present ones
 * @param {(general: string[]) => unknown} [ifNone] is shown while none is selected
 */
export async function receiverChoice(label, key, selected = [], ifNone = undefined) {
  /** @type {Receiver[]} */
  const all = await get("receivers");
  /** @type {(receiver: Receiver, checked: boolean) => HTMLElement} */
  const option = ({ name, description, problem }, checked) => el("label", { class: "check" },
    el("input", { type: "checkbox", name: `${key}:${name}`, checked }),
    el("span", {}, name, problem && [" ", pill("bad", "Fails")],
      el("small", { class: "hint" }, untrusted(description))));
  const options = el("div", { class: "view" },
    all.map((receiver) => option(receiver, selected.includes(receiver.name))));
  const reach = el("div", { class: "view" });
  const general = ifNone?.(all.filter((it) => it.gets_alarms).map(({ name }) => name));
  const showReach = () => replace(reach, !options.querySelector(":checked") && general);
  options.addEventListener("change", showReach);
  showReach();
  const add = () => askForReceiver(undefined, (saved) => {
    options.append(option(saved, true));
    showReach();
  });
  return {
    field: el("fieldset", { class: "choices" }, el("legend", {}, label), options, reach,
      el("div", { class: "row" }, button("Add a receiver", add, "small"))),
    /** @param {Record<string, string>} values */
    read: (values) => Object.keys(values).filter((name) => name.startsWith(`${key}:`))
      .map((name) => ({ kind: "named", name: name.slice(key.length + 1) })),
  };
}

/** @param {Receiver} receiver */
function receiverItem(receiver) {
  const { name, description, rules, gets_alarms: getsAlarms, waiting, problem } = receiver;
  const use = [getsAlarms ? "Gets alarms" : "Gets only scheduled reports",
    rules.length > 0 && `named by ${counted(rules.length, "alarm rule")}`,
    waiting > 0 && `${counted(waiting, "report")} waiting`];
  const askToRemove = () => confirm(`Remove ${name}?`, "The site forgets its address and password.",
    "Remove receiver", async () => void await remove(pathOf(name)));
  return item(el("b", {}, name),
    [untrusted(description), use.filter(Boolean).join(" · "),
      problem && el("span", { class: "wrong" }, sentence(inFormTerms(problem)))],
    problem && pill("bad", "Fails"),
    hasRole("operator") && [button("Test", () => test(name), "small"),
      button("Change", () => askForReceiver(receiver), "small"),
      rules.length === 0 && button("Remove", askToRemove, "small")]);
}

/** @param {string} name */
async function test(name) {
  /** @type {Receiver} */
  const { problem } = await post(`${pathOf(name)}/tests`);
  if (problem) throw new Error(`The test message failed: ${inFormTerms(problem)}`);
  toast(`${name} has accepted the test message.`);
}

/**
 * The site stores the receiver only once a test message arrives, so Cancel changes nothing.
 * @param {Receiver} [present] the one to replace
 * @param {(saved: Receiver) => void} [handleSaved]
 */
function askForReceiver(present, handleSaved) {
  const kinds = [...KINDS.filter(([kind]) => kind === present?.kind),
    ...KINDS.filter(([kind]) => kind !== present?.kind)];
  ask(present ? `Change ${present.name}` : "Add a receiver", {
    fields: [
      present ? note("The receiver keeps its rules. Enter its address again. At the same mail"
        + " server, it keeps its user, password and certificate unless you enter others.")
        : nameField({ placeholder: "Night shift" }),
      menu("Send by", "kind", kinds, fieldsOf),
    ],
    action: "Test and save",
    submit: async (values) => {
      const name = present?.name ?? plainName(values.name);
      const body = { name, receiver: setupOf(values), replace: Boolean(present), test: true,
        reports_only: "reports_only" in values };
      const saved = await post("receivers", body).catch((error) => {
        error.message = inFormTerms(error.message);
        throw error;
      });
      handleSaved?.(saved);
      toast(`${name} has accepted the test message.`);
    },
  });
}

/** @param {string} kind */
function fieldsOf(kind) {
  if (kind === "ntfy") {
    return field("URL", { name: "url", type: "url", required: true },
      "The address of your topic, as the ntfy app shows it. Choose one that nobody can guess.");
  }
  if (kind !== "email") {
    return [field("URL", { name: "url", type: "url", required: true }, "The webhook's address."),
      kind === "webhook" && field("Signing secret (optional)", { name: "secret", type: "password" },
        "It begins with whsec_. If you enter none, the present one stays.")];
  }
  return [
    field("To", { name: "to", type: "email", required: true }),
    field("Mail server", { name: "server", required: true, placeholder: "mail.example.org" },
      "The server through which you send mail. Add :465 if it uses that port."),
    sideBySide(field("User", { name: "user" }),
      field("Password", { name: "password", type: "password" })),
    el("label", { class: "check" }, el("input", { type: "checkbox", name: "reports_only" }),
      "Only scheduled reports, as for an auditor"),
    checkbox("Self-signed server", field("Certificate", { name: "certificate", required: true },
      "Paste its text, with the lines BEGIN and END.")),
  ];
}

/** @param {Record<string, string>} values */
function setupOf({ kind, url, secret, to, server, user, password, certificate }) {
  if (kind === "webhook") return { kind, url, secret: secret || null };
  if (kind !== "email") return { kind, url };
  const scheme = server.endsWith(":465") ? "smtps" : "smtp";
  return {
    kind,
    to,
    server: server.includes("://") ? server : `${scheme}://${server}`,
    user: user || null,
    password: password || null,
    // A field of one line loses the line breaks that PEM needs around its markers.
    certificate: certificate?.replace(/\s*(-----[A-Z ]+-----)\s*/g, "\n$1\n").trim() || null,
  };
}
