// Time stamps: the authority that stamps the record of the site each hour.

import { el } from "../shared/dom.js";
import { pill } from "../shared/words.js";
import { post, remove } from "./api.js";
import { ask, button, confirm, field, item, list, section } from "./forms.js";
import { counted, when } from "./wording.js";

/**
 * @typedef {object} Stamps
 * @property {string | null} authority
 * @property {{time: number, signer: string, counts: number} | null} newest
 * @property {string | null} warning
 */

/** @type {(page: import("./page.js").LivePage) => HTMLElement} */
export const stampSection = (page) => section("Time stamps",
  button("Choose an authority", askForAuthority, "small"),
  page.list("stamps", stampList));

/** @param {Stamps} stamps */
function stampList({ authority, newest, warning }) {
  const stop = () => confirm("Stop the time stamps?",
    "The stored ones stay. Reports will say that later readings are not stamped.", "Stop",
    async () => void await remove("stamp-authority"));
  const details = [
    newest && `newest: ${when(newest.time)}, on ${counted(newest.counts, "stream")}`,
    newest && `signed by ${newest.signer}`,
  ];
  const items = authority === null ? [] : [item(`Each hour by ${authority}`, details,
    warning && pill("bad", "Problem"),
    button("Stamp now", () => post("stamps"), "small"), button("Stop", stop, "small"))];
  return list(items, "None. With time stamps, an auditor can see that nobody changed the past.");
}

function askForAuthority() {
  ask("Choose a time-stamp authority", {
    fields: [
      el("p", {}, "Each hour, the authority signs one digest of all readings, and learns nothing"
        + " else. Choose one that your auditor trusts."),
      field("Address", { name: "url", type: "url", required: true },
        "The URL of its service for RFC 3161."),
    ],
    action: "Get the first stamp",
    submit: async ({ url }) => void await post("stamp-authority", { url }),
  });
}
