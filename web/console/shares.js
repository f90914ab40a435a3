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
 * @property {string[]} [streams]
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
/** The choice that leaves a term of a share as it is. */
const KEPT = "kept";

/** @param {number | null} until */
const endText = (until) => (until ? `ends ${when(until)}` : "no end");
/** @param {number} since */
const startText = (since) => (since ? `readings from ${when(since)}` : "all readings");

/** @type {(shares: Share[], device?: string) => HTMLElement} */
export const shareList = (shares, device) => list(shares.map((share) => {
  const { partner, received, since, until, commands, copy } = share;
  const fullName = `${partner}/${share.device}`;
  const who = share.link ? share.guest ?? "A guest" : partner;
  const subject = share.device === "*" ? "All devices" : share.device;
  const title = share.device === device ? who : `${subject} ${received ? "from" : "with"} ${who}`;
  const rights = [
    share.link && "Link",
    endText(until),
    since !== null && startText(since),
    share.streams && `only ${share.streams.join(", ")}`,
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
 * The fields for the terms of a share. Those of a `present` share come first.
 * @param {import("./api.js").Device} device
 * @param {string[][]} durations
 * @param {Share} [present]
 */
function termFields(device, durations, present) {
  const ends = present ? [[KEPT, `As before: ${endText(present.until)}`]] : [];
  const starts = present && present.since !== null
    ? [[KEPT, `As before: ${startText(present.since)}`]] : [];
  const allowed = present?.commands;
  const patterns = new Set([...(allowed ? [allowed] : []), ...Object.keys(device.commands), "*"]);
  const switches =
    [...patterns].map((name) => [name, name === "*" ? "All, also later ones" : `Only ${name}`]);
  return [
    menu("Ends", "days", [...ends, ...durations], (days) => days === "date"
      && field("Date and time", { name: "date", type: "datetime-local", required: true })),
    menu("Readings", "history", [...starts, ...HISTORIES]),
    allowed || Object.keys(device.commands).length
      ? checkbox("Allow switching", menu("Switches", "commands", switches), Boolean(allowed))
      : note("This share will only show readings. To allow switching, first add a switch."),
  ];
}

/**
 * @param {import("./api.js").Device} device
 * @param {import("./api.js").Status} status
 */
export async function askToShare(device, status) {
  /** @type {[import("./partners.js").Partner[], Share[]]} */
  const [partners, shares] = await Promise.all([get("members"), get("shares")]);
  const receivers =
    partners.filter(({ card, blocked }) => card && !blocked).map(({ name }) => [name, name]);
  // Grants for single streams are no share that the form could continue.
  const given =
    shares.filter((it) => it.device === device.name && !it.received && !it.link && !it.streams);
  ask("Share this device", {
    // A guest stays for some days, and a partner until the owner ends the share.
    fields: [menu("With", "partner", [["", "A guest, by link"], ...receivers], (partner) => (partner
      ? termFields(device, [NO_END, ...DURATIONS], given.find((it) => it.partner === partner))
      : [field("Name of the guest", { name: "guest", maxlength: 64 }, "Only you see it."),
        ...termFields(device, [...DURATIONS, NO_END])]))],
    action: "Share",
    submit: async ({ partner, guest, days, date, history, commands }) => {
      const { now } = await get("status");
      /** @type {Record<string, unknown>} */
      const terms = { device: device.name, endless: !days };
      if (date) terms.until = Date.parse(date);
      else if (days && days !== KEPT) terms.until = now + Number(days) * DAY_MS;
      if (history !== KEPT) terms.since = history === "all" ? 0 : now - Number(history) * DAY_MS;
      if (partner) {
        const share = { ...terms, with: partner, commands: commands ?? "" };
        return notices((await post("shares", share)).notes);
      }
      const { url } = await post("links", { ...terms, commands, guest: guest || undefined });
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
