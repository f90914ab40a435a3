// Replay of an agreement: the verifier applies the steps, and this engine repeats each call.
//
// Invariant: steps are proven only when `isComplete` holds after them.

import { fromBase64 } from "../shared/bytes.js";
import { call } from "./module.js";

/**
 * @typedef {object} Agreement
 * @property {string} module
 * @property {import("./template.js").Template | null} [template] stated by the node, not proven
 * @property {"proposed" | "active" | "ended"} status
 * @property {number | null} result
 * @property {number} deadline
 * @property {number | null} start
 * @property {number} end
 * @property {number} until
 * @property {number | null} timer
 * @property {string} bond
 * @property {number} steps
 * @property {{address: string, must_accept: boolean, deposit: string, remaining: string | null}[]}
 *   parties
 * @property {[address: string, party: number, isLocked: boolean][]} devices
 * @property {[account: string, stream: string, definition: string][]} sources the page adds the
 *   definition: the selector that the node states, or else the stream
 * @property {string[]} arbiters
 * @property {number} arbiters_required
 * @property {string[]} voters
 */
/** @typedef {Record<"terms" | "state" | "result", string | null>} Topics */
/**
 * @typedef {object} Proven
 * @property {string} genesis
 * @property {string} label
 * @property {number} epoch
 * @property {number} commit
 * @property {number} time
 * @property {Agreement} agreement
 * @property {string} code
 * @property {Topics} topics
 * @property {string} target
 * @property {string} file_start
 */
/**
 * @typedef {{kind: "pay", from: number, to: number, amount: string}
 *   | {kind: "notify", level: string, text: string}
 *   | {kind: "grant", text: string, expiry: number} | {kind: "other", text: string}} Effect
 */
/** @typedef {{time: number, bytes: number, text: ?string, thousandths: ?number}} Reading */
/**
 * @typedef {object} Step
 * @property {number} number
 * @property {number} commit
 * @property {number} time
 * @property {string | null} body
 * @property {string} kind
 * @property {string | null} by
 * @property {string | null} text
 * @property {number | null} source
 * @property {Reading[]} readings
 * @property {Effect[]} settlement
 * @property {number | null} expiry of a vote
 * @property {string | null} amount of a top-up
 * @property {[from: number, to: number] | null} halt
 * @property {Effect[]} effects
 * @property {[input: string, answer: string, fuel: number] | null} invocation
 */

const FUEL_MAX = 1_000_000;
/** Steps and their bytes in one call of the verifier; a longer step has its own call. */
const [BATCH_STEPS_MAX, BATCH_BYTES_MAX] = [64, 32 << 10];
/** Computing time after which the browser can draw and handle input. */
const SLICE_MS = 25;

export class Replay {
  /** Number of applied steps. */
  count = 0;
  /** Number of repeated calls of the module. */
  calls = 0;
  /** Whether the applied steps give the agreement of the last `apply`. */
  isComplete = false;
  #cursor = new Uint8Array();
  /** The topics before the last step of an ended agreement. @type {Topics | null} */
  #lastTopics = null;
  #pausedAt = performance.now();
  #verifier;
  #module;

  /**
   * @param {import("../verify/wasm.js").Verifier} verifier
   * @param {WebAssembly.Module} module the compiled code of the proof
   */
  constructor(verifier, module) {
    this.#verifier = verifier;
    this.#module = module;
  }

  /**
   * Applies the next steps, and yields each. After an error, the replay is unusable.
   * @param {Proven} proven
   * @param {Uint8Array[]} encoded
   * @returns {AsyncGenerator<Step>}
   */
  async *apply(proven, encoded) {
    this.isComplete = false;
    for (const batch of batches(encoded)) {
      const { proven: result, refused } =
        this.#verifier.call("weft_replay", [fromBase64(proven.target), this.#cursor, batch]);
      if (!result) throw new Error(refused);
      for (const step of result.steps) {
        await this.#repeat(step);
        this.count += 1;
        yield step;
      }
      this.#cursor = fromBase64(result.cursor);
      this.#lastTopics = result.topics ?? this.#lastTopics;
      this.isComplete = result.complete;
    }
  }

  /**
   * The texts of the module, which are untrusted. A topic without a text is null.
   * @param {Proven} proven
   * @returns {Promise<Topics>}
   */
  async describe(proven) {
    const topics = (this.isComplete && this.#lastTopics) || proven.topics;
    const [terms, state, result] = await Promise.all(
      [topics.terms, topics.state, topics.result].map(async (input) => {
        if (input === null) return null;
        const { output } = await call(this.#module, "describe", fromBase64(input), FUEL_MAX);
        return typeof output === "string" ? null : new TextDecoder().decode(output);
      }));
    return { terms, state, result };
  }

  /** @param {Step} step */
  async #repeat({ number, invocation }) {
    if (performance.now() - this.#pausedAt > SLICE_MS) {
      await new Promise((resolve) => setTimeout(resolve));
      this.#pausedAt = performance.now();
    }
    if (!invocation) return;
    const [input, answer, fuel] = [fromBase64(invocation[0]), fromBase64(invocation[1]),
      invocation[2]];
    const { output, fuelUsed } = await call(this.#module, "step", input, FUEL_MAX);
    if (typeof output === "string" || output.length !== answer.length
      || output.some((byte, index) => byte !== answer[index])) {
      throw new Error(`step ${number} is invalid: the module gives another answer`);
    }
    if (fuelUsed !== fuel) {
      throw new Error(`step ${number} is invalid: the module uses ${fuelUsed} fuel, not ${fuel}`);
    }
    this.calls += 1;
  }
}

/**
 * Joins steps to batches. No steps give one empty batch, which only compares the agreements.
 * @param {Uint8Array[]} steps
 */
function* batches(steps) {
  let next = 0;
  do {
    const first = next;
    let length = 0;
    while (next < steps.length && next - first < BATCH_STEPS_MAX && length < BATCH_BYTES_MAX) {
      length += steps[next++].length;
    }
    const batch = new Uint8Array(length);
    steps.slice(first, next).reduce((at, step) => (batch.set(step, at), at + step.length), 0);
    yield batch;
  } while (next < steps.length);
}
