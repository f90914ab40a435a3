// File check: compares a file of the visitor with the digests in proven readings.
//
// Invariant: the file stays in this browser.

import { fromHex, toHex } from "../shared/bytes.js";
import { el, replace } from "../shared/dom.js";
import { bytes } from "../shared/words.js";

/** @typedef {{size?: number, sha256?: string, sha256_blinded?: string}} FileDigest */

/** A browser hashes a file only as a whole, in memory. */
const FILE_BYTES_MAX = 1 << 30;
const COMMAND = "use `weft verify PROOF --content FILE`";

/**
 * The form that checks a file against proven readings; null if none of them is a digest.
 * @param {{text?: string | null}[]} readings
 */
export function contentForm(readings) {
  const digests = readings.flatMap(({ text }) => parseDigest(text));
  if (!digests.length) return null;
  const result = el("div", { "aria-live": "polite" });
  const file = el("input", { type: "file", name: "content", onchange: show });
  const salt = el("input", { type: "file", name: "salt", onchange: show });
  let newest = 0;

  async function show() {
    const own = ++newest;
    const [chosen] = file.files;
    replace(result, chosen && el("p", { class: "note" }, "Reading the file …"));
    if (!chosen) return;
    const shown = await hasDigest(digests, chosen, salt.files[0]).then(
      (isSame) => (isSame ? verdict("good", "✓ The proof has the digest of this file")
        : verdict("bad", "✗ The proof has no digest of this file")),
      (/** @type {Error} */ error) => verdict("bad", "✗ Not checked", error.message));
    if (own === newest) replace(result, shown);
  }

  return el("div", { class: "inside" },
    el("label", { class: "note" }, "Check a file against the proof; it stays in this browser",
      file),
    digests.some((digest) => digest.sha256_blinded) && el("label", { class: "note" },
      "The digest is blinded; also select the file that ends with .salt", salt),
    result);
}

/** @type {(kind: string, head: string, cause?: string) => HTMLElement} */
const verdict = (kind, head, cause) =>
  el("div", { class: `verdict ${kind}` }, el("h3", {}, head), cause && el("p", {}, cause));

/**
 * @param {string | null | undefined} text
 * @returns {FileDigest[]}
 */
function parseDigest(text) {
  try {
    const digest = JSON.parse(text ?? "");
    return typeof (digest.sha256 ?? digest.sha256_blinded) === "string" ? [digest] : [];
  } catch {
    return [];
  }
}

/**
 * @param {FileDigest[]} digests
 * @param {File} file
 * @param {File} [saltFile]
 */
async function hasDigest(digests, file, saltFile) {
  if (!crypto.subtle) throw new Error(`Browsers hash files only on https pages; ${COMMAND}.`);
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`The file is larger than ${bytes(FILE_BYTES_MAX)}; ${COMMAND}.`);
  }
  const plain = await sha256(await file.arrayBuffer());
  const salt = (await saltFile?.slice(0, 128).text())?.trim().toLowerCase();
  if (salt === undefined && digests.every((digest) => !digest.sha256)) {
    throw new Error("Select the salt of the file, too.");
  }
  if (salt !== undefined && !/^[0-9a-f]{64}$/.test(salt)) {
    throw new Error("The second file is no salt of 64 hexadecimal digits.");
  }
  const blinded = salt && await sha256(new Uint8Array(fromHex(salt + plain)).buffer);
  return digests.some((digest) => (digest.size ?? file.size) === file.size
    && (digest.sha256 ? String(digest.sha256).toLowerCase() === plain
      : String(digest.sha256_blinded).toLowerCase() === blinded));
}

/** @param {ArrayBuffer} content */
const sha256 = async (content) =>
  toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", content)));
