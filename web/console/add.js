// Add: asks for a name, shows the settings for the sensor, and waits for its first reading.

import { el, refresh } from "../shared/dom.js";
import { pill } from "../shared/words.js";
import { changeDevice, devicePath, findDevice, get, networkId, post } from "./api.js";
import { connectionSettings } from "./connection.js";
import { checkbox, field, form, inform, note, section, toast } from "./forms.js";
import { labelInDevice, quantitiesOf, quantityParts } from "./quantities.js";
import { rightList, rightsPath } from "./rights.js";
import { deviceHref, plainName } from "./wording.js";

/** @import { Context } from "./app.js" */
/** @import { Firmware } from "./connection.js" */

const POLL_MS = 1000;
const VALUES_SHOWN = 4;

/** @param {Context} context */
export function showAdd(context) {
  /** @param {Record<string, string>} values */
  const submit = async ({ title, signs }) => {
    const name = plainName(title) || `device-${crypto.randomUUID().slice(0, 4)}`;
    const known = await findDevice(name);
    if (known) {
      return inform("This name is taken", el("p", {}, `A ${known.removed ? "removed " : ""}device`
        + ` has the name ${name}. Choose another name, or use that device.`),
      el("a", { href: deviceHref(name) }, `Open ${name}`));
    }
    const firmware = signs ? { network: await networkId(), isPrivate: true } : undefined;
    const { token } = await post("devices", { name });
    // The token appears only once, so a refused name for people must not hide it.
    if (title !== name) {
      await changeDevice(name, { shown_name: title })
        .catch((error) => toast(`The device is named ${name}: ${error.message}`));
    }
    showSettings(context, { title, name, token, firmware });
  };
  const fields = [field("Name",
    { name: "title", required: true, pattern: ".*\\S.*", maxlength: 64, placeholder: "Freezer" },
    "Earlier sales, tokens and shares leave a new device out. Partners see its name."),
  checkbox("Its firmware signs with the tiny client", el("div", {},
    el("input", { type: "hidden", name: "signs", value: "yes" }),
    note("Its readings stay private. Partners and buyers can verify their signatures.")))];
  context.page.show(el("section", { class: "panel form narrow" }, el("h1", {}, "Add a device"),
    form({ fields, action: "Add device", submit })));
  context.page.element.querySelector("input").focus();
}

/**
 * @param {Context} context
 * @param {{title: string, name: string, token: string, firmware?: Firmware}} device
 */
function showSettings({ page, status }, { title, name, token, firmware }) {
  const state = el("span", { role: "status" });
  const values = el("div", { class: "quantities" });
  const heading = el("h1", { tabindex: -1 }, "Connect ", el("bdi", {}, title));
  page.show(heading, el("div", { class: "columns wide-first" },
    section("Settings for the device", null,
      el("div", { class: "inside" },
        connectionSettings(status, name, token, firmware, firmware && "Firmware"))),
    section("First reading", state, el("div", { class: "inside" }, values,
      el("div", {}, el("a", { class: "button main", href: deviceHref(name) }, "Open device"))))),
  section("Rights", null, page.list(rightsPath(name), (all) => rightList(name, all))));
  heading.focus();
  page.poll(POLL_MS, async () => {
    const quantities = quantitiesOf((await get(devicePath(name))).streams).slice(0, VALUES_SHOWN);
    refresh(state, quantities.length ? pill("good", "Arrived") : pill("running", "Waiting"));
    refresh(values, quantities.map((it) =>
      el("div", { class: "quantity" }, quantityParts(it, labelInDevice(it)))),
      !quantities.length && note("It appears here as soon as the device sends."));
  });
}
