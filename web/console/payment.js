// Payment: the form, its confirmation, and the payment whose result this browser does not know.
//
// Invariant: a payment is in the storage of the browser before its first request, and stays there
// until its result is known. Each try has the same id, so the site pays at most once.

import { currencyName, money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";
import { Refusal, call, get } from "./api.js";
import { ask, button, confirm, field, inform, menu, note } from "./forms.js";
import { changeMember } from "./partners.js";
import { sentence } from "./wording.js";

/** @import { Partner } from "./partners.js" */

/**
 * @typedef {object} Payment
 * @property {{id: string, to: string, amount: string, reference: string,
 *   confirm_unpaid?: boolean}} request
 * @property {string} [name] of the receiver, if that is a member
 */

/** Above the time for which the site waits for the ledger. A cut link gives no error. */
const ANSWER_MS = 45_000;

/** The choice of a receiver that is no member. Members have their addresses as values. */
const OTHER = "other";

export class Payer {
  #key;
  #owner;

  /**
   * @param {string} network another site can appear at this origin, and must not get the payment
   * @param {string} owner
   */
  constructor(network, owner) {
    this.#key = `weft.payment.${network}.${owner}`;
    this.#owner = owner;
  }

  /** The payment without a known result. @returns {Payment | null} */
  get open() {
    try {
      return JSON.parse(localStorage.getItem(this.#key) ?? "null");
    } catch {
      return null;
    }
  }

  /** An open payment comes first, because the owner may be about to enter it again. */
  async askToPay() {
    if (this.open) return this.#askToFinish(this.open);
    /** @type {Partner[]} */
    const members = await get("members");
    const choices = members.flatMap((member) =>
      (member.card && !member.blocked ? [[member.card.owner, choiceOf(member)]] : []));
    const address = () => field("Address", { name: "address", required: true });
    ask("Pay", {
      fields: [
        choices.length === 0 ? address()
          : menu("To", "member", [["", "Select a receiver"], ...choices, [OTHER, "An address"]],
            (choice) => choice === OTHER && address()),
        field(`Amount (${currencyName})`, { name: "amount", required: true, inputmode: "numeric",
          pattern: "[1-9][0-9]*", title: "Write a whole number, without separators." }),
        field("Reference", { name: "reference", maxlength: 64 },
          "Optional, such as the number of an invoice. All members can read it."),
      ],
      action: "Continue",
      submit: (values) => this.#askToConfirm(values, members),
    });
  }

  /** @param {Payment} payment */
  notice(payment) {
    const forget = () => confirm("Forget this payment?", "This does not cancel it. It may have"
      + " taken effect, or still can, so check the statement before you pay again.", "Forget",
    async () => this.#forget(payment));
    return el("div", { class: "notice warn form" },
      el("p", {}, `The payment of ${money(payment.request.amount)} to `, receiverOf(payment),
        " has no known result."),
      el("div", { class: "row" },
        button("Finish payment", () => this.#askToFinish(payment), "small"),
        button("Forget", forget, "small")));
  }

  /**
   * @param {import("./forms.js").Values} values
   * @param {Partner[]} members
   */
  async #askToConfirm({ member: chosen, address, amount, reference }, members) {
    if (!address && !chosen) throw new Error("select a receiver");
    // The node checks the address, and gives its usual spelling.
    const account = await get(`/v1/accounts/${encodeURIComponent(address ?? chosen)}`);
    const member = members.find(({ card }) => card?.owner === account.address);
    const { balance } = await get(`/v1/accounts/${this.#owner}`);
    if (BigInt(amount) > BigInt(balance)) throw new Error(`you have only ${money(balance)}`);
    const id = `console ${crypto.randomUUID()}`;
    const request = { id, to: account.address, amount, reference };
    const payment = { request, name: member?.name };
    const isFirst = member !== undefined && !member.named;
    ask("Confirm the payment", {
      fields: [
        facts(payment),
        isFirst && el("p", { class: "notice warn" }, "This member has chosen its name itself",
          member.invited_by && [", and was invited by ", untrusted(member.invited_by)],
          ". Compare its address before your first payment."),
        !member && !account.exists
          && el("p", { class: "notice warn" }, "This address has no account yet."),
        note("A payment cannot be undone."),
      ],
      action: `Pay ${money(amount)}`,
      submit: async () => {
        // No later member can then take the name, and with it the next payment.
        if (isFirst && !address) await changeMember(request.to, { name: member.name });
        await this.#pay(payment);
      },
    });
  }

  /** @param {Payment} payment */
  #askToFinish(payment) {
    ask("Finish the payment", {
      fields: [facts(payment), note("This payment has no known result. The site now pays it, unless"
        + " it has done so already.")],
      action: "Finish payment",
      submit: () => this.#pay(payment),
    });
  }

  /** Shows the result, or fails if that stays open. @param {Payment} payment */
  async #pay(payment) {
    const isFirstTry = !this.open;
    this.#store(payment);
    try {
      const signal = AbortSignal.timeout(ANSWER_MS);
      const { repeat } = await call("POST", "payments", { body: payment.request, signal });
      this.#forget(payment);
      inform("Paid", facts(payment),
        repeat && note("An earlier try had paid. This one paid nothing."));
    } catch (error) {
      const problem = error instanceof Refusal ? error.problem : undefined;
      if (!problem || !isUnpaid(problem, isFirstTry)) {
        const cause = problem?.detail ?? "the site does not answer, and may have paid";
        throw new Error(`${cause}. Try again here: this payment is made at most once`,
          { cause: error });
      }
      this.#forget(payment);
      if (problem.code === "unconfirmed") this.#askIfUnpaid(payment, problem.detail);
      else inform("Not paid", el("p", { class: "notice bad" }, sentence(problem.detail)));
    }
  }

  /**
   * After a restore, the site can know a payment that may have had this id.
   * @param {Payment} payment
   * @param {string} cause
   */
  #askIfUnpaid(payment, cause) {
    const request = { ...payment.request, confirm_unpaid: true };
    ask("Is this another payment?", {
      fields: [el("p", { class: "notice warn" }, sentence(cause)), facts(payment)],
      action: "Yes, pay it",
      isDangerous: true,
      submit: () => this.#pay({ ...payment, request }),
    });
  }

  /** @param {Payment} payment */
  #store(payment) {
    if (this.open && this.open.request.id !== payment.request.id) {
      throw new Error("another payment has no known result; finish that one first");
    }
    try {
      localStorage.setItem(this.#key, JSON.stringify(payment));
    } catch (cause) {
      throw new Error("nothing was sent, because this browser cannot remember the payment; allow"
        + " this page to store data", { cause });
    }
  }

  /** Another tab may have stored a later payment. @param {Payment} payment */
  #forget({ request }) {
    if (this.open?.request.id === request.id) localStorage.removeItem(this.#key);
  }
}

/**
 * Whether no try of a payment can take effect. An invalid request says nothing about earlier tries.
 * @type {(problem: import("./api.js").Problem, isFirstTry: boolean) => boolean}
 */
const isUnpaid = ({ code, result }, isFirstTry) => (result ? result === "refused"
  : code === "id_used" || code === "unconfirmed" || code === "former_member"
    || (code === "parameter" && isFirstTry));

/** Two members that claim one name get other names from the site. @param {Partner} member */
const choiceOf = ({ name, claimed_name: claimed }) =>
  (claimed ? `${name} (calls itself ${claimed})` : name);

/** @param {Payment} payment */
const receiverOf = ({ name, request }) => (name ? untrusted(name) : el("code", {}, request.to));

/** @param {Payment} payment */
function facts({ name, request: { to, amount, reference } }) {
  /** @type {(term: string, value: unknown) => HTMLElement[]} */
  const fact = (term, value) => [el("dt", {}, term), el("dd", {}, value)];
  return el("dl", { class: "payment" },
    fact("Amount", el("b", {}, money(amount))),
    name && fact("To", untrusted(name)),
    fact(name ? "Address" : "To", el("code", {}, to)),
    reference && fact("Reference", untrusted(reference)));
}
