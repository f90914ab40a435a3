// Activity of a device on its page: its readings, and the agreements that use it.

import { agreementTable } from "../agreements/agreements.js";
import { streamsOf } from "./devices.js";
import { el, empty, panel, refresh } from "../shared/dom.js";
import { loadList } from "../shared/lists.js";
import { unavailable } from "../shared/section.js";
import { Tiles } from "../streams/tiles.js";
import { streamLink } from "../shared/words.js";

/** @import { Listed } from "../agreements/agreements.js" */
/** @import { NamedDevice } from "./devices.js" */

/** Further streams get a link and no chart. */
const TILES_MAX = 6;

export class DeviceReadings {
  #tiles = new Tiles();
  #content = el("div", {}, empty("Loading …"));
  element = panel("Readings", "stated by the node", this.#content);

  /** @param {NamedDevice} device */
  async update(device) {
    refresh(this.#content, await this.#draw(device).catch(unavailable));
  }

  /** @param {NamedDevice} device */
  async #draw(device) {
    const sensors = await streamsOf(device);
    if (!sensors.length) {
      return empty("No readings", device.name ? "New readings appear here automatically."
        : ["If a gateway signs for this device, its owner publishes the name with ",
          el("code", {}, "weft device name")]);
    }
    const others = sensors.slice(TILES_MAX).map(({ name, issuer }) => streamLink(name, issuer));
    return [await this.#tiles.draw(sensors.slice(0, TILES_MAX)),
      others.length > 0 && el("div", { class: "more row" }, "Further streams:", others)];
  }
}

/**
 * The agreements that name the device, or a stream that its gateway signs for it.
 * @param {NamedDevice} device
 */
export async function agreementsOn({ address, name, signer }) {
  /** @type {(account: string) => Promise<Listed[]>} */
  const load = async (account) =>
    (await loadList(`/v1/accounts/${account}/agreements`, "agreements")).items;
  const [own, signed] = await Promise.all([load(address), signer ? load(signer) : []]);
  const all = [...own, ...signed.filter(({ id, sources }) => !own.some((one) => one.id === id)
    && sources.some(({ account, stream }) => account === signer && stream.startsWith(`${name}/`)))];
  return all.length ? agreementTable(all)
    : empty("No agreements", "No payment depends on this device.");
}
