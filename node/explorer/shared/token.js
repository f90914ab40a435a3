// Reader token of this browser tab.

const KEY = "weft.token";

let token = "";
try {
  token = sessionStorage.getItem(KEY) ?? "";
} catch {
  // The browser blocks storage: the page asks for the token.
}

export const readerToken = () => token;

/** @returns {Record<string, string>} */
export const authorization = () => (token ? { authorization: `Bearer ${token}` } : {});

/** @param {string} text the token, or "" to sign out */
export function storeToken(text) {
  token = text;
  try {
    sessionStorage.setItem(KEY, text);
  } catch {
    // The token lasts until the page is reloaded.
  }
}
