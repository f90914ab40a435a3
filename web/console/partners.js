// Partners: the other sites of the network, and the form that invites one.

import { currencyName, money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { pill } from "../shared/words.js";
import { call, get, post, remove } from "./api.js";
import {
  ask, button, confirm, copyable, field, item, list, nameField, note, notices, optionalNumber,
} from "./forms.js";
import { hasRole } from "./session.js";
import { plainName, when } from "./wording.js";

/**
 * @typedef {object} Partner
 * @property {string} name
 * @property {{owner: string} | null} card
 * @property {number | null} invited_until
 * @property {boolean} connected
 * @property {string | null} invited_by
 * @property {string | null} claimed_name
 * @property {boolean} named whether the owner has given or used its name
 * @property {boolean} blocked
 * @property {boolean} is_new
 * @property {string[] | null} dependants the sites that drop out with its link; null without a link
 */

/** @param {Partner[]} partners */
export const partnerList = (partners) => list(partners.map((partner) => {
  const { name, invited_until: until, invited_by: inviter, claimed_name: claimed } = partner;
  const hints = [until && `The invitation ends ${when(until)}`, inviter && `Invited by ${inviter}`,
    claimed && `Calls itself ${claimed}`];
  return item(name, hints, partner.is_new && pill("running", "New"), stateOf(partner),
    hasRole("owner") && partner.is_new && button("Got it", () => changeMember(name, {}), "small"),
    hasRole("owner") && actionOf(partner));
}), "No partners. A partner runs a site of its own, and reads the devices that you share.");

/** @param {Partner} partner */
function stateOf({ card, blocked, connected }) {
  if (!card) return pill("running", "Invited");
  if (blocked) return pill("warn", "Blocked");
  return connected ? pill("good", "Connected") : pill("warn", "Not connected");
}

/** A site ends only its own links and tickets, and can block each member. @param {Partner} it */
function actionOf({ name, card, blocked, dependants }) {
  if (blocked) return button("Unblock", () => changeMember(name, { blocked: false }), "small");
  if (card && !dependants) {
    return button("Block", () => confirm(`Block ${name}?`,
      "Its shares end, and your site refuses its connections. It stays a member of the network.",
      "Block member",
      async () => notices((await changeMember(name, { blocked: true })).notes)), "small");
  }
  return button("Remove", () => askToRemove(name, Boolean(card)), "small");
}

/**
 * Shows the money and the duties of each site that would drop out.
 * @param {string} name
 * @param {boolean} hasJoined
 */
async function askToRemove(name, hasJoined) {
  const path = `partners/${encodeURIComponent(name)}`;
  /** @type {{effects: string[], needs_confirmation: boolean}} */
  const { effects, needs_confirmation: confirmed } = await get(`${path}/departure`);
  const stays = effects.length ? "" : " It stays a member through other sites.";
  const effect = hasJoined ? `Your link and its shares end.${stays}`
    : "Its invitation stops working.";
  ask(`Remove ${name}?`, {
    fields: [el("p", {}, effect), ...notices(effects)],
    action: "Remove partner",
    isDangerous: true,
    submit: async () => notices((await remove(path, { confirmed })).notes),
  });
}

/** @type {(name: string, body: object) => Promise<{notes: string[]}>} */
export const changeMember = (name, body) =>
  call("PATCH", `members/${encodeURIComponent(name)}`, { body });

export const askToInvite = () => ask("Invite a partner", {
  fields: [
    nameField({ placeholder: "carrier" }),
    field("Public address of your site", { name: "host", placeholder: "acme.example.org" },
      "Only for a partner outside of your network."),
    field(`Starting balance (${currencyName})`, { name: "balance", type: "number", min: 0 },
      "You pay it when the partner joins. Required once a unit has a value. If empty: enough for"
      + " some thousand sensors, and at most a tenth of your balance."),
    note("A partner sees the names of your devices, and when they send. It gets private readings"
      + " only if you share them."),
  ],
  action: "Invite",
  submit: async (values) => {
    const issued = await post("tickets", {
      name: plainName(values.name),
      host: values.host || undefined,
      balance: optionalNumber(values.balance),
    });
    const { name, code, until, balance, value, former, hosts, ports, member } = issued;
    if (member) return [el("p", {}, `${name} is a member already, and is now linked with you.`)];
    const worth = value ? ` (${value})` : "";
    return [
      el("p", {}, `Send this command to ${name} in private. It works once, until ${when(until)},`
        + ` and pays ${money(balance)}${worth} of your balance as a start.`),
      note(former && !balance ? `${name} has been a member. For a new site of it, enter a balance.`
        : "A site that returns gets no second starting balance."),
      copyable("Command", `weft up --join ${code}`),
      note(`The partner must reach ${hosts[0]} at TCP port ${ports.https}, and UDP ports`
        + ` ${ports.peers} and ${ports.readers}. A ticket does not work through an HTTPS proxy.`),
    ];
  },
});
