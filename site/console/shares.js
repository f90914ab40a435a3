// Shares: the links of guests and the shares with partners, and the form for a new one.

import { el } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { get, post, remove } from "./api.js";
import {
  ask, button, checkbox, confirm, field, item, linkToPass, list, menu, note, notices, toast,
} from "./forms.js";
import { choiceButton, copyPill } from "./received.js";
import { deviceHref, when } from "./wording.js";

/**
 * @typedef {object} Share
 * @property {string} device
 * @property {string} partner
 * @property {string | null} guest
 * @property {boolean} link
 * @property {boolean} received
 * @property {boolean} suspended
 * @property {number | null} since
 * @property {number | null} until
 * @property {string | null} commands
 * @property {import("./received.js").Copy} [copy]
 */

const DAY_MS = 86_400_000;
const DURATIONS = [["3", "In 3 days"], ["1", "In 1 day"], ["7", "In a week"], ["30", "In 30 days"],
  ["date", "At a date"]];
const NO_END = ["", "When I end it"];
const HISTORIES = [["", "From now on"], ["1", "Also the last day"], ["7", "Also the last week"],
  ["30", "Also the last 30 days"], ["all", "All readings"]];

/** @type {(shares: Share[], device?: string) => HTMLElement} */
export const shareList = (shares, device) => list(shares.map((share) => {
  const { partner, received, since, until, commands, copy } = share;
  const fullName = `${partner}/${share.device}`;
  const who = share.link ? share.guest ?? "A guest" : partner;
  const subject = share.device === "*" ? "All devices" : share.device;
  const title = share.device === device ? who : `${subject} ${received ? "from" : "with"} ${who}`;
  const rights = [
    share.link && "Link",
    until ? `ends ${when(until)}` : "no end",
    since !== null && (since ? `readings from ${when(since)}` : "all readings"),
    commands && (commands === "*" ? "all switches" : `switch ${commands}`),
  ];
  const effect = share.link ? "The link stops working for good." : "The partner loses its copy.";
  const end = () => confirm(`End the access of ${share.link ? share.guest ?? "this guest" : who}?`,
    effect, "End access", async () => {
      await remove("shares", { device: share.device, with: partner });
      toast(`${who} no longer has access.`);
    });
  const isShown = copy && !["unaccepted", "declined"].includes(copy.state) && !device;
  const link = isShown && el("a", { href: deviceHref(fullName) }, untrusted(title));
  return item(link || untrusted(title), [rights.filter(Boolean).join(" · ")],
    !device && copyPill(copy), choiceButton(fullName, copy),
    share.suspended && pill("warn", "Suspended"),
    !received && share.device !== "*" && button("End", end, "small"));
}), "Nothing is shared. A guest needs only a link, which ends when you say so.");

/**
 * @param {import("./api.js").Device} device
 * @param {import("./api.js").Status} status
 */
export async function askToShare(device, status) {
  /** @type {import("./partners.js").Partner[]} */
  const partners = await get("members");
  const receivers =
    partners.filter(({ card, blocked }) => card && !blocked).map(({ name }) => [name, name]);
  const commands = Object.keys(device.commands).map((name) => [name, `Only ${name}`]);
  // A guest stays for some days, and a partner until the owner ends the share.
  /** @param {string[][]} durations */
  const endMenu = (durations) => menu("Ends", "days", durations, (days) => days === "date"
    && field("Date and time", { name: "date", type: "datetime-local", required: true }));
  ask("Share this device", {
    fields: [
      menu("With", "partner", [["", "A guest, by link"], ...receivers], (partner) => (partner
        ? [note("This replaces an earlier share of the device with this partner."),
          endMenu([NO_END, ...DURATIONS])]
        : [field("Name of the guest", { name: "guest", maxlength: 64 }, "Only you see it."),
          endMenu([...DURATIONS, NO_END])])),
      menu("Readings", "history", HISTORIES),
      commands.length === 0
        ? note("This share will only show readings. To allow switching, first add a switch.")
        : checkbox("Allow switching",
          menu("Switches", "commands", [...commands, ["*", "All, also later ones"]])),
    ],
    action: "Share",
    submit: async ({ partner, guest, days, date, history, commands }) => {
      const { now } = await get("status");
      /** @type {Record<string, unknown>} */
      const terms = { device: device.name, commands: commands || undefined };
      if (days) terms.until = date ? Date.parse(date) : now + Number(days) * DAY_MS;
      // Without a start, a partner would keep that of its earlier share.
      terms.since = history === "all" ? 0 : now - Number(history) * DAY_MS;
      if (partner) return notices((await post("shares", { ...terms, with: partner })).notes);
      const { url } = await post("links", { ...terms, endless: !days, guest: guest || undefined });
      return [
        el("p", {}, "Send this link to your guest. It appears only now, and works for anybody who"
          + " has it."),
        linkToPass(url),
        note(reachOfLinks(status)),
      ];
    },
  });
}

/** @param {import("./api.js").Status} status */
export function reachOfLinks({ demo_node, public_url, ports }) {
  if (demo_node) return "The links of a demo work only on this machine.";
  if (public_url) return `It works wherever ${public_url} leads to this site.`;
  return `From outside of your network, it needs TCP port ${ports.https} forwarded. A browser warns`
    + " once of the site's own certificate, unless you have supplied another one.";
}
