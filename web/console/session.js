// Session: the login of this browser and its role, which decides what the pages offer.
//
// The site enforces each role by itself. The pages only leave out what it would refuse.

import { el, replace } from "../shared/dom.js";
import { storeLogin } from "../shared/token.js";
import { get, remove, statusOf } from "./api.js";
import { button, confirm } from "./forms.js";
import { byId } from "./page.js";

/** @typedef {"viewer" | "operator" | "owner"} Role */
/** @typedef {{name: string | null, role: Role}} Session */

/** Each role has the rights of the earlier ones. @type {Record<Role, string>} */
export const ROLES = {
  viewer: "sees readings and alarms, and saves reports",
  operator: "also switches, sets alarms, and manages private devices",
  owner: "also pays, shares, sells, and manages logins",
};

/** @type {Session} */
export let session = { name: null, role: "viewer" };

/** Whether the login has this role or a higher one. @param {Role} role */
export function hasRole(role) {
  const order = Object.keys(ROLES);
  return order.indexOf(session.role) >= order.indexOf(role);
}

/** @param {{private: boolean}} device */
export const mayChange = (device) => hasRole(device.private ? "operator" : "owner");

/** Each page does this first, because another tab can have changed the login. */
export async function loadSession() {
  session = await get("session");
}

export function showSession() {
  replace(byId("session"),
    el("span", {}, "Logged in as ", el("b", {}, session.name ?? "this machine"),
      ` (${session.role})`),
    button("Log out", askToLogOut, "small"));
}

export const askToLogOut = () => confirm("Log out?", "It takes a new link to log in again. What"
  + " this login has created stays valid.", "Log out", async () => {
  // A login that has ended meanwhile needs no further end.
  await remove("session").catch((error) => statusOf(error) === 401 || Promise.reject(error));
  forgetLogin();
});

/** Lets the browser show the page for a new login. */
export function forgetLogin() {
  storeLogin(null);
  document.dispatchEvent(new Event("logged-out"));
}
