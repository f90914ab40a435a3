// Reader token of this browser tab, and the owner's login at a site.
//
// The login is in the storage of the origin, and not in a cookie, which other ports would get too.

const KEY = "weft.token";
const LOGIN_KEY = "weft.login";

/** @typedef {{token: string, name?: string}} Login */

/** The login of a browser that blocks storage. @type {Login | null} */
let unstoredLogin = null;

let token = "";
try {
  token = sessionStorage.getItem(KEY) ?? "";
} catch {
  // The browser blocks storage: the page asks for the token.
}

export const readerToken = () => token;

/** The market page talks to sellers, so it uses no login. @returns {Record<string, string>} */
export function authorization() {
  const secret = token || (!location.pathname.endsWith("/market") && storedLogin()?.token);
  return secret ? { authorization: `Bearer ${secret}` } : {};
}

/** @returns {Login | null} */
export function storedLogin() {
  try {
    return JSON.parse(localStorage.getItem(LOGIN_KEY) ?? "null") ?? unstoredLogin;
  } catch {
    return unstoredLogin;
  }
}

/** @param {Login | null} login */
export function storeLogin(login) {
  try {
    localStorage.setItem(LOGIN_KEY, JSON.stringify(login));
  } catch {
    unstoredLogin = login;
  }
}

/** @param {string} text the token, or "" to sign out */
export function storeToken(text) {
  token = text;
  try {
    sessionStorage.setItem(KEY, text);
  } catch {
    // The token lasts until the page is reloaded.
  }
}
