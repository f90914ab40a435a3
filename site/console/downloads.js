// Downloads: the readings of a chart as CSV, and a report for an auditor.

import { el } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { isoTime, localTime } from "../streams/range.js";
import { post, request } from "./api.js";
import {
  ask, field, menu, note, notices, numberField, optionalNumber, sideBySide, toast,
} from "./forms.js";
import { plainName } from "./wording.js";

/** @import { Selection } from "../streams/readings.js" */

/** @param {Selection} selection */
export async function saveCsv(selection) {
  const file = await (await request("GET", "readings.csv", { query: selection })).blob();
  const name = `${plainName(selection.stream)}.csv`;
  saveFile(name, file);
  toast(`Saved ${name}, with times in UTC.`);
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
