// Checks the proof of a transaction in this browser, with the code that every node runs, compiled
// to WebAssembly. The node only hands over bytes: it cannot make them say what is not so.

import { contentForm } from "../verify/content.js";
import { announce, el, facts, panel, replace } from "../shared/dom.js";
import { at, proof } from "../shared/node.js";
import { deal, LISTED, together } from "../shared/said.js";
import { readTrust, verifier } from "../verify/verifier.js";
import { accountLink, bytes, commitLink, epochLink, kind, moment, streamLink, whole }
  from "../shared/words.js";

/** A panel that checks the proof of `id` when it is asked to. */
export function proofPanel(id) {
  const result = el("div", { "aria-live": "polite" });
  const check = el("button", { class: "button main", type: "button" }, "Verify in this browser");
  const spoil = el("button", { class: "button", type: "button", hidden: true },
    "Change one bit and verify again");
  const save = el("a", { class: "button", hidden: true, download: `${id.slice(0, 12)}.proof`,
    href: at(`/v1/proofs/${id}`) }, "Download proof");
  const chosen = el("input", { type: "file", onchange: () => replace(result) });
  const verify = async (spoiled) => {
    const trust = await readTrust(chosen.files[0]);
    save.href = at(`/v1/proofs/${id}?trust=${trust.epoch}`);
    return run(id, trust, spoiled);
  };
  const act = (button, judged) => button.addEventListener("click", async () => {
    button.disabled = true;
    try {
      replace(result, await judged());
      spoil.hidden = save.hidden = false;
    } catch (trouble) {
      replace(result, refusal("Verification failed", trouble.message));
    }
    button.disabled = false;
  });
  act(check, () => verify(false));
  act(spoil, () => verify(true));
  const element = panel("Proof", "verified by your browser", el("div", { class: "inside" },
    el("p", { class: "note" }, "A proof contains the signed body, its position in a commit, and the"
      + " signatures of the validators. Your browser verifies it with the code of the node,"
      + " compiled to WebAssembly; the node only provides the bytes."),
    el("label", { class: "note" }, "Committee file from ", el("code", {}, "weft committee save"),
      "; without one, the browser trusts the genesis of this node", chosen),
    el("div", { class: "row" }, check, spoil, save), result));
  return { element, ready: (is) => {
    check.disabled = !is;
    check.textContent = is
      ? "Verify in this browser" : "Waiting for the validators' signatures …";
  } };
}

async function run(id, { epoch, trusted }, spoiled) {
  const [file, { checkProof }] = await Promise.all([proof(id, epoch), verifier()]);
  if (spoiled) file[Math.floor(file.length / 2)] ^= 1;
  const began = performance.now();
  const { proven, refused } = checkProof(trusted, file);
  const took = Math.max(1, Math.round(performance.now() - began));
  if (refused) {
    announce("Invalid proof");
    const head = spoiled ? "Rejected, as expected" : "Invalid proof";
    return refusal(head, `${refused[0].toUpperCase()}${refused.slice(1)}.`);
  }
  // A true proof of something else would be a lie of the node.
  if (proven.id !== id) {
    return refusal("Proof of another transaction", `The node sent the proof of ${proven.id}.`);
  }
  announce("Valid proof");
  const readings = proven.said.kind === "batch" ? proven.said.readings : [proven.said];
  return [verdict(proven, took), proven.applied && contentForm(readings)];
}

const refusal = (head, why) =>
  el("div", { class: "verdict bad" }, el("h3", {}, `✗ ${head}`), el("p", {}, why));

function verdict(proven, took) {
  const { said, votes: [weight, needed, all] } = proven;
  const before = proven.not_before === null
    ? `unknown: ${proven.no_lower_bound}` : moment(proven.not_before);
  return el("div", { class: `verdict ${proven.applied ? "good" : "bad"}` },
    el("h3", {}, proven.applied ? `✓ Proven in ${took} ms by this browser`
      : "✗ Proven to have had no effect: the ledger refused this body"),
    facts([
      ["Issuer", accountLink(proven.issuer, 18, 10)],
      ["Content", words(said)],
      proven.member !== null && ["Bundle", `member ${whole(proven.member)}`,
        "The proof shows no other member of the bundle."],
      ["Time stated by the device",
        proven.time === 0 ? "none" : [moment(proven.time), " (not proven)"]],
      ["Outcome", [proven.outcome, " in commit ", commitLink(proven.commit)]],
      ["Created after", before],
      // Rounded up: times of other days are shown without milliseconds.
      ["Created before",
        [moment(Math.ceil(proven.not_after / 1000) * 1000), ", by the clocks of the validators"]],
      ["Signature", proven.signed ? "valid signature of the account's key"
        : "not in the proof; the committee verified it"],
      ["Committee", `${whole(weight)} of ${whole(all)} votes, ${whole(needed)} needed,`
        + ` for commit ${whole(proven.certified)}`],
      proven.committee_epoch > proven.trusted_epoch
        && ["Handovers", ["verified up to ", epochLink(proven.committee_epoch)]],
      ["Proof", bytes(proven.bytes)],
      proven.trusted_epoch > 0 && ["Trusted committee", [epochLink(proven.trusted_epoch),
        ` since ${moment(proven.trusted_since)}, config `, el("code", {}, proven.trusted_config)]],
      ["Trusted genesis", [el("code", {}, proven.genesis), ` (${proven.label})`]],
    ]),
    el("p", { class: "note" }, proven.trusted_epoch > 0
      ? "The proof is as trustworthy as the source of your committee file."
      : "The proof is as trustworthy as this genesis: compare its id with"
        + " a trusted one, for example from `weft status --json` at your own node."));
}

function words(said) {
  if (said.kind === "data") {
    const text = said.text === null ? bytes(said.bytes) : el("code", {}, said.text);
    return ["a reading of ", streamLink(said.stream), ": ", text];
  }
  if (said.kind === "batch") {
    return [`${whole(said.readings.length)} readings of `, streamLink(said.stream), ":",
      ...together(said.readings)];
  }
  if (said.kind === "sealed_batch") {
    return [`chunk ${whole(said.chunk)} of the paid stream `, streamLink(said.stream),
      `, ${whole(said.count)} readings`];
  }
  if (said.kind === "bundle") {
    const more = said.members.length - LISTED;
    return [`a bundle of ${whole(said.members.length)} members:`,
      el("ol", { class: "readings" },
        said.members.slice(0, LISTED).map(({ content }) => el("li", {}, words(content)))),
      more > 0 && el("p", { class: "note" }, `and ${whole(more)} more`)];
  }
  if (said.kind === "transfer") {
    return el("ul", {}, said.outputs.map(([to, amount]) =>
      el("li", {}, `${BigInt(amount).toLocaleString("en-US")} to `, accountLink(to))));
  }
  if (said.kind === "key_rotate") return ["the next key is ", el("code", {}, said.key)];
  if (said.summary) return said.summary;
  const told = deal(said).filter((fact) => fact);
  return [kind(said.kind), el("ul", {}, told.map(([name, value]) =>
    el("li", {}, `${name}: `, value)))];
}
