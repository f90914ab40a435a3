// Names, times and messages of the site, in the words of its owner.

import { el } from "../shared/dom.js";
import { untrusted, whole } from "../shared/words.js";

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "short" });
const DATE = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** A time to the minute, with its day unless that is today. @param {number} ms */
export function when(ms) {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return "a far future";
  return (date.toDateString() === new Date().toDateString() ? CLOCK : DATE).format(date);
}

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;

/** @param {string} text */
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** A message of the site as a sentence, with its commands as code. @param {string} text */
export function sentence(text) {
  const plain = text.replace(/^(note|warning): /, "").replace(/; see `[^`]* --help`$/, "")
    .replace(/\.?$/, ".");
  // The name of a stream keeps its spelling.
  const parts = (/^[a-z]+ /.test(plain) ? capitalized(plain) : plain).split("`");
  return el("span", {}, parts.map((part, at) => (at % 2 ? el("code", {}, part) : part)));
}

/** A warning without its next steps. @param {string} warning */
export const causeOf = (warning) => warning.split("; ")[0];

/** @param {unknown} error */
export const explain = (error) => sentence(error instanceof Error ? error.message : String(error));

/** @param {{name: string, shown_name: string | null}} device */
export const titleOf = ({ name, shown_name }) => untrusted(shown_name ?? name);

/** @param {string} stream */
export const deviceOf = (stream) => stream.split("/")[0];

/**
 * The name of a stream without its device. That of a partner has two levels.
 * @type {(stream: string, device?: string) => string}
 */
export const topicOf = (stream, device = deviceOf(stream)) =>
  (stream.startsWith(`${device}/`) ? stream.slice(device.length + 1) : stream);

/** @type {(name: string, stream?: string) => string} */
export const deviceHref = (name, stream) =>
  `#/device/${encodeURIComponent(name)}${stream ? `?${new URLSearchParams({ stream })}` : ""}`;

/** @param {string} name of a device */
export const valuesHref = (name) => `#/values/${encodeURIComponent(name)}`;

/**
 * Proposes a name for topics and commands: "Küche 2" becomes "kuche-2". The site checks it.
 * @param {string} text
 */
export const plainName = (text) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase()
  .replace(/[^a-z0-9_]+/g, "-").slice(0, 28).replace(/^-|-$/g, "");
