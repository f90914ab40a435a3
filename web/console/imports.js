// Import: sends a file of earlier readings to the site, and shows its preview and the progress.
//
// Invariant: an import ends with its dialog. The readings that it has stored stay.

import { el, replace } from "../shared/dom.js";
import { untrusted, whole } from "../shared/words.js";
import { Refusal, call, get, post, remove, statusOf } from "./api.js";
import {
  ask, field, item, list, menu, note, notices, optionalNumber, sideBySide, toast,
} from "./forms.js";
import { counted, deviceHref, deviceOf } from "./wording.js";

/**
 * @typedef {{name: string, readings: number, first: number, last: number, fields: string[],
 *   tags: string[]}} Stream
 * @typedef {{line: number, time: number, values: string}} Sample
 * @typedef {{time: string[], readings: number, streams: Stream[], samples: Sample[],
 *   notes: string[]}} Preview
 * @typedef {Record<"stored" | "repeated" | "erased" | "expired" | "masked", number>} Counts
 * @typedef {{id: string, stage: string, checked: number, preview: Preview, counts: Counts,
 *   problem: import("./api.js").Problem | null}} Status
 */

const PIECE_BYTES = 256 * 1024;
const POLL_MS = 400;
const STREAMS_SHOWN = 20;
const TIME = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "long" });

/** The place of a dialog that shows the progress. */
class Progress {
  element = el("div", { class: "progress", role: "status" });

  get isOpen() {
    return this.element.isConnected;
  }

  /** @type {(text: string, part?: number) => void} without a part, the end is unknown */
  show(text, part) {
    replace(this.element, el("progress", { value: part, "aria-label": text }), note(text));
  }

  /** @param {() => void} handle */
  onClose(handle) {
    this.element.closest("dialog")?.addEventListener("close", handle);
  }

  /**
   * Waits for a stage of an import. Returns nothing if the dialog closes before.
   * @param {string} id
   * @param {string} stage
   * @param {(status: Status) => void} show
   * @returns {Promise<Status | undefined>}
   */
  async follow(id, stage, show) {
    try {
      while (this.isOpen) {
        /** @type {Status} */
        const status = await get(`imports/${id}`);
        if (status.problem) throw new Refusal(400, status.problem);
        if (status.stage === stage) return status;
        show(status);
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      }
    } catch (error) {
      if (this.isOpen) throw error;
    } finally {
      replace(this.element);
    }
  }
}

export function askForImport() {
  const progress = new Progress();
  const chooser = field("File", { type: "file", required: true },
    "CSV, JSON Lines, line protocol, or the export of InfluxDB or of a site, also compressed.");
  /** The file that the site has, so that other options need no second upload. */
  let sent = { file: /** @type {File | undefined} */ (undefined), id: "" };
  ask("Import readings", {
    fields: [
      chooser,
      field("Into", { name: "to", placeholder: "freezer/temp" },
        "DEVICE/STREAM for CSV and JSON Lines, or else a device. Empty: the names in the file."),
      field("Time zone", { name: "zone" },
        `Only for times without a zone (--zone), such as ${TIME.resolvedOptions().timeZone}.`),
      furtherOptions(),
      progress.element,
    ],
    action: "Check file",
    submit: async (values) => {
      const file = /** @type {File} */ (chooser.querySelector("input")?.files?.[0]);
      if (file !== sent.file) {
        end(sent.id);
        sent = { file: undefined, id: (await post("imports", { bytes: file.size })).id };
        await upload(sent.id, file, progress);
        if (!progress.isOpen) return;
        sent.file = file;
      }
      const { id } = sent;
      await post(`imports/${id}/checks`, settingsOf(values)).catch((error) => {
        // The site has deleted the file, so the next try sends it again.
        if (statusOf(error) === 404) sent.file = undefined;
        throw error;
      });
      const status = await progress.follow(id, "checked",
        ({ checked }) => progress.show(`Checking: ${counted(checked, "reading")} so far`));
      if (!status) return;
      sent.id = "";
      askToStore(id, status.preview);
    },
  });
  progress.onClose(() => end(sent.id));
}

