// Committee view: validators, the pending config, open proposals and the newest epochs.

import { el, empty, facts, panel, refresh, replace, table } from "../shared/dom.js";
import { configFacts, describeChanges, describeEpoch, totalWeight } from "./epoch.js";
import { currentEpoch, networkConfig, often } from "../shared/node.js";
import { deadlineFact, proposalFacts } from "../shared/said.js";
import { accountLink, commitLink, epochLink, moment, pill, short, span, whole }
  from "../shared/words.js";

/** @import { Config, Epoch } from "./epoch.js" */

/**
 * @typedef {object} Validator
 * @property {number} place
 * @property {string} node
 * @property {number} weight
 * @property {string} state
 * @property {boolean} ready
 * @property {number | null} newest_protocol
 * @property {number | null} signs_in_seconds
 */

/**
 * @typedef {object} Network
 * @property {number} epoch
 * @property {Config} config
 * @property {Validator[]} validators
 * @property {{config: Config, deadline: number} | null} pending
 * @property {{id: string, changes: string[], effects: string[], deadline: number,
 *   approvals: string[], weight: number, expiry: number}[]} proposals
 * @property {string} phase
 * @property {number} standstill_ms
 * @property {number} recovery_after_ms
 * @property {number | null} needs_recovery_file
 * @property {{reporter: string, epoch: number}[]} recovery_reports
 * @property {string} node
 */

const REFRESH_MS = 2000;
/** Epochs in the table. The page of an epoch leads to the earlier ones. */
const EPOCHS_LISTED = 10;

/** @param {HTMLElement} main */
export function committee(main) {
  const [current, history] = [0, 1].map(() => el("div", { class: "view" }));
  const state = el("span", {});
  replace(main, el("div", { class: "title" }, el("h1", {}, "Committee"), state), current, history);
  let listed = -1;
  return often(REFRESH_MS, async () => {
    try {
      /** @type {Network} */
      const network = await currentEpoch();
      const { epoch, phase, config } = network;
      replace(state, phase === "open" ? pill("good", `epoch ${epoch}`)
        : pill("", `epoch ${epoch}, ${phase}`));
      refresh(current, recoveryNotice(network), standstillNotice(network), validatorPanel(network),
        pendingPanel(network), proposalPanel(network),
        panel("Config", "in force", factList(configFacts(config))));
      if (listed !== epoch) replace(history, await historyPanel(epoch));
      listed = epoch;
    } catch (error) {
      replace(state, pill("bad", error instanceof Error ? error.message : String(error)));
    }
  });
}

/** @param {unknown[]} entries */
const factList = (entries) => el("div", { class: "inside" }, facts(entries));

/** @param {Network} network */
function recoveryNotice({ recovery_reports }) {
  if (!recovery_reports.length) return null;
  const reporters = recovery_reports.map((report) => short(report.reporter)).join(", ");
  return el("p", { class: "notice bad" },
    `A committee recovery that this node lacks is reported by ${reporters}. `,
    el("code", {}, "weft doctor"), " names the next step.");
}

/** @param {Network} network */
function standstillNotice({ standstill_ms, recovery_after_ms, needs_recovery_file }) {
  if (standstill_ms < recovery_after_ms) return null;
  const next = needs_recovery_file === null
    ? ["Start the missing validators. If finality stays stopped, run ",
      el("code", {}, "weft committee recover"), " on every validator."]
    : [`A peer reports that epoch ${needs_recovery_file} began with a recovery file. Run `,
      el("code", {}, "weft committee recover FILE"), " on this node."];
  return el("p", { class: "notice bad" }, `No commit for ${span(standstill_ms)}. `, next);
}

/** @param {Network} network */
function validatorPanel({ validators, config, pending, node }) {
  const columns = [["Place", "number"], ["Node", ""], ["Weight", "number"], ["State", ""],
    ["Newest protocol", "number"]];
  if (pending) columns.push([`Ready for epoch ${pending.config.epoch}`, ""]);
  const rows = validators.map((validator) => [
    whole(validator.place),
    [el("code", { title: validator.node }, short(validator.node)),
      validator.node === node && " (this node)"],
    whole(validator.weight), statePill(validator), validator.newest_protocol ?? "unknown",
    validator.ready ? "yes" : "no",
  ].slice(0, columns.length));
  const tolerance = `${whole(config.faulty)} of ${whole(totalWeight(validators))} votes may fail`;
  return panel("Validators", tolerance, table("Validators", columns, rows));
}

/** @param {Validator} validator */
function statePill({ state, signs_in_seconds }) {
  const wait = signs_in_seconds ? `; signs in about ${signs_in_seconds} s` : "";
  return pill(state === "signing" ? "good" : "bad", state.replaceAll("_", " ") + wait);
}

/** @param {Network} network */
function pendingPanel({ pending, config, validators }) {
  if (!pending) return null;
  const ready = totalWeight(validators.filter((validator) => validator.ready));
  return panel("Pending config", `approved for epoch ${pending.config.epoch}`, factList([
    ["Changes", describeChanges(config, pending.config)],
    deadlineFact(pending.deadline),
    ["Ready", `${whole(ready)} of ${whole(totalWeight(validators))} votes`,
      "A ready validator supports the config and is connected to a quorum of the new committee."],
  ]));
}

/** @param {Network} network */
function proposalPanel({ proposals, config }) {
  const lists = proposals.map((proposal) => factList([
    ["Proposal", el("a", { class: "id", href: `#/body/${proposal.id}` }, proposal.id)],
    ...proposalFacts({ ...proposal, changes: proposal.effects }),
    ["Approved by", el("ul", {}, proposal.approvals.map((one) => el("li", {}, accountLink(one)))),
      `${whole(proposal.weight)} of ${whole(config.required_weight)} needed votes`],
    ["Expires", moment(proposal.expiry)],
  ]));
  const none = empty("No open proposals", "Governors propose changes with ",
    el("code", {}, "weft committee"), " and ", el("code", {}, "weft network"), ".");
  return panel("Open proposals", null, lists.length ? lists : none);
}

/** @param {number} newest */
async function historyPanel(newest) {
  const rows = [];
  /** @type {Epoch | undefined} */
  let epoch = await networkConfig(newest);
  while (epoch && rows.length < EPOCHS_LISTED) {
    /** @type {Epoch | undefined} */
    const before = epoch.previous === undefined ? undefined : await networkConfig(epoch.previous);
    rows.push([epochLink(epoch.config.epoch), moment(epoch.since), commitLink(epoch.first_commit),
      whole(epoch.config.committee.length), describeEpoch(epoch, before)]);
    epoch = before;
  }
  const columns = [["Epoch", "wide"], ["Start", ""], ["First commit", "number"],
    ["Validators", "number"], ["Changes", "wide"]];
  return panel("Epochs", epoch && ["earlier: ", epochLink(epoch.config.epoch)],
    table("Epochs", columns, rows));
}
