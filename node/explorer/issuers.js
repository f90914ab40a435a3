// Issuer of the stream page. Any account can post to any stream name, so a page shows one issuer.

import { el } from "./dom.js";
import { nameForm } from "./names.js";
import { accountLink, accountName, whole } from "./words.js";

/**
 * The selected issuer, the choice of another one, and the form for its name.
 * @param {import("./readings.js").Page} page
 * @param {(issuer: string) => void} select
 * @param {() => void} renamed
 */
export function issuerControls({ issuer, issuers, issuer_count }, select, renamed) {
  if (issuer === null) return [];
  const addresses = [...new Set([...issuers.map((entry) => entry.issuer), issuer])];
  const menu = el("select", { "aria-label": "Issuer", onchange: () => select(menu.value) },
    addresses.map((address, index) => el("option", { value: address, selected: address === issuer },
      `${accountName(address)}${index ? "" : " (first)"}`)));
  const unlisted = issuer_count > issuers.length
    ? ` The menu lists ${issuers.length}; issuer=ADDRESS in the URL selects any other.` : "";
  return [
    el("div", { class: "row" }, "Issuer", addresses.length > 1 ? menu : accountLink(issuer),
      el("details", {}, el("summary", {}, "Set a name"), nameForm(issuer, renamed))),
    issuer_count > 1 && el("p", { class: "note" }, `${whole(issuer_count)} accounts post to this`
      + ` stream name. The page shows only the selected issuer.${unlisted}`),
  ];
}