/** The site names these options in its errors. */
const furtherOptions = () => el("details", {}, el("summary", {}, "Further options"),
  el("div", { class: "form" },
    sideBySide(field("Time column", { name: "time" }, "--time"),
      field("Second time column", { name: "clock" }, "The time of day, after a date")),
    menu("Format of times (--time-format)", "time_format", [["", "Detect"],
      ["day-first", "31/12/2026"], ["month-first", "12/31/2026"], ["year-first", "26/12/31"],
      ["unix", "Seconds since 1970"], ["excel", "Days of a spreadsheet"]]),
    menu("Decimal mark (--decimal)", "decimal",
      [["", "Detect"], ["point", "1234.5"], ["comma", "1234,5"]]),
    sideBySide(field("Separator", { name: "separator" }, "--separator"),
      field("Line of the names", { name: "header", type: "number", min: 1 }, "--header")),
    sideBySide(field("Encoding", { name: "encoding" }, "--encoding"),
      field("Only this database or device", { name: "from" }, "--from"))));

/** @param {import("./forms.js").Values} values */
function settingsOf({ time, clock, header, ...texts }) {
  const given = Object.entries(texts).filter(([, text]) => text);
  const times = [time, clock].filter(Boolean);
  return { ...Object.fromEntries(given), time: times, header: optionalNumber(header) };
}

/** @type {(id: string, file: File, progress: Progress) => Promise<void>} */
async function upload(id, file, progress) {
  try {
    for (let offset = 0; offset < file.size && progress.isOpen; offset += PIECE_BYTES) {
      progress.show("Sending the file", offset / file.size);
      const body = file.slice(offset, offset + PIECE_BYTES);
      await call("POST", `imports/${id}/pieces`, { query: { offset }, body });
    }
  } catch (error) {
    replace(progress.element);
    if (progress.isOpen) throw error;
  }
}

/** @type {(id: string, preview: Preview) => void} */
function askToStore(id, preview) {
  const progress = new Progress();
  let isStoring = false;
  ask("Import readings", {
    fields: [...describe(preview), progress.element],
    action: `Import ${counted(preview.readings, "reading")}`,
    submit: async () => {
      await post(`imports/${id}/confirmation`);
      isStoring = true;
      const status = await progress.follow(id, "done", ({ counts }) => {
        const done = counts.stored + counts.repeated + counts.erased + counts.expired;
        if (done === preview.readings) progress.show("Proving and indexing the readings");
        else progress.show(`${whole(done)} of ${whole(preview.readings)}`, done / preview.readings);
      });
      isStoring = false;
      return status && result(status);
    },
  });
  progress.onClose(() => {
    end(id);
    if (isStoring) toast("The import has stopped. Import the file again to add the rest.");
  });
}

/** @param {Preview} preview */
function describe({ time, streams, samples, notes }) {
  /** @type {(label: string, names: string[]) => unknown} */
  const named = (label, names) => names.length > 0 && [`${label}: `, untrusted(names.join(", "))];
  const shown = streams.slice(0, STREAMS_SHOWN);
  const rows = shown.map(({ name, readings, first, last, fields, tags }) =>
    item(el("b", {}, untrusted(name)), [`${TIME.format(first)} to ${TIME.format(last)}`,
      named("Fields", fields), named("Tags", tags)], whole(readings)));
  const lines = samples.map(({ line, time: ms, values }) =>
    item(untrusted(values.slice(0, 100)), [`Line ${line}: ${TIME.format(ms)}`]));
  return [
    note("The file is valid. Check its times first: a reading can be erased later, but not moved."),
    el("div", { class: "panel" }, list(rows, "")),
    streams.length > STREAMS_SHOWN && note(`And ${whole(streams.length - STREAMS_SHOWN)} more.`),
    note(time.length > 0
      ? ["The first rows, dated by ", untrusted(time.join(" and ")), ":"]
      : "The first lines:"),
    el("div", { class: "panel" }, list(lines, "")),
    notices(notes),
  ];
}

/** @param {Status} status */
function result({ counts, preview }) {
  const [{ name }] = preview.streams;
  /** @type {(count: number, text: string) => unknown} */
  const warning = (count, text) =>
    count > 0 && el("p", { class: "notice warn" }, `${text}: ${counted(count, "reading")}.`);
  return [
    el("p", {}, `Imported ${counted(counts.stored, "reading")}.`,
      counts.repeated > 0 && ` The site already had ${whole(counts.repeated)}.`),
    warning(counts.erased, "Left out, because their span was erased"),
    warning(counts.expired, "Left out, because the retention of their device has passed"),
    warning(counts.masked, "With a masked value that is named like a PIN or a password"),
    el("a", { href: deviceHref(deviceOf(name), name) }, "Open ", untrusted(name)),
  ];
}

/**
 * The site also deletes an idle import by itself, so a failure needs no message.
 * @param {string} id
 */
function end(id) {
  if (id) remove(`imports/${id}`).catch(() => {});
}
