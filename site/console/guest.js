// Page of a guest: one device, with its chart and the switches that the link permits.
//
// Invariants: the secret stays in the fragment of the URL, and only a button switches anything.

import { el, empty, refresh } from "../shared/dom.js";
import { colours } from "../shared/theme.js";
import { get } from "./api.js";
import { list, note, section } from "./forms.js";
import { History } from "./history.js";
import { showInsecure, showNotice } from "./login.js";
import { LivePage, byId, slot } from "./page.js";
import { quantitiesOf } from "./quantities.js";
import { switches } from "./switches.js";
import { titleOf, when } from "./wording.js";

/** @typedef {import("../streams/readings.js").Series & {stream: string}} Series */

const POLL_MS = 5000;
const READINGS_POLL_MS = 10_000;
const RECENT_MS = 6 * 3_600_000;

const secret = location.hash.slice(1);
const page = new LivePage(() => {
  page.end();
  showNotice(new LivePage(() => {}), "This link has ended",
    el("p", {}, "Or a part of it is missing. Ask its sender for a new one."));
});

async function show() {
  let share = await page.require(() => get("guest/share", {}, secret));
  byId("name").textContent = share.site;
  const history = new History(page, new URLSearchParams(),
    { load: (selection) => get("guest/series", selection, secret) });
  const controls = slot((/** @type {import("./api.js").Device["commands"]} */ commands) => {
    const rows = switches(share.device, commands, secret);
    return share.may_switch && section("Switches", null,
      rows.length ? rows : list([], "No switch works now. The device may be disabled."));
  });
  const waiting = el("div", { class: "view" });
  page.show(
    el("div", { class: "title" }, el("h1", {}, titleOf({ ...share, name: share.device })),
      el("p", { class: "lead" }, "Shared with you", share.until && ` until ${when(share.until)}`)),
    controls.element, waiting, history.element,
    note("New readings take about a minute. The owner sees that you read, and what you switch."));

  page.poll(POLL_MS, async () => {
    share = await get("guest/share", {}, secret);
    controls.show(share.commands);
  });
  /** @type {Map<string, Series>} */
  const newest = new Map();
  /** Only the first request covers the whole history. @type {number | undefined} */
  let since;
  page.poll(READINGS_POLL_MS, async () => {
    const answer = await get("guest/series", { stream: `${share.device}/*`, since }, secret);
    for (const one of answer.series) {
      newest.set(JSON.stringify([one.stream, one.field, one.unit, one.tags]), one);
    }
    if (newest.size > 0) since = share.now - RECENT_MS;
    history.show(quantitiesOf([...newest.values()].map((one) => newestOf(one, share.now))));
    refresh(waiting, newest.size === 0 && el("section", { class: "panel" }, empty("No numbers yet",
      "This page shows the numbers of the shared period once they are proved, and no texts.")));
  });
}

/**
 * @param {Series} series with one interval
 * @param {number} now by the clock of the site, because that of a guest can be wrong
 */
function newestOf({ stream, field, unit, tags, intervals: [{ last, last_time: time }] }, now) {
  const values = [{ name: field, value: last, unit: unit ?? undefined }];
  return { stream, tags, values, time, age_ms: Math.max(0, now - time) };
}

colours();
addEventListener("hashchange", () => location.reload());
if (isSecureContext) show();
else showInsecure(page);
