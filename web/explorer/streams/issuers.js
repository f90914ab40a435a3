// Issuer of the stream page. Any account can post to any stream name, so a page shows one sensor.

import { el } from "../shared/dom.js";
import { nameForm } from "../shared/names.js";
import { accountLink, accountName, whole } from "../shared/words.js";

/**
 * The selected issuer, the choice of another one, and the form for its name.
 * @param {import("./readings.js").Page} page
 * @param {(issuer: string) => void} select
 * @param {() => void} renamed
 */
export function issuerControls({ issuer, issuers, issuer_count, resolution }, select, renamed) {
  const { by, owner, other_issuers } = resolution;
  if (issuer === null && !other_issuers) return [];
  const addresses = [...new Set([...issuers.map((entry) => entry.issuer), issuer ?? []].flat())];
  const menu = el("select", { "aria-label": "Issuer", onchange: () => select(menu.value) },
    issuer === null && el("option", { value: "", selected: true }, "Select an account"),
    addresses.map((address) => el("option", { value: address, selected: address === issuer },
      accountName(address))));
  const shown = by === "ambiguous" ? "No owner has published the name."
    : `The page shows only the ${owner ? "device of this owner" : "selected issuer"}.`;
  const count = issuer_count > 1 ? `${whole(issuer_count)} accounts post` : "Another account posts";
  const unlisted = issuer_count > issuers.length
    ? ` The menu lists ${issuers.length}; issuer=ADDRESS in the URL selects any other.` : "";
  return [
    el("div", { class: "row" }, owner && ["Owner", accountLink(owner)],
      "Issuer", issuer !== null && addresses.length === 1 ? accountLink(issuer) : menu,
      issuer && el("details", {}, el("summary", {}, "Set a name"), nameForm(issuer, renamed))),
    other_issuers > 0 && el("p", { class: "note" },
      `${count} to this stream name. ${shown}${unlisted}`),
  ];
}
