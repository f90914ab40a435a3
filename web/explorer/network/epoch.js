// Epoch view: the config of one epoch, and its changes since the epoch before.

import { el, facts, panel, replace, table } from "../shared/dom.js";
import { networkConfig } from "../shared/node.js";
import { accountLink, commitLink, moment, pill, short, whole } from "../shared/words.js";

/**
 * @typedef {object} Config
 * @property {number} epoch
 * @property {string} id
 * @property {number} protocol
 * @property {{work_bits: number, schemes: string[], dust: string, snapshot_every: number,
 *   round_ms: number}} params
 * @property {{node: string, weight: number}[]} committee
 * @property {number} quorum
 * @property {number} faulty
 * @property {"validators" | "accounts"} governed_by
 * @property {{address: string, weight: number}[]} governors
 * @property {number} required_weight
 */

/**
 * @typedef {object} Epoch
 * @property {Config} config
 * @property {number} since
 * @property {number} first_commit
 * @property {number} [previous]
 * @property {number} [next]
 * @property {boolean} from_recovery_file
 */

/**
 * @param {HTMLElement} main
 * @param {string} number
 */
export async function epoch(main, number) {
  /** @type {Epoch} */
  const found = await networkConfig(number || 0);
  const { config, previous, next } = found;
  const before = previous === undefined ? undefined : await networkConfig(previous);
  replace(
    main,
    el("div", { class: "title" }, el("h1", {}, `Epoch ${config.epoch}`),
      next === undefined ? pill("good", "in force") : pill("", "ended")),
    el("nav", { class: "row", "aria-label": "Other epochs" },
      before && el("a", { class: "button", href: `#/epoch/${previous}` }, "← Previous"),
      next && el("a", { class: "button", href: `#/epoch/${next}` }, "Next →"),
      el("a", { class: "button", href: "#/committee" }, "Current committee")),
    panel("Config", null, el("div", { class: "inside" }, facts([
      ["Start", [moment(found.since), ", commit ", commitLink(found.first_commit)]],
      ["Changes", describeEpoch(found, before)],
      ...configFacts(config),
    ]))),
    panel("Validators", null, table("Validators",
      [["Place", "number"], ["Weight", "number"], ["Node", "wide"]],
      config.committee.map(({ node, weight }, place) =>
        [whole(place), whole(weight), el("code", {}, node)]))),
  );
}

/** @param {Config} config */
export function configFacts(config) {
  const { params, governors } = config;
  const accounts = governors.map(({ address }) => el("li", {}, accountLink(address)));
  const snapshotEvery = Math.ceil(params.snapshot_every * 50 / params.round_ms);
  const share = `${whole(config.required_weight)} of ${whole(totalWeight(governors))} votes`;
  return [
    ["Protocol", whole(config.protocol)],
    ["Quorum", `${whole(config.quorum)} of ${whole(totalWeight(config.committee))} votes`],
    ["Governors", config.governed_by === "validators" ? "the validators" : el("ul", {}, accounts),
      `A proposal needs ${share}.`],
    ["Proof of work", `${params.work_bits} bits`],
    ["Signatures", params.schemes.join(", ")],
    ["Minimum balance", BigInt(params.dust).toLocaleString("en-US")],
    ["Round time", `${params.round_ms} ms`],
    ["Snapshots", `every ${whole(snapshotEvery)} commits`],
    ["Config id", el("code", {}, config.id)],
  ];
}

/** @param {{weight: number}[]} members */
export const totalWeight = (members) => members.reduce((sum, { weight }) => sum + weight, 0);

/**
 * @param {Epoch} current
 * @param {Epoch | undefined} before
 */
export function describeEpoch(current, before) {
  if (!before) return "genesis";
  const changes = describeChanges(before.config, current.config);
  return current.from_recovery_file ? `by recovery file: ${changes}` : changes;
}

/**
 * @param {Config} from
 * @param {Config} to
 */
export function describeChanges(from, to) {
  const [old, now] = [from, to].map(({ committee }) =>
    new Map(committee.map(({ node, weight }) => [node, weight])));
  const lines = [...old.keys()].filter((node) => !now.has(node))
    .map((node) => `${short(node)} removed`);
  for (const [node, weight] of now) {
    if (!old.has(node)) lines.push(`${short(node)} added`);
    else if (old.get(node) !== weight) lines.push(`weight ${weight} for ${short(node)}`);
  }
  const unchanged = settings(from);
  lines.push(...settings(to).filter((line) => !unchanged.includes(line)));
  return lines.join("; ") || "same config";
}

/** @param {Config} config */
function settings({ protocol, params, governed_by, governors, required_weight }) {
  const accounts = governors.map(({ address }) => short(address, 11)).join(", ");
  const deciders = governed_by === "accounts" ? `${required_weight} of ${accounts}` : governed_by;
  return Object.entries({ protocol, ...params, governors: deciders })
    .map(([name, value]) => `${name} ${value}`);
}
