// Time zone of the site, in which messages and reports state their times.

import { el } from "../shared/dom.js";
import { post } from "./api.js";
import { ask, button, field, item, list, section } from "./forms.js";
import { hasRole } from "./session.js";

const BROWSER_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @param {import("./page.js").LivePage} page */
export const zoneSection = (page) => section("Time zone", null,
  page.list("status", (/** @type {import("./api.js").Status} */ status) => zoneList(status)));

/** @param {import("./api.js").Status} status */
const zoneList = ({ time_zone: zone }) => list([item(zone,
  ["For messages and reports.", zone !== BROWSER_ZONE
    && `These pages have the zone of your browser, ${BROWSER_ZONE}.`],
  hasRole("owner") && button("Change", askForZone, "small"))], "");

function askForZone() {
  const zones = Intl.supportedValuesOf("timeZone").map((value) => el("option", { value }));
  ask("Change the time zone", {
    fields: [field("Time zone", { name: "zone", value: BROWSER_ZONE, list: "zones" },
      "If empty: that of the site's machine."), el("datalist", { id: "zones" }, zones)],
    action: "Save",
    submit: async ({ zone }) => void await post("time-zone", { time_zone: zone || null }),
  });
}
