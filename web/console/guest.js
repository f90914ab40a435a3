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
import { showStates, switches } from "./switches.js";
import { titleOf, when } from "./wording.js";

const POLL_MS = 5000;

const secret = location.hash.slice(1);
const page = new LivePage(() => {
  page.end();
  showNotice(new LivePage(() => {}), "This link has ended",
    el("p", {}, "Or a part of it is missing. Ask its sender for a new one."));
});

async function show() {
  let share = await page.require(() => get("guest/share", {}, secret));
  byId("name").textContent = share.site;
  const history = new History(page, new URLSearchParams(), {
    load: (selection) => get("guest/series", selection, secret),
    loadStates: (selection) => get("guest/states", selection, secret),
  });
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
    const { streams, states } = await get("guest/values", {}, secret);
    showStates(controls.element, states);
    history.show(quantitiesOf(streams));
    refresh(waiting, streams.length === 0 && el("section", { class: "panel" },
      empty("No readings yet", "Those of the shared period appear once they are proved.")));
  });
}

colours();
addEventListener("hashchange", () => location.reload());
if (isSecureContext) show();
else showInsecure(page);
