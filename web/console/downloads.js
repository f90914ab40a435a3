// Downloads: the readings of a chart as CSV, all readings, and a report for an auditor.

import { el } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { Trouble } from "../shared/node.js";
import { bytes, untrusted } from "../shared/words.js";
import { isoTime, localTime } from "../streams/range.js";
import { get, post, request } from "./api.js";
import {
  ask, button, field, item, list, menu, note, notices, numberField, optionalNumber, sideBySide,
  toast,
} from "./forms.js";
import { withUnit } from "./quantities.js";
import { plainName, when } from "./wording.js";

/** @import { Limits } from "../charts/chart.js" */
/** @import { Quantity } from "./quantities.js" */
/** @import { Selection } from "../streams/readings.js" */

const FORMATS = [["csv", "CSV"], ["jsonl", "JSON Lines"], ["lp", "Line protocol for InfluxDB"]];

const PERIODS = [["times", "Between two times"], ["month", "Last month"]];
const MONTH =
  new Intl.DateTimeFormat(undefined, { timeZone: "UTC", year: "numeric", month: "long" });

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
export async function download(path, query) {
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
 * Proposes the value and the period of the chart, and the limits of the alarms.
 * @param {string} title
 * @param {import("./history.js").Shown} chart
 * @param {string} zone that of the site
 */
export function askForReport(title, { quantity, selection, plot, isNewest, limits }, zone) {
  const drawn = plot?.drawn ?? [];
  const lines = plot?.lines.map(({ name }, at) => [String(at), name]) ?? [];
  /** @type {(label: string, name: string, ms: number | undefined, hint: string) => HTMLElement} */
  const timeField = (label, name, ms, hint) =>
    field(label, { name, type: "datetime-local", value: ms ? localTime(ms) : "" }, hint);
  // The range "Newest" can begin before the sensor did, which would show as a gap.
  const first = plot && Math.min(...plot.totals.map((total) => total.first_time));
  const since = isNewest ? first : selection.since;
  const month = lastMonth(zone);
  /** @param {string} period */
  const periodFields = (period) => (period === "month" ? note(`${month.name}, in ${zone}.`)
    : sideBySide(timeField("From", "since", since, "Empty: the start"),
      timeField("Until", "until", selection.until, "Empty: now")));
  ask("Save a report", {
    fields: [
      el("p", {}, "One file for an auditor, with chart, gaps and proof of ",
        el("b", {}, untrusted(quantity.title)), ` (${selection.stream}, ${quantity.value.name}).`),
      field("Title", { name: "title", value: quantity.sensor ?? title }),
      lines.length > 1 && menu("Series", "line", lines),
      menu("Period", "period", PERIODS, periodFields),
      !quantity.isState && limitFields(quantity, limits),
      list([item("Committee file", ["The auditor needs it to verify your reports."],
        button("Save file", saveCommitteeFile, "small"))], ""),
    ].flat(),
    action: "Save report",
    submit: (values) => {
      const series = drawn[Number(values.line ?? 0)];
      const isMonth = values.period === "month";
      const minutes = optionalNumber(values.tolerance);
      return saveReport({
        stream: selection.stream,
        field: series?.field ?? quantity.value.name,
        tags: series?.tags ?? quantity.tags,
        title: values.title || undefined,
        since: isMonth ? month.since : enteredTime(values.since, since),
        until: isMonth ? month.until : enteredTime(values.until, selection.until),
        zone,
        min: optionalNumber(values.min),
        max: optionalNumber(values.max),
        tolerance: minutes ? `${minutes}min` : undefined,
      }, quantity.title);
    },
  });
}

/** @type {(quantity: Quantity, limits: Limits) => HTMLElement[]} */
const limitFields = (quantity, { min, max }) => [
  sideBySide(numberField(withUnit("Lowest allowed", quantity), "min", { value: min }),
    numberField(withUnit("Highest allowed", quantity), "max", { value: max })),
  field("Tolerance in minutes", { name: "tolerance", type: "number", min: 0, max: 1440 },
    "Excuses excursions up to this length, such as defrosts. The report lists them."),
];

/** @type {(options: object, value: string) => Promise<unknown[]>} */
async function saveReport(options, value) {
  const { name, html, notes, report } = await post("reports", options);
  // With this type, no browser runs the file in the origin of the console.
  saveFile(name, new Blob([html], { type: "application/octet-stream" }));
  /** @type {{topic: string, text: string}[]} */
  const findings = report.findings;
  return [
    el("p", {}, `Saved ${name}. Its result for `, untrusted(value), ": ",
      el("b", {}, report.verdict)),
    findings.map(({ topic, text }) => note(el("b", {}, `${topic}: `), text)),
    notices(notes),
  ];
}

async function saveCommitteeFile() {
  const { text } = await get("reports/committee-file");
  saveFile("auditor.toml", new Blob([text], { type: "application/octet-stream" }));
}

/** The name and the bounds of the last whole month in `timeZone`. @param {string} timeZone */
function lastMonth(timeZone) {
  /** @param {Intl.DateTimeFormatOptions} part */
  const now = (part) => Number(new Intl.DateTimeFormat("en", { timeZone, ...part }).format());
  const year = now({ year: "numeric" });
  const month = now({ month: "numeric" }) - 1;
  const start = Date.UTC(year, month - 1);
  return {
    name: MONTH.format(start),
    since: isoTime(start).slice(0, 10),
    until: isoTime(Date.UTC(year, month)).slice(0, 10),
  };
}

/**
 * A field shows only minutes. Unchanged, it means the exact time of the chart.
 * @type {(text: string, proposed?: number) => string | undefined}
 */
function enteredTime(text, proposed) {
  if (!text) return undefined;
  return isoTime(proposed && localTime(proposed) === text ? proposed : Date.parse(text));
}
