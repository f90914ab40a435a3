// Download of readings as CSV. The node writes the file, as `weft export` does.
//
// Invariant: a file contains the whole selection. A selection above the limit gives no file, but
// the command that exports the selection.

import { el, replace } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { ask } from "../shared/node.js";
import { isoTime } from "./range.js";
import { parametersOf } from "./readings.js";
import { readerToken } from "../shared/token.js";
import { bytes } from "../shared/words.js";

/** @typedef {import("./readings.js").Selection} Selection */

/** Limit of a file. The page loads the file into memory, because a link cannot send a token. */
const BYTES_MAX = 32 << 20;

/**
 * Button that downloads the selection, and the place of its messages.
 * @param {() => Selection} selected
 */
export function csvDownload(selected) {
  const message = el("div", { class: "note message", role: "status" });
  const button = el("button", { class: "button", type: "button" }, "Download CSV");
  button.addEventListener("click", async () => {
    const selection = selected();
    button.disabled = true;
    try {
      const file = await loadCsv(selection, (size) => replace(message, `Loaded ${bytes(size)} …`));
      const name = `${selection.stream.replace(/[^\p{L}\p{N}_-]+/gu, "-")}.csv`;
      saveFile(name, file);
      replace(message, `Saved ${name}: ${bytes(file.size)}, times in UTC.`);
    } catch (error) {
      replace(message, `No file was saved: ${/** @type {Error} */ (error).message}`,
        el("p", {}, "This command exports a range of any size",
          readerToken() ? ", with your token in the variable WEFT_TOKEN:" : ":"),
        el("pre", { tabindex: 0 }, exportCommand(selection)));
    }
    button.disabled = false;
  });
  return { button, message };
}

/**
 * @param {Selection} selection
 * @param {(size: number) => void} progress gets numbers of bytes
 */
async function loadCsv(selection, progress) {
  // The page itself states which readings the node deleted.
  const { body } = await ask(`/v1/readings.csv?partial=1&${parametersOf(selection)}`);
  const reader = /** @type {ReadableStream<Uint8Array<ArrayBuffer>>} */ (body).getReader();
  const chunks = [];
  for (let size = 0; size <= BYTES_MAX;) {
    const { done, value } = await reader.read();
    if (done) return new Blob(chunks, { type: "text/csv" });
    chunks.push(value);
    progress(size += value.length);
  }
  await reader.cancel();
  throw new Error(`the range exceeds ${bytes(BYTES_MAX)}.`);
}

/** @param {Selection} selection */
function exportCommand({ stream, issuer, since, until }) {
  const options = Object.entries({
    issuer,
    since: since && isoTime(since),
    until: until && isoTime(until),
    node: new URL(".", document.baseURI).href.replace(/\/$/, ""),
    out: "readings.csv",
  }).flatMap(([name, value]) => (value ? [`--${name}`, value] : []));
  const words = stream.startsWith("-") ? [...options, "--", stream] : [stream, ...options];
  return `weft export ${words.map(shellWord).join(" ")}`;
}

/** @param {string} word */
const shellWord = (word) =>
  (/^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
