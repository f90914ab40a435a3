// Search by a part of a name or by a short id: devices, ledger objects, streams and commits.

import { el, empty, replace, table } from "../shared/dom.js";
import { growingTable, loadList } from "../shared/lists.js";
import { isDenied, json, status } from "../shared/node.js";
import { splitOwner } from "../streams/readings.js";
import { accountLink, short, streamLink } from "../shared/words.js";

/** @typedef {{kind: string, label: string, href: string, isExact: boolean, by?: string}} Match */
/** @typedef {{matches: Match[], more?: boolean}} Found */

/** Requests of a search by short id, and listed streams. */
const [ID_PAGES_MAX, STREAMS_MAX] = [25, 100];
/** Views of ids; other objects have the id of their body. @type {Record<string, string>} */
const VIEWS = { agreement: "agreement", offer: "market", transaction: "tx" };

/**
 * Opens the only exact match, or lists all matches.
 * @param {HTMLElement} main
 * @param {string} text
 */
export async function matches(main, text) {
  const title = el("div", { class: "title" }, el("h1", {}, "Search"),
    el("p", { class: "lead" }, el("code", {}, text)));
  replace(main, title, empty("Searching …"));
  const parts = await Promise.all([findDevices, findIds, findCommit, findStreams].map((find) =>
    find(text).catch((error) => {
      // The text is too long for a name, or the token does not open this kind.
      if (error.status === 400 || isDenied(error)) return { matches: [], more: isDenied(error) };
      throw error;
    })));
  const all = parts.flatMap((part) => part.matches);
  const exact = all.filter(({ isExact }) => isExact);
  if (exact.length === 1 && main.isConnected) return location.replace(exact[0].href);
  replace(main, title,
    el("section", { class: "panel" }, all.length ? growingTable(all, matchTable)
      : empty("No match", "No device or stream has this name. A short id needs 4 digits.")),
    parts.some(({ more }) => more) && el("p", { class: "notice" }, "The search reached a limit, or"
      + " needs a reader token. Use the whole name, address or id."));
}

/** @param {Match[]} found */
const matchTable = (found) => table("Matches",
  [["Match", "wide"], ["Kind", ""], ["Owner or issuer", ""]],
  found.map(({ kind, label, href, by }) =>
    [el("a", { class: "name", href }, label), kind, accountLink(by) ?? "–"]));

/** @type {(text: string) => Promise<Found>} */
async function findDevices(text) {
  const wanted = text.toLowerCase();
  /** @type {import("../shared/lists.js").Part<import("../devices/devices.js").NamedDevice>} */
  const { items, next } = await loadList("/v1/devices", "devices");
  const found = items.filter(({ name }) => name?.toLowerCase().includes(wanted));
  return { more: next !== null, matches: found.map(({ name = "", address, owner }) => ({
    kind: "device", label: name, href: `#/device/${address}`, by: owner,
    isExact: name.toLowerCase() === wanted,
  })) };
}

/** Also takes an id as the pages shorten it. @type {(text: string) => Promise<Found>} */
async function findIds(text) {
  const [, prefix, suffix = ""] =
    /^([0-9a-f]{4,64})(?:(?:…|\.{2,3})([0-9a-f]*))?$/.exec(text.toLowerCase()) ?? [];
  /** @type {Map<string, string>} */
  const kinds = new Map();
  let page = { ids: [], next: "0", more: prefix !== undefined };
  for (let count = 0; page.more && count < ID_PAGES_MAX; count += 1) {
    page = await json(`/v1/ids?prefix=${prefix}&after=${page.next}`);
    for (const { id, kind } of page.ids) kinds.set(id, kind);
  }
  const found = [...kinds].filter(([id]) => id.endsWith(suffix));
  return { more: page.more, matches: found.map(([id, kind]) =>
    ({ kind, label: short(id, 16), href: `#/${VIEWS[kind] ?? "body"}/${id}`, isExact: true })) };
}

/** @type {(text: string) => Promise<Found>} */
async function findCommit(text) {
  const exists = /^\d+$/.test(text) && Number(text) <= (await status()).finality.committed;
  const match = { kind: "commit", label: text, href: `#/commit/${text}`, isExact: true };
  return { matches: exists ? [match] : [] };
}

/** @type {(text: string) => Promise<Found>} */
async function findStreams(text) {
  /** @type {(pattern: string) => Promise<{streams: any[], more: boolean}>} */
  const load = (pattern) =>
    json(`/v1/streams?limit=${STREAMS_MAX}&pattern=${encodeURIComponent(pattern)}`);
  const { stream, issuer: device } = splitOwner(text);
  const exact = await load(text);
  const { streams, more } = exact.streams.length || device ? exact : await load(`*${text}*`);
  return { more, matches: streams.map(({ name, issuer }) => ({
    kind: "stream", label: name, href: streamLink(name, device).hash, by: issuer || undefined,
    isExact: name === stream,
  })) };
}
