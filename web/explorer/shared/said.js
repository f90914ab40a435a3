// What bodies say, for people: a line, or facts one below the other. The node's API and the
// verifier use the same names, so one set of words does for both.

import { el } from "./dom.js";
import { isSealed, valueList } from "./values.js";
import { accountLink, accountName, agreementLink, amount, bodyLink, bytes, deviceLink, kind, moment,
  short, streamLink, unitName, untrusted, whole } from "./words.js";

/** Readings listed of those that were put together. */
export const LISTED = 50;

/** What a word of the market or of governance says, as facts; none of what is no such word. */
export function deal(said) {
  const offer = () => ["Offer", bodyLink(said.offer, 16, 12)];
  const channel = () => ["Channel", bodyLink(said.channel, 16, 12)];
  const listing = () => [said.description && ["Description", untrusted(said.description)],
    said.expiry && ["Listed until", moment(said.expiry)]];
  const list = (items, link) => el("ul", {}, items.map((item) => el("li", {}, link(item))));
  switch (said.kind) {
    case "offer":
    case "described_offer":
      return [["Title", untrusted(said.title)], ["Stream", streamLink(said.stream)],
        ["Price", `${amount(said.price)} per ${unitName(said.unit)}`,
          said.unit === "net-reading" && "The blinding record of a chunk is free."],
        ...listing()];
    case "offer_update":
      return [offer(), ["Title", untrusted(said.title)], ...listing()];
    case "count_start":
    case "count_end":
      return [["Streams", list(said.streams, (name) => streamLink(name, said.issuer))],
        ["Posted by", accountLink(said.issuer)]];
    case "selector_publication":
      return [["Selector", el("code", {}, untrusted(said.selector))],
        ["Kept until", moment(said.expiry)]];
    case "grant_confirmation":
      return [["Grants", list(said.grants, (id) => bodyLink(id, 16, 12))]];
    case "bundle":
      return [["Members", whole(said.members.length)]];
    case "offer_end":
      return [offer()];
    case "channel_open":
      return [offer(), ["Pays to", accountLink(said.payee)], ["Deposit", amount(said.deposit)]];
    case "channel_top_up":
      return [channel(), ["Adds", amount(said.amount)]];
    case "channel_claim":
      return [channel(), ["Paid so far", `${whole(said.ticks)} paid units`]];
    case "channel_close":
      return [channel(), said.ticks && ["Paid in total", `${whole(said.ticks)} paid units`]];
    case "channel_withdraw":
      return [channel()];
    case "governance_proposal":
      return proposalFacts(said);
    case "governance_approval":
      return [["Proposal", bodyLink(said.proposal, 16, 12)]];
    default:
      return [said.summary && ["Change", said.summary],
        said.device && ["Device", deviceLink(said.device, 18, 10)],
        said.agreement && ["Agreement", agreementLink(said.agreement, 16, 12)]];
  }
}

/** The changes and the deadline of a proposal, as facts. */
export const proposalFacts = ({ changes, deadline }) => [
  ["Changes", changes.length ? el("ul", {}, changes.map((line) => el("li", {}, line))) : "none"],
  deadlineFact(deadline)];

export const deadlineFact = (deadline) => ["Must be ready", deadline
  ? `all active validators; from ${moment(deadline)} on, a quorum` : "a quorum of the validators"];

/** What a body says in one line, for lists. */
export function summary(said) {
  if (said.kind === "data") {
    const { stream, decoded } = said;
    if (isSealed(said)) return `${stream}: sealed readings`;
    if (!decoded) return `${stream}: too large for a preview`;
    return [`${stream}: `,
      decoded.length === 1 ? valueList(decoded[0], 3) : `${whole(decoded.length)} readings`];
  }
  if (said.kind === "transfer") {
    const sum = said.outputs.reduce((sum, output) => sum + BigInt(output.amount), 0n);
    const count = said.outputs.length;
    const to = count === 1 ? accountName(said.outputs[0].to) : `${count} accounts`;
    return `${amount(sum)} to ${to}`;
  }
  if (said.kind === "offer" || said.kind === "described_offer") {
    return `offers ${said.stream} for ${amount(said.price)} per ${unitName(said.unit)}`;
  }
  if (said.kind === "channel_open") {
    return `locks ${amount(said.deposit)} for ${accountName(said.payee)}`;
  }
  if (said.kind === "channel_top_up") return `adds ${amount(said.amount)} to a channel`;
  if (said.kind === "channel_claim") return `claims ${whole(said.ticks)} paid units of a channel`;
  return said.summary?.replace(/\w{60,}/g, (id) => short(id, 11, 6)) ?? kind(said.kind);
}

/** Readings that were put together, as a list. */
export function together(readings) {
  const one = (reading) => el("li", {},
    reading.values ? valueList(reading, 6) : el("code", {}, reading.text ?? bytes(reading.bytes)),
    " ", el("span", { class: "note" }, moment(reading.time)));
  const more = readings.length - LISTED;
  return [el("ol", { class: "readings" }, readings.slice(0, LISTED).map(one)),
    more > 0 && el("p", { class: "note" }, `and ${whole(more)} more`)];
}
