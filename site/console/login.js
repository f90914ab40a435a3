// Login of a browser, with the link that `weft up` or `weft login --browser` has printed.

import { el } from "../shared/dom.js";
import { storeLogin, storedLogin } from "../shared/token.js";
import { call, get, statusOf } from "./api.js";
import { button, copyable, note } from "./forms.js";

/** @import { LivePage } from "./page.js" */

const THIS_MACHINE = ["127.0.0.1", "localhost", "[::1]"];

/** @type {(page: LivePage, heading: string, ...parts: unknown[]) => void} */
export const showNotice = (page, heading, ...parts) =>
  page.show(el("section", { class: "panel form narrow" }, el("h1", {}, heading), ...parts));

/** @type {(page: LivePage, cause?: string) => void} */
export const showLoggedOut = (page, cause) => showNotice(page, "Log in",
  cause && el("p", { class: "notice bad" }, cause),
  el("p", {}, "Open the link that the site printed at its start. For a new link, run this on the"
    + " machine of the site:"),
  copyable("Command", "weft login --browser"),
  note("An owner who is logged in makes such a link too, under Site."));

/** A proxy without TLS looks like a local browser to the site. @param {LivePage} page */
export const showInsecure = (page) => showNotice(page, "This page needs HTTPS",
  el("p", {}, "Others could read this connection. Use the HTTPS port of the site."));

/**
 * Logs in, and returns whether the secret was valid. An owner keeps its login, because each start
 * of the site prints a link. Others can get a new role in this way.
 * @param {LivePage} page
 * @param {string} secret
 */
export async function logIn(page, secret) {
  const stored = storedLogin();
  /** @type {import("./session.js").Session | null} */
  const earlier = stored && await page.require(() => unlessDenied(get("session")));
  if (earlier?.role === "owner") return true;
  // Some chat programs run a page for its preview, which must not use up the link.
  if (earlier || !THIS_MACHINE.includes(location.hostname)) {
    await new Promise((resolve) => showNotice(page, "Log in",
      el("p", {}, "This link works once. It logs this browser in at the site."),
      earlier && el("p", {}, `It replaces the login ${earlier.name} (${earlier.role}).`),
      button("Log in", () => resolve(undefined), "main")));
  }
  const login = await page.require(() => unlessDenied(redeem(secret)));
  if (login || !earlier) storeLogin(login);
  // The site has ended an earlier login of the same name by itself.
  if (login && earlier) await call("DELETE", "session", { secret: stored?.token }).catch(() => {});
  return login !== null;
}

/** The link of `weft dev` has a login in place of a code. @param {string} secret */
async function redeem(secret) {
  if (!secret.startsWith("login_")) return call("POST", "logins", { body: { secret }, secret: "" });
  await get("session", {}, secret);
  return { token: secret };
}

/** @param {Promise<any>} answer */
const unlessDenied = (answer) =>
  answer.catch((error) => (statusOf(error) === 401 ? null : Promise.reject(error)));
