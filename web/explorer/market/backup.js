// Backup of the market page's key: saves it as a file, and restores it from that file.
//
// Invariants: the page takes only a key that a market page has saved, so that nobody gives a main
// key to a node's script. A restore never replaces the only copy of a key that has been used.

import { KEY_ITEM, library } from "./buyer.js";
import { saveFile } from "../shared/download.js";

/** @typedef {import("./buyer.js").Client} Client */

/** A comment, so `weft --key` takes the file too. */
const FIRST_LINE = "# Secret key of a Weft market page. Whoever has this file can spend its money.";

/** Holds the id of the key that has a file. */
const SAVED_ITEM = "weft.market.saved";

/** A longer file is no key. */
const FILE_BYTES_MAX = 4096;

const storedKey = async () => (await library()).Key.from(localStorage.getItem(KEY_ITEM) ?? "");

const fileName = (/** @type {{id: string}} */ { id }) => `weft-market-${id.slice(0, 8)}.key`;

export const isKeySaved = async () => localStorage.getItem(SAVED_ITEM) === (await storedKey()).id;

/** Asks the browser not to evict key and purchases. Only a page with https can ask. */
export const requestPersistence = () => void navigator.storage?.persist?.().catch(() => false);

export async function saveKey() {
  const key = await storedKey();
  saveFile(fileName(key), new Blob([`${FIRST_LINE}\n${key.secret()}`]));
  localStorage.setItem(SAVED_ITEM, key.id);
}

/**
 * @param {Client} client has the present key
 * @param {File} file
 */
export async function restoreKey(client, file) {
  const text = await file.slice(0, FILE_BYTES_MAX).text();
  if (!text.startsWith(FIRST_LINE)) {
    throw new Error("This file is not from Save key. Select a file named weft-market-….key");
  }
  const { Key, storedOffers } = await library();
  const key = await Key.from(text);
  if (key.id !== (await storedKey()).id) {
    const purchases = await storedOffers(await client.address());
    if (purchases.length > 0 || await client.balance() > 0n) await requireBackup();
  }
  localStorage.setItem(KEY_ITEM, key.secret());
  localStorage.setItem(SAVED_ITEM, key.id);
}

/** A page cannot learn whether its download was cancelled, so only the visitor can tell. */
async function requireBackup() {
  const question = "The present key has money or purchases, and will be replaced. " +
    `Do you have its file ${fileName(await storedKey())}?`;
  if (!await isKeySaved() || !confirm(question)) {
    throw new Error("The present key has money or purchases. Press Save key first.");
  }
}
