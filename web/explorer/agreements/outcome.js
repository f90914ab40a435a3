// Head of an agreement: its result or its state, the cause, and where the deposits are.

import { el } from "../shared/dom.js";
import { capital, LEDGER_RESULTS, moodOf, partyRole } from "./template.js";
import { moduleText } from "./timeline.js";
import { amount, moment } from "../shared/words.js";

/** @import { Finding } from "./follower.js" */

/** @param {Finding} finding */
export function outcome(finding) {
  const { heading, mood, detail } = headline(finding);
  const { alert } = finding.summary ?? {};
  return el("section", { class: `panel outcome ${mood}`, "aria-label": "Result" },
    el("div", { class: "stack" },
      el("h2", {}, moduleText(capital(heading))),
      alert && el("p", {}, alert.level === "warning" && "Last warning: ", moduleText(alert.text)),
      el("p", { class: "note" }, detail)),
    el("dl", {}, amounts(finding).map(([label, sum]) =>
      el("div", {}, el("dt", {}, label), el("dd", {}, amount(sum))))));
}

/** @param {Finding} finding */
function headline({ proven: { agreement }, texts, summary }) {
  const { status, result, parties, deadline, start, end, template } = agreement;
  if (status === "proposed") {
    const missing = parties.flatMap(({ must_accept, remaining }, index) =>
      (must_accept && remaining === null ? [partyRole(agreement, index)] : []));
    const detail = `${capital(missing.join(" and "))} must accept by ${moment(deadline)}.`;
    return { heading: "proposed", mood: "", detail };
  }
  if (status === "active") {
    const detail = `No result yet. Started ${moment(start)}.`;
    return { heading: "active", mood: summary?.alert ? "warn" : "", detail };
  }
  const [heading, cause] = LEDGER_RESULTS[result ?? 0]
    ?? [texts.result?.trim() || `result ${result}`, template ? "" : "The module wrote this text."];
  return { heading, mood: moodOf(agreement, heading), detail: `Ended ${moment(end)}. ${cause}` };
}

/**
 * The amounts above zero. Without all steps, only the locked ones are known.
 * @param {Finding} finding
 */
function amounts({ proven: { agreement }, summary }) {
  return agreement.parties.flatMap(({ remaining }, index) => {
    const role = partyRole(agreement, index);
    return [[`Paid to ${role}`, summary?.received[index]],
      [`Returned to ${role}`, summary?.returned[index]], [`Locked by ${role}`, remaining]];
  }).filter(([, sum]) => BigInt(sum ?? 0) > 0n);
}
