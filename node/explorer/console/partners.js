// Partners: the other sites of the network, and the form that invites one.

import { currencyName, money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { pill } from "../shared/words.js";
import { post, remove } from "./api.js";
import {
  ask, button, confirm, copyable, field, item, list, nameField, note, notices, optionalNumber,
} from "./forms.js";
import { plainName, when } from "./wording.js";

/**
 * @typedef {object} Partner
 * @property {string} name
 * @property {object | null} card
 * @property {number | null} invited_until
 * @property {boolean} connected
 */

/** @param {Partner[]} partners */
export const partnerList = (partners) => list(partners.map((partner) => {
  const { name, card, invited_until: until, connected } = partner;
  const effect = card ? "Its shares end, and its site loses the connection to yours."
    : "Its invitation stops working.";
  const end = () => confirm(`Remove ${name}?`, effect, "Remove partner",
    async () => notices((await remove(`partners/${encodeURIComponent(name)}`)).notes));
  const state = connected ? pill("good", "Connected") : pill("warn", "Not connected");
  return item(name, [until && `The invitation ends ${when(until)}`],
    card ? state : pill("running", "Invited"), button("Remove", end, "small"));
}), "No partners. A partner runs a site of its own, and reads the devices that you share.");

export const askToInvite = () => ask("Invite a partner", {
  fields: [
    nameField({ placeholder: "carrier" }),
    field("Public address of your site", { name: "host", placeholder: "acme.example.org" },
      "Only for a partner outside of your network."),
    field(`Starting balance (${currencyName})`, { name: "balance", type: "number", min: 0 },
      "You pay it when the partner joins. If empty: enough for some thousand sensors, and at most"
      + " a tenth of your balance."),
    note("A partner sees the names of your devices, and when they send. It gets private readings"
      + " only if you share them."),
  ],
  action: "Invite",
  submit: async (values) => {
    const { name, code, until, balance, hosts, ports } = await post("tickets", {
      name: plainName(values.name),
      host: values.host || undefined,
      balance: optionalNumber(values.balance),
    });
    return [
      el("p", {}, `Send this command to ${name} in private. It works once, until ${when(until)},`
        + ` and pays ${money(balance)} of your balance as a start.`),
      copyable("Command", `weft up --join ${code}`),
      note(`The partner must reach ${hosts[0]} at TCP port ${ports.https}, and UDP ports`
        + ` ${ports.peers} and ${ports.readers}.`),
    ];
  },
});
