// Top-ups: the token of the payment hook, and the credits that wait for the owner.

import { currencyName, money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { pill, short, untrusted } from "../shared/words.js";
import { post, remove } from "./api.js";
import {
  ask, button, confirm, copyable, item, list, menu, note, numberField, section,
} from "./forms.js";
import { sentence, when } from "./wording.js";

/**
 * @typedef {object} Credit
 * @property {string} id
 * @property {string} to
 * @property {string} amount
 * @property {"credited" | "waiting" | "declined"} state
 * @property {string} cause
 * @property {number} since
 * @typedef {{has_hook: boolean, daily_limit: string, used: string, held: Credit[]}} Credits
 */

/** Declined top-ups that the list shows. */
const DECLINED_SHOWN = 5;

/** @param {import("./page.js").LivePage} page */
export const creditSection = (page) => section("Top-ups of customers", null,
  page.list("credits", (/** @type {Credits} */ credits) => {
    const waiting = credits.held.filter(({ state }) => state === "waiting");
    const declined = credits.held.filter(({ state }) => state === "declined");
    const held = [...waiting, ...declined.slice(-DECLINED_SHOWN)];
    return list([...held.map(creditItem), hookItem(credits)], null);
  }));

/** @param {Credit} credit */
function creditItem({ id, to, amount, state, cause, since }) {
  const approve = () => ask("Approve this top-up?", {
    fields: [el("p", {}, `This pays ${money(amount)} for good. Check that your provider has `
      + "received the payment ", untrusted(id), ".")],
    action: `Pay ${money(amount)}`,
    submit: async () => {
      /** @type {Credit} */
      const result = await post("credits/decisions", { id, approve: true });
      return result.state === "waiting"
        && [el("p", {}, `It still waits, because ${result.cause}.`)];
    },
  });
  const decline = () => confirm("Decline this top-up?",
    "The customer gets no credit. Refund the payment at your provider.", "Decline",
    () => post("credits/decisions", { id, approve: false }));
  return item([money(amount), " for ", el("code", { title: to }, short(to, 11, 6))],
    [["Payment ", untrusted(id), ` · ${when(since)}`], sentence(cause)],
    state === "waiting" ? pill("warn", "Waits for you") : pill("", "Declined"),
    button("Approve", approve, "small"),
    state === "waiting" && button("Decline", decline, "small"));
}

/** @param {Credits} credits */
function hookItem(credits) {
  if (!credits.has_hook) {
    return item("No payment hook", ["With one, your payment provider credits customers by itself."],
      button("Set up", () => askForHook(credits), "small"));
  }
  const end = () => confirm("End the token?", "Your provider can then credit nobody.", "End token",
    () => remove("credentials/hook/top-up"));
  return item("Payment hook",
    [`${money(credits.used)} of ${money(credits.daily_limit)} used in the last 24 hours`],
    button("Change", () => askForHook(credits), "small"), button("End", end, "small"));
}

/** @param {Credits} credits */
const askForHook = ({ has_hook: exists, daily_limit: limit }) => ask("Payment hook", {
  fields: [
    numberField(`Daily limit (${currencyName})`, "limit",
      { required: true, min: 0, step: 1, value: limit === "0" && !exists ? null : limit }),
    exists && menu("Token", "renew", [["", "Keep it"], ["yes", "Replace it"]]),
    note("A top-up above the limit waits for you. The token can do nothing but credit addresses."),
  ],
  action: "Save",
  submit: async (values) => {
    const change = { daily_limit: values.limit, renew: Boolean(values.renew) };
    const { token } = await post("hook", change);
    return token && [
      el("p", {}, "Give this token to your provider's hook. The site shows it only once."),
      copyable("Token", token),
      note("It sends POST /site/v1/credits with the payment's id, the address and the amount.")];
  },
});
