// Client of the market page, with a key that the page has made for this browser.
//
// Invariant: the key leaves the browser only as signatures, or as a file that the visitor saves.

import { at } from "../shared/node.js";
import { readerToken } from "../shared/token.js";

/** @typedef {typeof import("../../../client/js/src/page/index.js")} Library */
/** @typedef {InstanceType<Library["Client"]>} Client */

export const KEY_ITEM = "weft.market.key";

/** @returns {Promise<Library>} */
export const library = () => import(at("/explorer/client.js"));

// Another tab has restored a key, so the account on this page is no longer that of the browser.
addEventListener("storage", ({ key, oldValue }) => {
  if (key === KEY_ITEM && oldValue) location.reload();
});

/** A client without a key, for samples. */
export async function visitor() {
  return new (await library()).Client(at("/."), { token: readerToken() || undefined });
}

/** A client with the key of this browser, which the first call creates. */
export async function buyer() {
  const { Client, Key } = await library();
  let secret;
  try {
    const created = (await Key.generate()).secret();
    // No other step of this tab comes between the check and the write.
    secret = localStorage.getItem(KEY_ITEM) ?? created;
    localStorage.setItem(KEY_ITEM, secret);
  } catch (cause) {
    throw new Error("This page cannot store its key. Allow it to store data.", { cause });
  }
  return new Client(at("/."), { key: await Key.from(secret), token: readerToken() || undefined });
}

/** @param {unknown} error */
export const sentence = (error) => {
  const cause = error instanceof Error ? error.message : String(error);
  const text = cause.replace(/raise maxSpend to \d+/, "raise the limit")
    .replace("repeat with `again: true`", "send it once more")
    .replace(/call wait\(\) .*/, "try again, which pays nothing twice");
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
};
