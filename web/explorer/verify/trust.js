// Parts of pages that verify a state proof: the age of the state, and the choice of a committee.

import { el } from "../shared/dom.js";
import { span } from "../shared/words.js";

/** An older state gets a warning: a node in sync proves a state of a few seconds ago. */
export const FRESH_MS = 60_000;

/**
 * The verdict on a valid proof.
 * @param {number} time ledger time of the state
 * @param {string} noun of the proven object
 */
export function freshness(time, noun) {
  const age = Date.now() - time;
  const when = `State of ${span(Math.max(1000, Math.round(age / 1000) * 1000))} ago`;
  if (Math.abs(age) > FRESH_MS) {
    return el("p", { class: "notice bad" }, age > 0
      ? `${when}: the proof is valid, but the ${noun} may have changed. Ask another node.`
      : "The proof is valid, but its age is unknown: the clock of this browser is behind.");
  }
  return el("div", { class: "verdict good" },
    el("p", {}, `✓ ${when}, verified in this page against the committee`));
}

/**
 * @param {HTMLElement} file the input for a committee file
 * @param {string} command that verifies the same without the page
 */
export const trustPanel = (file, command) => el("details", { class: "panel" },
  el("summary", {}, "Verify without trust in this node"),
  el("div", { class: "inside" },
    el("label", { class: "note" }, "Committee file from ", el("code", {}, "weft committee save"),
      "; without one, the browser trusts the genesis of this node", file),
    el("p", { class: "note" }, "The node also serves this page. This command needs no page:"),
    el("pre", {}, command)));
