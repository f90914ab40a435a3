// Download of readings as CSV, in the format of `weft export`.
//
// Invariant: a file contains the whole selection. A selection above the limits gives no file, but
// the command that exports the selection.

import { el, replace } from "./dom.js";
import { saveFile } from "./download.js";
import { isoTime } from "./range.js";
import { pages } from "./readings.js";
import { readerToken } from "./token.js";
import { asSent, fieldName } from "./values.js";
import { whole } from "./words.js";

/** @typedef {import("./readings.js").Selection} Selection */

/** Limits of a file, which the browser builds in memory. */
const ROWS_MAX = 50_000;
const CHARS_MAX = 32 << 20;
/** Columns of every row, before the fields. */
const FIXED = ["time", "stream", "issuer"];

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
      const lines = await csvLines(selection, (rows) => {
        if (!button.isConnected) throw new Error("the page was closed");
        replace(message, `Loaded ${whole(rows)} rows …`);
      });
      const name = `${selection.stream.replace(/[^\p{L}\p{N}_-]+/gu, "-")}.csv`;
      saveFile(name, new Blob(lines, { type: "text/csv" }));
      replace(message, `Saved ${name}: ${whole(lines.length - 1)} rows, times in UTC.`);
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
 * @param {(rows: number) => void} progress
 */
async function csvLines(selection, progress) {
  const rows = [];
  /** @type {Set<string>} */
  const names = new Set();
  let chars = 0;
  for await (const page of pages(selection, ROWS_MAX + 1)) {
    for (const reading of page.readings) {
      const start = [isoTime(reading.time), textCell(reading.stream), reading.issuer].join(",");
      /** @type {Map<string, string>} */
      let cells = new Map();
      for (const [name, cell] of cellsOf(reading)) {
        // A repeated name begins a further row, so that no value is lost.
        if (cells.has(name)) {
          rows.push({ start, cells });
          cells = new Map();
        }
        cells.set(name, cell);
        names.add(name);
        chars += name.length + cell.length;
      }
      rows.push({ start, cells });
      chars += start.length;
    }
    if (rows.length > ROWS_MAX || chars + rows.length * names.size > CHARS_MAX) {
      throw new Error(`the range exceeds ${whole(ROWS_MAX)} rows or ${CHARS_MAX >> 20} MiB.`);
    }
    progress(rows.length);
  }
  const columns = [...names].sort(compareUtf8);
  const body = rows.map(({ start, cells }) =>
    `${[start, ...columns.map((name) => cells.get(name) ?? "")].join(",")}\n`);
  return [`${[...FIXED, ...columns.map(textCell)].join(",")}\n`, ...body];
}

/**
 * Column name and cell of each value.
 * @param {import("./readings.js").Reading} reading
 */
function cellsOf({ values, data }) {
  if (data !== undefined) return [["data (hex)", data]];
  return values.map((value) => {
    const name = fieldName(value);
    return [FIXED.includes(name) ? `${name} (field)` : name,
      value.value === undefined ? textCell(asSent(value)) : asSent(value)];
  });
}

/**
 * Compares by code points, which is the order of UTF-8. The default order is that of UTF-16.
 * @param {string} a
 * @param {string} b
 */
function compareUtf8(a, b) {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at += 1;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}

/**
 * Quotes text (RFC 4180). Text that a spreadsheet would execute gets a leading apostrophe, because
 * any account can post to any stream name.
 * @param {string} text
 */
function textCell(text) {
  const guarded = /^\p{White_Space}*[=+\-@]/u.test(text) ? `'${text}` : text;
  return /[",\r\n]/.test(guarded) ? `"${guarded.replaceAll('"', '""')}"` : guarded;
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
