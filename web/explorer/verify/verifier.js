// Verification in the browser: loads the verifier, the trusted committee and state proofs.

import { fromHex } from "../shared/bytes.js";
import { at, genesis, networkConfig, octets, Trouble } from "../shared/node.js";
import { bind } from "./wasm.js";

/**
 * @typedef {object} Device
 * @property {string} address
 * @property {string} owner
 * @property {number} generation
 * @property {number} since
 * @property {boolean} enabled
 * @property {string | null} reason
 * @property {string | null} key
 * @property {{manufacturer: string, model: string, made: number} | null} origin
 * @property {{buyer: string | null, price: string, expiry: number} | null} sale
 * @property {string | null} [lock] the agreement that locks the device
 */
/**
 * @typedef {object} State
 * @property {string} genesis
 * @property {string} label
 * @property {number} epoch
 * @property {string | null} members
 * @property {number} commit
 * @property {number} time
 * @property {Device[]} devices
 * @property {{organisation: string, member: string, role: string}[]} memberships
 */
/** @typedef {{proven?: State, refused?: string, code?: string}} Verdict */
/** @typedef {{epoch: number, trusted: Uint8Array}} Trust */

const VERIFIER = "/explorer/verifier.wasm";
/** Far above a committee file of 100 validators. */
const COMMITTEE_BYTES_MAX = 4 << 20;
/** A longer chain needs a newer committee file. */
const HANDOVERS_MAX = 1024;
/** A changed object has a proof within seconds. */
const [RETRY_MS, WAIT_MS_MAX] = [250, 20_000];

/** @type {Map<string, Promise<import("./wasm.js").Verifier>>} */
const loaded = new Map();

/** A module of the verifier; fetched once, when it is first needed. */
export function verifier(path = VERIFIER) {
  const module = loaded.get(path) ?? WebAssembly.instantiateStreaming(fetch(at(path)), {}).then(
    ({ instance }) => bind(instance),
    (error) => {
      loaded.delete(path);
      throw error;
    });
  loaded.set(path, module);
  return module;
}

/**
 * The epoch and the bytes of a committee file, or of the node's genesis.
 * @param {File} [file]
 * @returns {Promise<Trust>}
 */
export async function readTrust(file) {
  if (!file) return { epoch: 0, trusted: await genesis() };
  const text = await file.slice(0, COMMITTEE_BYTES_MAX).text();
  const [, epoch] = /^epoch = (\d+)\r?$/m.exec(text) ?? [];
  if (!epoch) throw new Error(`${file.name} is no committee file. Use \`weft committee save\`.`);
  return { epoch: Number(epoch), trusted: new TextEncoder().encode(text) };
}

/**
 * Verifies the state proof of an object. With `request`, also checks that access.
 * @param {Promise<Trust>} trust
 * @param {string} object `device/ADDRESS` or `grant/ID`
 * @param {string[]} [request] arguments of the access check, from the device on
 * @returns {Promise<Verdict>}
 */
export async function verifyState(trust, object, request) {
  const [{ call }, evidence] = await Promise.all([verifier(), fetchEvidence(trust, object)]);
  return request ? call("weft_access", [...evidence, ...request]) : call("weft_state", evidence);
}

/**
 * The first arguments of each check of a state proof: committee, handovers and proof.
 * @param {Promise<Trust>} trust
 * @param {string} object
 */
export async function fetchEvidence(trust, object) {
  const [{ epoch, trusted }, proof] = await Promise.all([trust,
    fetchProof(`/v1/proofs/objects/${object}`)]);
  // After the proof, so that the handovers reach its signers.
  return [trusted, await fetchHandovers(epoch), proof];
}

/**
 * Waits until the node has a proof of its state.
 * @param {string} path
 */
export async function fetchProof(path) {
  for (const until = performance.now() + WAIT_MS_MAX; ;) {
    try {
      return await octets(path);
    } catch (error) {
      const isEarly = error instanceof Trouble && error.code === "not_proven";
      if (!isEarly || performance.now() > until) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** @param {number} trustedEpoch */
async function fetchHandovers(trustedEpoch) {
  const handovers = [];
  let epoch = await networkConfig(trustedEpoch);
  while (epoch.next !== undefined && handovers.length < HANDOVERS_MAX) {
    epoch = await networkConfig(epoch.next);
    if (epoch.from_recovery_file) {
      throw new Error(`epoch ${epoch.config.epoch} began with a recovery file; select a committee`
        + " file from the operators");
    }
    handovers.push(epoch.handover);
  }
  return fromHex(handovers.join(""));
}
