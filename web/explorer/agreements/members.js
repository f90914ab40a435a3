// Tables of an agreement: parties with deposits, arbiters, votes, devices and sources.

import { el, panel, table } from "../shared/dom.js";
import { partyRole, sourceLink } from "./template.js";
import { settlementText } from "./timeline.js";
import { accountLink, amount, deviceLink, pill } from "../shared/words.js";

/** @import { Summary } from "./course.js" */
/** @import { Agreement } from "./replay.js" */

/**
 * @param {Agreement} agreement
 * @param {Summary} [summary] missing if the node lacks steps
 */
export function partyPanels(agreement, summary) {
  /** @param {string} address */
  const vote = (address) => {
    const effects = summary?.votes.get(address);
    return effects ? settlementText(effects, agreement) : "a settlement that this node cannot show";
  };
  return [partyPanel(agreement, summary),
    listPanel("Votes", "for a settlement", [["Account", ""], ["Vote", "wide"]],
      agreement.voters.map((address) => [accountLink(address), vote(address)]))];
}

/** @param {Agreement} agreement */
export function memberPanels(agreement) {
  const { status, arbiters, arbiters_required: required, devices, sources } = agreement;
  return [
    listPanel("Arbiters", `a settlement needs ${required} of ${arbiters.length}, or all parties`,
      [["Arbiter", ""], ["Account", ""]],
      arbiters.map((address, index) => [`${index}`, accountLink(address)])),
    listPanel("Devices", null, [["Device", ""], ["Account", ""], ["Owner", ""], ["Lock", ""]],
      devices.map(([address, party, isLocked], index) => [`${index}`, deviceLink(address),
        partyRole(agreement, party),
        status === "ended" ? "released" : isLocked ? "locked" : "not yet"])),
    listPanel("Sources", "trusted to report each reading unchanged",
      [["Source", ""], ["Account", ""], ["Stream", "wide"]],
      sources.map(([account, stream, selector], index) =>
        [`${index}`, accountLink(account), sourceLink({ account, stream, selector })])),
  ];
}

/**
 * @param {Agreement} agreement
 * @param {Summary} [summary]
 */
function partyPanel(agreement, summary) {
  const { parties, status } = agreement;
  const columns = [["Role", ""], ["Account", ""], ["State", ""], ["Deposit", "number"],
    ["Still locked", "number"], ["Received", "number", "Payments from other parties"]];
  const rows = parties.map(({ address, must_accept, deposit, remaining }, index) => [
    partyRole(agreement, index),
    accountLink(address),
    remaining !== null ? pill("good", "accepted")
      : pill("", must_accept && status === "proposed" ? "must accept" : "has not accepted"),
    amount(deposit),
    amount(remaining ?? 0),
    summary ? amount(summary.received[index] ?? 0) : el("span", { class: "note" }, "unknown"),
  ]);
  return panel("Parties", "amounts in base units", table("Parties", columns, rows));
}

/**
 * A panel with a table; nothing without rows.
 * @param {string} heading
 * @param {string | null} side
 * @param {string[][]} columns
 * @param {unknown[][]} rows
 */
const listPanel = (heading, side, columns, rows) =>
  rows.length > 0 && panel(heading, side, table(heading, columns, rows));
