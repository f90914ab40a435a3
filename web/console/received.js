// Received shares: the state of the site's copy of a partner's device, and its acceptance.

import { el } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { post } from "./api.js";
import { button, confirm, toast } from "./forms.js";
import { hasRole } from "./session.js";
import { sentence, when } from "./wording.js";

/**
 * @typedef {object} Copy
 * @property {string} state
 * @property {string | null} problem
 * @property {number | null} since
 */

/** The style and the word of each state but the usual one. @type {Record<string, string[]>} */
const PILLS = {
  fetching: ["", "Fetching"],
  away: ["warn", "Owner away"],
  failed: ["bad", "Not updated"],
  refused: ["warn", "Refused"],
  unaccepted: ["warn", "Not accepted"],
  declined: ["", "Declined"],
};

/** @param {Copy | undefined} copy */
export function copyPill(copy) {
  const words = copy && PILLS[copy.state];
  return words && pill(words[0], words[1]);
}

/** Explains a copy that gets no new readings. @type {(name: string, copy: Copy) => unknown} */
export function copyNotice(name, { state, problem, since }) {
  if (!problem) return null;
  if (state !== "away") return el("p", { class: "notice warn" }, sentence(problem));
  return el("p", { class: "notice warn" }, "The site of ", untrusted(name.split("/")[0]),
    ` has sent nothing since ${when(since ?? 0)}. Newer readings will follow when it is back.`,
    el("br"), el("small", {}, untrusted(problem)));
}

/**
 * The owner's button for the share of `PARTNER/DEVICE`.
 * @type {(name: string, copy?: Copy) => unknown}
 */
export function choiceButton(name, copy) {
  if (!copy || !hasRole("owner")) return null;
  /** @param {boolean} accepted */
  const choose = (accepted) => post("shares/acceptances", { device: name, accepted });
  if (["unaccepted", "declined"].includes(copy.state)) {
    return button("Accept", async () => {
      await choose(true);
      toast(`Home now shows ${name}.`);
    }, "small");
  }
  return button("Decline", () => confirm("Decline this share?", "The device leaves Home, and this"
    + " site deletes its copy of the readings. You can accept the share again.", "Decline share",
  () => choose(false)), "small");
}
