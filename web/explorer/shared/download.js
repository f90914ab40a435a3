// Downloads of files that the page has in memory.

import { el } from "./dom.js";
import { octets } from "./node.js";
import { authorization } from "./token.js";

/** Time for the browser to save a file before its memory is released. */
const SAVE_MS = 60_000;

/**
 * @param {string} name
 * @param {Blob} content
 */
export function saveFile(name, content) {
  const href = URL.createObjectURL(content);
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

/**
 * Sends the reader token with the download links of a view. A link cannot set a header, and a token
 * in its address would be copied with the link.
 * @param {HTMLElement} view
 * @param {(error: unknown) => void} fail
 */
export function authorizeDownloads(view, fail) {
  view.addEventListener("click", (event) => {
    const link = event.target;
    if (!authorization().authorization) return;
    if (!(link instanceof HTMLAnchorElement) || !link.download) return;
    event.preventDefault();
    const path = link.pathname.slice(link.pathname.lastIndexOf("/v1/")) + link.search;
    octets(path).then((bytes) => saveFile(link.download, new Blob([bytes])), fail);
  });
}
