// Console of a site: logs the browser in, and shows the page that the fragment of the URL names.
//
// Invariant: the console has no rule of its own. The site decides about each action.

import { loadCurrency } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { colours } from "../shared/theme.js";
import { storeLogin, storedLogin } from "../shared/token.js";
import { showAdd } from "./add.js";
import { get } from "./api.js";
import { showDevice } from "./device.js";
import { showHome } from "./home.js";
import { logIn, showInsecure, showLoggedOut, showNotice } from "./login.js";
import { showMoney } from "./money.js";
import { LivePage, byId } from "./page.js";
import { showSite } from "./site.js";

/**
 * @typedef {object} Context
 * @property {LivePage} page
 * @property {import("./api.js").Status} status as of the opening of the page
 * @property {string} name the second part of the path
 * @property {URLSearchParams} query
 */

/** @type {Record<string, (context: Context) => unknown>} */
const PAGES = { "": showHome, add: showAdd, device: showDevice, money: showMoney, site: showSite };

/** @type {LivePage | undefined} */
let shown;

/** @param {string} [causeOfLogout] */
async function show(causeOfLogout) {
  shown?.end();
  const page = shown = new LivePage(() => {
    storeLogin(null);
    show("The login of this browser has ended.");
  });
  byId("tabs").hidden = !storedLogin();
  if (!isSecureContext) return showInsecure(page);
  const secret = /^#login=(\w*)/.exec(location.hash)?.[1];
  if (secret !== undefined) {
    const isValid = await logIn(page, secret);
    history.replaceState(null, "", "#/");
    return show(isValid ? undefined : "This link was used already, or has expired.");
  }
  if (!storedLogin()) return showLoggedOut(page, causeOfLogout);

  const [, kind, name, query] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  for (const link of byId("tabs").querySelectorAll("a")) {
    link.ariaCurrent = link.hash === `#/${kind}` ? "page" : null;
  }
  if (!Object.hasOwn(PAGES, kind)) {
    return showNotice(page, "Unknown page", el("a", { href: "#/" }, "Go to Home"));
  }
  const [status] = await page.require(() => Promise.all([get("status"), loadCurrency()]));
  byId("name").textContent = status.name;
  // Unlike `decodeURIComponent`, this accepts each text.
  const decoded = new URLSearchParams(`name=${name}`).get("name") ?? "";
  PAGES[kind]({ page, status, name: decoded, query: new URLSearchParams(query) });
}

colours();
addEventListener("hashchange", () => {
  show();
  byId("main").focus({ preventScroll: true });
  scrollTo({ top: 0, behavior: "instant" });
});
byId("tabs").addEventListener("click", ({ target }) => {
  if (target instanceof HTMLAnchorElement && target.hash === location.hash) show();
});
show();
