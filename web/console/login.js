// Login of a browser, with the link that `weft up` or `weft login --browser` has printed.

import { el } from "../shared/dom.js";
import { storeLogin, storedLogin } from "../shared/token.js";
import { call, get, statusOf } from "./api.js";
import { button, copyable, field, form, note } from "./forms.js";

/** @import { LivePage } from "./page.js" */

const THIS_MACHINE = ["127.0.0.1", "localhost", "[::1]"];

/** The page that a browser has opened without a login, and the time for which it is kept. */
const WANTED_KEY = "weft.wanted";
const WANTED_MS = 3_600_000;

/** @type {(page: LivePage, heading: string, ...parts: unknown[]) => void} */
export const showNotice = (page, heading, ...parts) =>
  page.show(el("section", { class: "panel form narrow" }, el("h1", {}, heading), ...parts));

/** @type {(page: LivePage, cause?: string) => void} */
export function showLoggedOut(page, cause) {
  const isOfAlarm = /^#\/(incident|alarms)\b/.test(location.hash);
  if (isOfAlarm) rememberPage();
  showNotice(page, "Log in",
    cause && el("p", { class: "notice bad" }, cause),
    isOfAlarm && el("p", {}, "The alarm opens once this browser is logged in."),
    // The browser inside a mail or chat program has a storage of its own, and no address bar.
    form({
      fields: [field("Login link", { name: "link", required: true },
        "Paste the link that an owner has made for you, or open it in this browser.")],
      action: "Continue",
      submit: async ({ link }) => {
        const secret = /#login=(\w+)/.exec(link)?.[1];
        if (!secret) throw new Error("this is no login link; paste all of it, with its #login=");
        location.hash = `#login=${secret}`;
      },
    }),
    note("An owner who is logged in makes such a link under Site. The site also prints one at its"
      + " start, and so does this command on its machine:"),
    copyable("Command", "weft login --browser"));
}

function rememberPage() {
  try {
    localStorage.setItem(WANTED_KEY, JSON.stringify({ hash: location.hash, time: Date.now() }));
  } catch {
    // The browser blocks storage: a login leads to Home, which shows the open alarms.
  }
}

/** The page that follows a login. */
export function takeWantedPage() {
  try {
    const { hash, time } = JSON.parse(localStorage.getItem(WANTED_KEY) ?? "{}");
    localStorage.removeItem(WANTED_KEY);
    return Date.now() - time < WANTED_MS ? hash : "#/";
  } catch {
    return "#/";
  }
}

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
