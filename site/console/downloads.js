// Downloads: the readings of a chart as CSV, all readings, and a report for an auditor.

import { el } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { Trouble } from "../shared/node.js";
import { bytes } from "../shared/words.js";
import { isoTime, localTime } from "../streams/range.js";
import { post, request } from "./api.js";
import {
  ask, field, menu, note, notices, numberField, optionalNumber, sideBySide, toast,
} from "./forms.js";
import { plainName, when } from "./wording.js";

/** @import { Selection } from "../streams/readings.js" */

const FORMATS = [["csv", "CSV"], ["jsonl", "JSON Lines"], ["lp", "Line protocol for InfluxDB"]];

/** The last line of a complete answer. A proxy can hide that the site has aborted one. */
const END_MARK = "# end of weft export\n";

/** @param {Selection} selection */
export async function saveCsv(selection) {
  const { rows } = await download("readings.csv", selection);
  const name = `${plainName(selection.stream)}.csv`;
  saveFile(name, rows);
  toast(`Saved ${name}, with times in UTC.`);
}

/** @param {string} site */
export function askToExport(site) {
  ask("Export all readings", {
    fields: [
      note("One file with the readings of all your devices, as they were sent. Another site can"
        + " import it without loss. Later erasures do not reach the file."),
      menu("Format", "format", FORMATS),
    ],
    action: "Export",
    submit: async ({ format }) => {
      const { whole, rows, prunedBefore } = await download("readings/export", { format });
      const name = `${site}-${isoTime(Date.now()).slice(0, 10)}.${format}`;
      const file = format === "lp" ? whole : rows;
      saveFile(name, file);
      const pruning = `the site has deleted its public readings from before ${when(prunedBefore)}`;
      return [el("p", {}, `Saved ${name} (${bytes(file.size)}).`),
        notices(prunedBefore ? [pruning] : [])];
    },
  });
}

/**
 * Returns a complete file, with and without its end mark.
 * @type {(path: string, query: object) => Promise<{whole: Blob, rows: Blob, prunedBefore: number}>}
 */
async function download(path, query) {
  const answer = await request("GET", path, { query: { ...query, end_mark: true } });
  const whole = await answer.blob().catch(() => new Blob());
  if (await whole.slice(-END_MARK.length).text() !== END_MARK) {
    throw new Trouble(0, "unreachable", "the download was interrupted, so no file is saved; retry,"
      + " or use `weft export`");
  }
  const prunedBefore = Number(answer.headers.get("weft-pruned-before"));
  return { whole, rows: whole.slice(0, -END_MARK.length), prunedBefore };
}

/**
 * Proposes the period of the chart, and the limits of the alarms.
 * @param {string} title
 * @param {import("./history.js").Shown} chart
 */
export function askForReport(title, { selection, plot, isNewest, limits }) {
  const drawn = plot?.drawn ?? [];
  const lines = plot?.lines.map(({ name }, at) => [String(at), name]) ?? [];
  /** @type {(label: string, name: string, ms: number | undefined, hint: string) => HTMLElement} */
  const timeField = (label, name, ms, hint) =>
    field(label, { name, type: "datetime-local", value: ms ? localTime(ms) : "" }, hint);
  // The range "Newest" can begin before the sensor did, which would show as a gap.
  const first = plot && Math.min(...plot.totals.map((total) => total.first_time));
  const since = isNewest ? first : selection.since;
  ask("Save a report", {
    fields: [
      note(`One file for an auditor, with chart, gaps and proof of ${selection.stream}. It opens`
        + " without a network."),
      field("Title", { name: "title", value: title }),
      lines.length > 1 && menu("Series", "line", lines),
      sideBySide(
        timeField("From", "since", since, "Empty: the start"),
        timeField("Until", "until", selection.until, "Empty: now")),
      plot && sideBySide(numberField("Lowest allowed", "min", { value: limits.min }),
        numberField("Highest allowed", "max", { value: limits.max })),
    ],
    action: "Save report",
    submit: async (values) => {
      const series = drawn[Number(values.line ?? 0)];
      const { name, html, notes, report } = await post("reports", {
        stream: selection.stream,
        field: series?.field,
        tags: series?.tags,
        title: values.title || undefined,
        since: enteredTime(values.since, since),
        until: enteredTime(values.until, selection.until),
        zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
        min: optionalNumber(values.min),
        max: optionalNumber(values.max),
      });
      // With this type, no browser runs the file in the origin of the console.
      saveFile(name, new Blob([html], { type: "application/octet-stream" }));
      return [el("p", {}, `Saved ${name}. Its result: `, el("b", {}, report.verdict)),
        notices(notes)];
    },
  });
}

/**
 * A field shows only minutes. Unchanged, it means the exact time of the chart.
 * @type {(text: string, proposed?: number) => string | undefined}
 */
function enteredTime(text, proposed) {
  if (!text) return undefined;
  return isoTime(proposed && localTime(proposed) === text ? proposed : Date.parse(text));
}
