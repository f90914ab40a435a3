// Committee: the validators, the outages that they survive now, and the approval of proposals.

import { el } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { get, post } from "./api.js";
import { ask, button, item, list, note, section, toast } from "./forms.js";
import { slot } from "./page.js";
import { hasRole } from "./session.js";
import { capitalized, counted, sentence } from "./wording.js";

/**
 * @typedef {{name: string, weight: number, is_own: boolean, signs: boolean}} Validator
 * @typedef {{id: string, changes: string[], effects: string[], warnings: string[],
 *   approvals: string, can_approve: boolean}} Proposal
 * @typedef {{effects: string[], warnings: string[], condition: string | null,
 *   obstacles: string[]}} Preview
 */
/**
 * @typedef {object} Committee
 * @property {Validator[]} validators
 * @property {number} tolerates
 * @property {number | null} tolerates_now
 * @property {string} by_size
 * @property {string[]} causes
 * @property {string[]} pending
 * @property {Proposal[]} proposals
 */

const POLL_MS = 5000;

/** @param {import("./page.js").LivePage} page */
export function committeeSections(page) {
  const validators = slot(validatorList);
  const proposals = slot(proposalList);
  page.poll(POLL_MS, async () => {
    /** @type {Committee} */
    const committee = await get("committee");
    validators.show(committee);
    proposals.show(committee.proposals);
  });
  return [section("Validators", null, validators.element),
    hasRole("owner") && section("Proposals", null, proposals.element)];
}

/** @param {Committee} committee */
function validatorList({ validators, tolerates, tolerates_now: now, by_size, causes, pending }) {
  const isWeighted = validators.some(({ weight }) => weight !== 1);
  const rows = validators.map(({ name, weight, is_own, signs }) => item(untrusted(name),
    [is_own && "This site", isWeighted && `Weight ${weight}`],
    signs ? pill("good", "Signs") : pill("warn", "Does not sign")));
  const summary = item(describeTolerance(now, isWeighted),
    [`By size: ${by_size}`, ...causes.map(sentence)],
    now !== tolerates && pill("warn", "Weakened"));
  if (pending.length > 0) rows.push(item("An approved change waits", pending.map(sentence)));
  return list([summary, ...rows], "");
}

/** @type {(weight: number | null, isWeighted: boolean) => string} */
function describeTolerance(weight, isWeighted) {
  if (weight === null) return "Too few validators are connected";
  if (weight === 0) return "The network now tolerates no outage";
  const outage = isWeighted ? `validators with weight ${weight}` : counted(weight, "validator");
  return `The network now tolerates the outage of ${outage}`;
}

/** @param {Proposal[]} proposals */
const proposalList = (proposals) => list(proposals.map((proposal) => {
  const { id, changes, effects, warnings, approvals, can_approve } = proposal;
  const title = capitalized(changes.join(", "));
  const wrong = warnings.map((text) => el("span", { class: "wrong" }, sentence(text)));
  return item(untrusted(title),
    [...effects.map(sentence), ...wrong, sentence(`approved ${approvals}`)],
    can_approve && button("Approve", () => askToApprove(id, title), "small"));
}), sentence("no proposal is open. `weft committee add NAME` proposes a further validator"));

/**
 * The site first checks the connections, which takes some seconds.
 * @type {(id: string, title: string) => Promise<void>}
 */
async function askToApprove(id, title) {
  /** @type {Preview} */
  const { effects, warnings, condition, obstacles } = await get(`proposals/${id}`);
  ask("Approve this change?", {
    fields: [
      el("p", {}, el("b", {}, untrusted(title))),
      effects.map((text) => el("p", {}, sentence(text))),
      condition && el("p", {}, sentence(condition)),
      [...warnings, ...obstacles].map((text) => el("p", { class: "notice warn" }, sentence(text))),
      note("Your site signs the approval, and cannot take it back."),
    ],
    action: "Approve change",
    submit: async () => {
      const { approvals } = await post(`proposals/${id}/approvals`);
      toast(approvals ? `Approved ${approvals}.` : "The change has all approvals.");
    },
  });
}
