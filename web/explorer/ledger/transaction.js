// One transaction, or one body with all its attachments: what it says, how far it has come, and the
// proof of it. Follows it until a quorum vouches for it.

import { el, facts, panel, replace, table } from "../shared/dom.js";
import { growingTable } from "../shared/lists.js";
import * as node from "../shared/node.js";
import { proofPanel } from "./proof.js";
import { deal, together } from "../shared/said.js";
import { sealedNotice } from "../streams/sealed.js";
import { isSealed, valueList } from "../shared/values.js";
import { accountLink, ago, bodyLink, bytes, commitLink, fate, kind, moment, streamLink, txLink,
  whole } from "../shared/words.js";

const FOLLOW_MS = 700;
const MEMBER_COLUMNS = [["Stream", "wide"], ["Reading", "wide"], ["Time stated by the device", ""],
  ["Member", ""]];

export const transaction = (main, id) => show(main, () => node.transaction(id));
export const body = (main, id) => show(main, () => node.body(id));

async function show(main, find) {
  let found = await find();
  const state = el("div", {});
  const steps = el("div", {});
  const [values, content] = [el("div", {}), el("div", {})];
  let authentic;
  const proof = proofPanel(found.id);
  replace(
    main,
    el("div", { class: "title" }, el("h1", {}, title(found.content.kind)), state),
    values,
    steps,
    el("div", { class: "columns" }, content, place(found)),
    proof.element,
  );
  const update = () => {
    replace(state, fate(found));
    replace(steps, way(found));
    if (authentic !== found.authentic) {
      authentic = found.authentic;
      replace(values, authentic ? reading(found) : foreignNotice());
      replace(content, said(found));
    }
    proof.ready(found.state === "certified");
  };
  update();
  if (found.state === "certified") return undefined;
  const end = node.often(FOLLOW_MS, async () => {
    found = await find().catch(() => found);
    update();
    if (found.state === "certified" || found.stale) end();
  });
  return end;
}

const title = (name) => {
  const text = kind(name);
  return text[0].toUpperCase() + text.slice(1);
};

/** How far it has come. */
function way({ state, commit, leaf, outcome }) {
  const rank = ["attached", "committed", "certified"].indexOf(state);
  const ordered = rank > 0;
  const step = (at, name, text) =>
    el("li", { class: rank >= at && "done" }, name, el("small", {}, text));
  return el("ol", { class: "steps", "aria-label": "Progress" }, [
    step(0, "Stored", "on the disk of this node"),
    step(1, "Final", ordered
      ? [commitPlace(commit, leaf), outcome.code === "applied" ? "" : `, ${outcome.detail}`].flat()
      : "waiting for the validators to order it"),
    step(2, "Provable", rank === 2 ? "signed by a quorum of validators"
      : "waiting for the validators' signatures"),
  ].flat());
}

const commitPlace = (commit, leaf) => ["in commit ", commitLink(commit), `, index ${whole(leaf)}`];

const foreignNotice = () => el("div", { class: "verdict bad" },
  el("h3", {}, "✗ Not a statement of the named account"),
  el("p", {}, "The ledger does not authorise the signing key for that account."));

/** The decoded values of a reading. */
function reading({ content, issuer }) {
  const { stream, decoded } = content;
  if (content.kind === "bundle") return members(content.members, issuer);
  if (isSealed(content)) return sealedNotice(stream, issuer);
  if (!decoded?.length) return null;
  const isOne = decoded.length === 1;
  const side = isOne ? ago(decoded[0].time) : `${whole(decoded.length)} readings`;
  return panel(streamLink(stream, issuer), side, isOne
    ? el("div", { class: "inside large" }, valueList(decoded[0], Infinity))
    : el("div", { class: "inside" }, together(decoded)));
}

/** The members of a bundle. Each has a page and a proof of its own. */
function members(all, issuer) {
  const values = (member) => {
    const { decoded } = member;
    if (isSealed(member)) return "sealed readings";
    if (!decoded?.length) return "too large for a preview";
    return decoded.length === 1 ? valueList(decoded[0], 3) : `${whole(decoded.length)} readings`;
  };
  const row = (member) =>
    [streamLink(member.stream, issuer), values(member), moment(member.time), txLink(member.id)];
  return panel("Members", null,
    growingTable(all, (shown) => table("Members", MEMBER_COLUMNS, shown.map(row))));
}

function said({ content, issuer, authentic, sequence, time, expires }) {
  return panel("Content", null, el("div", { class: "inside" }, facts([
    content.kind === "data" && ["Stream", streamLink(content.stream, issuer)],
    content.kind === "data" && ["As sent", el("details", { open: !content.decoded },
      el("summary", {}, "Raw content"),
      el("pre", { tabindex: 0 }, content.text ?? content.data))],
    content.kind === "data" && ["Format", content.content_type_name ?? `${content.content_type}`],
    content.kind === "transfer" && ["Sends", el("ul", {}, content.outputs.map(({ to, amount }) =>
      el("li", {}, `${BigInt(amount).toLocaleString("en-US")} to `, accountLink(to))))],
    content.kind === "transfer" && content.text && ["Reference", content.text],
    content.kind === "key_rotate" && ["Next key", el("code", {}, content.key)],
    ...deal(content),
    authentic ? ["Issuer", accountLink(issuer, 18, 10), "The account that signed the content."]
      : ["Named account", [accountLink(issuer, 18, 10), ", which has not signed"]],
    ["Sequence", whole(sequence), "The issuer's own count; each number takes effect once."],
    ["Time stated by the device", time ? [ago(time), ", not proven"] : "none"],
    expires > 0 && ["Expires", ago(expires)],
  ])));
}

function place(found) {
  const { id, body, parents, position, size, scheme, key, nonce, attachments, bundle } = found;
  const list = (ids) => el("ul", {}, ids.map((id) => el("li", {}, txLink(id, 16, 12))));
  return panel("In the transaction graph", null, el("div", { class: "inside" }, facts([
    ["Transaction id", el("code", {}, id)],
    bundle && ["Bundle", [txLink(bundle, 16, 12), `, member ${whole(found.member)}`],
      "One signature and one transaction cover all members of a bundle."],
    ["Approves (parents)", parents.length ? list(parents) : "no earlier transaction",
      "A transaction contains the hashes of up to two earlier ones, as a block contains the hash"
      + " of the previous block."],
    ["Signed content (body)", bodyLink(body, 16, 12)],
    attachments && ["Submitted as", list(attachments)],
    ["Arrival number (position)", whole(position), "This node numbers transactions as it stores"
      + " them. Other nodes have other numbers; commits define the common order."],
    ["Size", bytes(size)],
    ["Signature", scheme],
    ["Signing key", el("code", {}, key)],
    ["Proof of work", el("code", {}, nonce), "The nonce. The work limits spam; it earns nothing."],
  ])));
}
