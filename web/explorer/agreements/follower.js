// Follower of an agreement: fetches its proof and its new steps, and verifies both.
//
// Invariant: a finding contains only verified data. Each step is fetched and replayed once.

import { fromBase64 } from "../shared/bytes.js";
import { Course } from "./course.js";
import { json, Trouble } from "../shared/node.js";
import { Replay } from "./replay.js";
import { fetchEvidence, readTrust, verifier } from "../verify/verifier.js";

/** @import { Proven, Topics } from "./replay.js" */
/**
 * @typedef {object} Finding
 * @property {Proven} proven
 * @property {Topics} texts
 * @property {number} calls number of repeated calls of the module
 * @property {import("./course.js").Summary} [summary] missing if the node lacks steps
 * @property {Blob} [file] the proof file; also missing above `FILE_BYTES_MAX`
 */
/** @typedef {{steps: {bytes: string}[]}} Page */

const PAGE_STEPS = 500;
/** A longer proof file is not kept for the download. */
const FILE_BYTES_MAX = 64 << 20;

export class Follower {
  /** @type {Replay | undefined} */
  #replay;
  #course = new Course();
  /** The encoded steps, in a blob per page. @type {Blob[]} */
  #pages = [];
  #bytes = 0;
  /** @type {Proven | undefined} */
  #newest;
  #isStopped = false;
  /** The first steps, requested together with the proof. @type {Promise<Page | void> | void} */
  #firstPage;
  #id;
  #committee;

  /**
   * @param {string} id
   * @param {File} [committee] replaces the genesis of the node
   */
  constructor(id, committee) {
    this.#id = id;
    this.#committee = committee;
    // After an error, the regular request reports the cause.
    this.#firstPage = this.#fetchPage(0, PAGE_STEPS).catch(() => {});
  }

  /** Ends a running update with an error. */
  stop() {
    this.#isStopped = true;
  }

  /**
   * Verifies the current agreement. After an error that is no `Trouble`, the follower is unusable.
   * @param {(done: number, all: number) => void} progress gets numbers of steps
   * @returns {Promise<Finding>}
   */
  async update(progress) {
    const [checks, evidence] = await Promise.all(
      [verifier(), fetchEvidence(readTrust(this.#committee), `agreement/${this.#id}`)]);
    const verdict = checks.call("weft_agreement", [...evidence, this.#id]);
    if (!verdict.proven) throw new Error(verdict.refused);
    // Behind a proxy, a slower node can answer with an older proof.
    /** @type {Proven} */
    const proven = verdict.proven.commit < (this.#newest?.commit ?? 0)
      ? this.#newest : verdict.proven;
    this.#newest = proven;
    const replay = this.#replay
      ??= new Replay(checks, await WebAssembly.compile(fromBase64(proven.code)));
    const isComplete = await this.#catchUp(replay, proven, progress);
    const finding = { proven, texts: await replay.describe(proven), calls: replay.calls };
    if (!isComplete) return finding;
    const file = this.#bytes > FILE_BYTES_MAX ? undefined
      : new Blob([fromBase64(proven.file_start), ...this.#pages]);
    return { ...finding, summary: this.#course.snapshot(), file };
  }

  /**
   * Replays the steps that `proven` counts. Returns false if the node lacks a step.
   * @param {Replay} replay
   * @param {Proven} proven
   * @param {(done: number, all: number) => void} progress
   */
  async #catchUp(replay, proven, progress) {
    const all = proven.agreement.steps;
    do {
      const steps = replay.count < all ? await this.#fetchSteps(replay.count, all) : [];
      if (!steps) return false;
      for await (const step of replay.apply(proven, steps)) {
        if (this.#isStopped) throw new Error("the page was left");
        this.#course.add(step);
      }
      this.#keep(steps);
      if (!replay.isComplete) progress(replay.count, all);
    } while (!replay.isComplete);
    return true;
  }

  /**
   * The next encoded steps before number `end`; undefined if the node lacks step `from`.
   * @param {number} from
   * @param {number} end
   */
  async #fetchSteps(from, end) {
    const limit = Math.min(PAGE_STEPS, end - from);
    let page = await this.#firstPage;
    this.#firstPage = undefined;
    try {
      if (!page || !page.steps.length) page = await this.#fetchPage(from, limit);
    } catch (error) {
      if (error instanceof Trouble && error.code === "pruned") return undefined;
      throw error;
    }
    const steps = page.steps.slice(0, limit).map(({ bytes }) => fromBase64(bytes));
    if (!steps.some((step) => step.length)) {
      throw new Trouble(503, "not_proven", `the node does not send step ${from}`);
    }
    return steps;
  }

  /**
   * @param {number} from
   * @param {number} limit
   * @returns {Promise<Page>}
   */
  #fetchPage(from, limit) {
    return json(`/v1/agreements/${this.#id}/steps?from=${from}&limit=${limit}`);
  }

  /** @param {Uint8Array<ArrayBuffer>[]} steps */
  #keep(steps) {
    this.#bytes += steps.reduce((sum, step) => sum + step.length, 0);
    if (this.#bytes > FILE_BYTES_MAX) this.#pages = [];
    else if (steps.length) this.#pages.push(new Blob(steps));
  }
}
