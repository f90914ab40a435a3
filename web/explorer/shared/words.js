// Numbers, times, ids and states as people read them.

import { el } from "./dom.js";
import { nameOf } from "./names.js";

/** A whole number in groups of three. */
export const whole = (number) => Math.round(Number(number)).toLocaleString("en-US");

/** An amount in base units, which may exceed the range of numbers. */
export const amount = (digits) => BigInt(digits).toLocaleString("en-US");

/** A number with as many digits as help. */
export function number(value) {
  const size = Math.abs(value);
  if (size >= 100 || Number.isInteger(value)) return whole(value);
  return value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

/** Bytes in the unit that fits. */
export function bytes(count) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let at = 0;
  while (count >= 1024 && at < units.length - 1) {
    count /= 1024;
    at += 1;
  }
  return `${number(count)} ${units[at]}`;
}

/** A span of time. */
export function span(ms) {
  const seconds = Math.floor(ms / 1000);
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (seconds < 60) return `${number(ms / 1000)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (hours < 24) return `${hours} h ${minutes % 60} min`;
  return `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** A span of time that somebody has set, without rounding. */
export function exactSpan(ms) {
  const parts = [[Math.floor(ms / 86_400_000), "d"], [Math.floor(ms / 3_600_000) % 24, "h"],
    [Math.floor(ms / 60_000) % 60, "min"], [(ms % 60_000) / 1000, "s"]];
  return parts.filter(([count]) => count).map((part) => part.join(" ")).join(" ") || "0 s";
}

/** How long ago something was, in one unit. */
export function age(ms) {
  const units = [[86_400_000, "d"], [3_600_000, "h"], [60_000, "min"], [1000, "s"]];
  const [size, unit] = units.find(([size]) => Math.abs(ms) >= 2 * size) ?? [];
  if (!unit) return "now";
  const text = `${Math.floor(Math.abs(ms) / size)} ${unit}`;
  return ms < 0 ? `in ${text}` : `${text} ago`;
}

const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });
const TIME = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit",
  second: "2-digit", fractionalSecondDigits: 3, timeZoneName: "short" });

/** A moment with the time zone of the browser: today's by its time, others with the day. */
export function moment(ms, { withDay = false } = {}) {
  if (!ms) return "no clock";
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return `${ms} ms after 1970`;
  const time = TIME.format(date).replace(".000", "");
  const today = date.toDateString() === new Date().toDateString();
  return today && !withDay ? time : `${DAY.format(date)}, ${time}`;
}

/** A moment with how long ago it was. */
export function ago(ms) {
  if (!ms) return "no device clock";
  const since = Date.now() - ms;
  return since < 0 ? moment(ms) : `${moment(ms)} (${span(since)} ago)`;
}

/** The distance of a moment from now, with the moment as its tooltip. */
export const relativeTime = (ms) => el("span", { title: moment(ms) }, age(Date.now() - ms));

/** The start and the end of an id or an address. */
export function short(id, start = 8, end = 6) {
  return id.length <= start + end + 1 ? id : `${id.slice(0, start)}…${id.slice(-end)}`;
}

/**
 * Text of a module or an account. Control characters and changes of direction are made visible, so
 * that the text cannot reorder its neighbours.
 * @param {string} text
 */
export const untrusted = (text) =>
  el("bdi", {}, text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, "\ufffd"));

/** A link that shows a short id and says the whole one. */
function link(view, id, start, end) {
  const shown = short(id, start, end);
  return el("a", { class: "id", href: `#/${view}/${encodeURIComponent(id)}`, title: id }, shown);
}

export const txLink = (id, start, end) => link("tx", id, start, end);
export const bodyLink = (id, start, end) => link("body", id, start, end);
export const agreementLink = (id, start, end) => link("agreement", id, start, end);
export const deviceLink = (address, start = 11, end = 6) => link("device", address, start, end);

/** The name of an account in this browser, or its short address. */
export const accountName = (address) => nameOf(address) ?? short(address, 11, 6);

export const accountLink = (address, start = 11, end = 6) => address && (nameOf(address)
  ? el("a", { href: `#/account/${address}`, title: address }, nameOf(address))
  : link("account", address, start, end));

/** A link to the readings of `issuer`, or to those of the sensor that the name means. */
export const streamLink = (name, issuer) =>
  el("a", { href: `#/stream/${encodeURIComponent(name)}${issuer ? `?issuer=${issuer}` : ""}` },
    name);

export const commitLink = (index) => el("a", { href: `#/commit/${index}` }, whole(index));
export const epochLink = (epoch) => el("a", { href: `#/epoch/${epoch}` }, `epoch ${epoch}`);

const KINDS = {
  data: "reading",
  foreign: "body under a key that is not in force",
  bundle: "bundle of readings",
  count_start: "count started",
  count_end: "count ended",
  transfer: "transfer",
  key_rotate: "key rotation",
  offer: "offer",
  described_offer: "offer",
  offer_update: "offer updated",
  offer_end: "offer ended",
  channel_open: "channel opened",
  channel_top_up: "channel top-up",
  channel_claim: "channel claim",
  channel_close: "channel closed",
  channel_withdraw: "channel withdrawal request",
};

/** What a kind of body is called. */
export const kind = (name) => KINDS[name] ?? name.replaceAll("_", " ");

/** What became of something, as a pill. */
export function fate({ state, outcome, stale }) {
  const applied = !outcome || outcome.code === "applied";
  if (outcome && !applied) return pill("bad", `no effect: ${outcome.detail}`, HINTS.rejected);
  if (state === "certified") return pill("good", "final, provable", HINTS.certified);
  if (state === "committed") return pill("good", "final", HINTS.committed);
  return stale ? pill("bad", "too old to become final; submit it again", HINTS.stale)
    : pill("", "stored, not final yet", HINTS.attached);
}

/** Tooltips of the states, in the order of the states: stored, final, provable. */
const HINTS = {
  attached: "Step 1 of 3: this node stored the transaction. Next: final",
  committed: "Step 2 of 3: the validators ordered the transaction. Next: provable",
  certified: "Step 3 of 3: the validators signed the outcome, so it can be proved to others",
  rejected: "The transaction is final, but the ledger did not apply it",
  stale: "The transaction refers to a commit that is too old",
};

/** A short label in a colour; `hint` is its tooltip. */
export const pill = (mood, text, hint) => el("span", { class: `pill ${mood}`, title: hint }, text);

/**
 * The unit of an offer. A net reading is a reading whose chunk costs nothing extra.
 * @param {string} unit
 */
export const unitName = (unit) => unit.replace(/^net-/, "");
