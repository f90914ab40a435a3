// Console of a site: logs the browser in, and shows the page that the fragment of the URL names.
//
// Invariant: the console has no rule of its own. The site decides about each action.

import { loadCurrency } from "../market/currency.js";
import { el, replace } from "../shared/dom.js";
import { colours } from "../shared/theme.js";
import { storeLogin, storedLogin } from "../shared/token.js";
import { VIEWS } from "../views.js";
import { showAdd } from "./add.js";
import { get } from "./api.js";
import { showValues } from "./describe.js";
import { showDevice } from "./device.js";
import { toast } from "./forms.js";
import { showHome } from "./home.js";
import { showAlarms, showIncident } from "./incidents.js";
import { showJournal } from "./journal.js";
import { logIn, showInsecure, showLoggedOut, showNotice, takeWantedPage } from "./login.js";
import { showMoney } from "./money.js";
import { LivePage, byId } from "./page.js";
import { hasRole, loadSession, showSession } from "./session.js";
import { showSite } from "./site.js";

/**
 * @typedef {object} Context
 * @property {LivePage} page
 * @property {import("./api.js").Status} status as of the opening of the page
 * @property {string} name the second part of the path
 * @property {URLSearchParams} query
 */

/** @type {Record<string, (context: Context) => unknown>} */
const PAGES = {
  "": showHome,
  add: showAdd,
  alarms: showAlarms,
  incident: showIncident,
  device: showDevice,
  values: showValues,
  journal: showJournal,
  money: showMoney,
  site: showSite,
};

/** The pages that a viewer lacks. @type {Record<string, import("./session.js").Role>} */
const ROLES_OF_PAGES = { add: "operator", values: "operator", money: "owner" };

/** Longer than each name of a device. A QR code may have it in upper case. */
const ADDRESS = /^t?weft1[0-9a-z]{58,}$/i;

/** @param {string} kind */
const mayOpen = (kind) => hasRole(ROLES_OF_PAGES[kind] ?? "viewer");

/**
 * The site's bare address leads here, also with the fragment of a link into the explorer.
 * @type {(kind: string, name: string) => boolean}
 */
const isOfExplorer = (kind, name) =>
  (kind === "device" ? ADDRESS.test(name) : kind !== "" && Object.hasOwn(VIEWS, kind));

/** @type {LivePage | undefined} */
let shown;

/** @param {string} [problem] with the login, or with its link */
async function show(problem) {
  const [, kind, name, query] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  if (isOfExplorer(kind, name)) return location.replace(`explorer${location.hash}`);
  shown?.end();
  const page = shown = new LivePage(() => {
    storeLogin(null);
    show("The login of this browser has ended.");
  });
  byId("tabs").hidden = !storedLogin();
  if (!storedLogin()) replace(byId("session"));
  if (!isSecureContext) return showInsecure(page);
  const secret = /^#login=(\w*)/.exec(location.hash)?.[1];
  if (secret !== undefined) {
    const isValid = await logIn(page, secret);
    history.replaceState(null, "", takeWantedPage());
    return show(isValid ? undefined : "This link was used already, or has expired.");
  }
  if (!storedLogin()) return showLoggedOut(page, problem);
  if (problem) toast(problem);

  const [status] =
    await page.require(() => Promise.all([get("status"), loadSession(), loadCurrency()]));
  byId("name").textContent = status.name;
  showSession();
  for (const link of byId("tabs").querySelectorAll("a")) {
    link.hidden = !mayOpen(link.hash.slice(2));
    link.ariaCurrent = link.hash === `#/${kind}` ? "page" : null;
  }
  const home = el("a", { href: "#/" }, "Go to Home");
  if (!Object.hasOwn(PAGES, kind)) return showNotice(page, "Unknown page", home);
  if (!mayOpen(kind)) {
    return showNotice(page, `This page needs the role ${ROLES_OF_PAGES[kind]}`, home);
  }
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
document.addEventListener("logged-out", () => show());
// A login link opens in a tab of its own.
addEventListener("storage", () => byId("tabs").hidden && storedLogin() && show());
byId("tabs").addEventListener("click", ({ target }) => {
  if (target instanceof HTMLAnchorElement && target.hash === location.hash) show();
});
show();
