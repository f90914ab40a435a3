// Submission of signed bodies: proof of work, retries, and the wait for an outcome.
//
// Invariant: each retry sends the same body, so a body takes effect at most once.

import type { BodyDetails, Outcome, SubmittedBodies, Tips } from "./api.js";
import { Backoff, sleep } from "./backoff.js";
import { fromHex, randomBytes, toHex } from "./bytes.js";
import { examine } from "./delivery.js";
import { NotFoundError, PendingError, hasCode, isDeclined, isTransient } from "./errors.js";
import { refusal } from "./http.js";
import type { Nodes } from "./nodes.js";
import { type Sealed, type Transaction, call } from "./wasm.js";

/** A body that a node has stored on disk. */
export interface Posted {
  /** Transaction id. */
  id: string;
  /** Body id. */
  body: string;
  sequence: number;
}

/** A body that took effect. */
export interface Applied {
  body: string;
  commit: number;
}

/** Proof of work after which a request leaves, so that its tips are still recent. */
const TIPS_FRESH_MS = 200;

/** Time for which a transaction is the parent of the next one, which keeps their order. */
const CHAIN_MS = 10_000;

/** Signed bodies that are kept for a node that lacks them. The oldest is dropped first. */
const KEPT_MAX = 256;

export class Submitter {
  private previous?: { id: string; until: number };
  private readonly kept: Sealed[] = [];
  private readonly unanswered = new WeakSet<Sealed>();

  /** `supplyKey` sends the public key to the node, and returns whether the node has it now. */
  constructor(
    private readonly nodes: Nodes,
    private readonly address: (signal?: AbortSignal) => Promise<string>,
    private readonly supplyKey: (signal?: AbortSignal) => Promise<boolean>,
  ) {}

  /** Whether a try ended without a clear answer. The refusal of a later try then proves nothing. */
  mayHaveArrived(sealed: Sealed): boolean {
    return this.unanswered.has(sealed);
  }

  /** Keeps bodies, so that `settle` can send them to a node that lacks them. */
  keep(bodies: Sealed[]): void {
    this.kept.push(...bodies.filter((sealed) => !this.kept.includes(sealed)));
    this.kept.splice(0, this.kept.length - KEPT_MAX);
  }

  /** Submits bodies in their order, and yields each acknowledgement. */
  async *submit(bodies: Sealed[], signal?: AbortSignal): AsyncGenerator<Posted, void> {
    this.keep(bodies);
    const open = [...bodies];
    let chain: Transaction[] = [];
    let backoff: Backoff | undefined;
    let isSupplied = false;
    while (open[0]) {
      if (chain.length === 0) chain = await this.attach(open, signal);
      let stored: { id: string }[] = [];
      try {
        stored = await this.send(chain, open.slice(0, chain.length), signal);
        chain.splice(0, stored.length);
        backoff = undefined;
      } catch (error) {
        chain = [];
        if (hasCode(error, "enough_attachments")) {
          stored = [await this.nodes.json({ path: `/v1/bodies/${open[0].body}`, signal })];
        } else if (hasCode(error, "unknown_key") && !isSupplied && await this.supplyKey(signal)) {
          isSupplied = true;
        } else if (hasCode(error, "unknown_parent", "anchor", "unknown_key")) {
          isSupplied = false;
          // After a failover, the parent gets one pause to reach the next node.
          if (backoff) this.previous = undefined;
          await (backoff ??= new Backoff(this.nodes.patienceMs, signal)).pause(error);
        } else {
          throw error;
        }
      }
      for (const { id } of stored) {
        const sealed = open.shift();
        this.previous = { id, until: performance.now() + CHAIN_MS };
        if (sealed) yield { id, body: sealed.body, sequence: sealed.sequence };
      }
    }
  }

  /** Submits one body, and waits for its outcome. */
  async execute(sealed: Sealed, signal?: AbortSignal) {
    await this.submit([sealed], signal).next();
    const status = await this.settle(sealed.body, signal);
    return { outcome: status.outcome, ...await call("status", status) };
  }

  /** Waits until a body has an outcome that concerns more than one attachment. */
  async settle(body: string, signal?: AbortSignal): Promise<BodyDetails & { outcome: Outcome }> {
    const backoff = new Backoff(this.nodes.patienceMs, signal);
    const sealed = this.kept.find((kept) => kept.body === body);
    const path = `/v1/bodies/${encodeURIComponent(body)}`;
    const request = { path, query: { wait: "committed" }, waits: true, signal };
    let mayBePruned = false;
    try {
      for (let isFirst = true; ; isFirst = false) {
        const status = await this.nodes.json<BodyDetails>(request).catch((error): undefined => {
          if (!(sealed && error instanceof NotFoundError)) throw error;
          mayBePruned ||= error.code === "pruned";
        });
        const { isSettled, isConclusive, needsAttachment } = await call("status", status ?? {});
        if (status?.outcome && isSettled) {
          const settled = { ...status, outcome: status.outcome };
          if (isConclusive || !mayBePruned || !sealed) return settled;
          // This wait may have attached a pruned body again, which gives a misleading outcome.
          const address = await this.address(signal);
          const subject = { ...sealed, address, expires: status.expires, sealed: sealed.bytes };
          if ((await examine(this.nodes, subject, signal)).kind !== "pruned") return settled;
          const cause = `the node has deleted the first outcome of body ${body}`;
          throw new NotFoundError("pruned", `${cause}; ask an archive node`);
        }
        const late = new PendingError(body, "the network did not order the body in time");
        if (!isFirst) await backoff.pause(late);
        if (sealed && needsAttachment) {
          this.previous = undefined;
          await this.submit([sealed], signal).next();
        }
      }
    } catch (error) {
      throw isTransient(error) ? new PendingError(body, error) : error;
    }
  }

  /** Attaches the first bodies, at least one, each to its predecessor. */
  private async attach(bodies: Sealed[], signal?: AbortSignal): Promise<Transaction[]> {
    const { tips, anchor, work_bits } = await this.nodes.json<Tips>({ path: "/v1/tips", signal });
    const start = performance.now();
    const first = this.previous && start < this.previous.until ? this.previous.id : undefined;
    const chain: Transaction[] = [];
    for (const { bytes: sealed } of bodies) {
      const previous = chain.at(-1)?.id ?? first;
      const request = { sealed, tips, previous, anchor, workBits: work_bits };
      let found;
      while (!(found = await call("attach", { ...request, random: toHex(randomBytes(24)) }))) {
        await sleep(0, signal);
      }
      chain.push(found);
      if (performance.now() - start > TIPS_FRESH_MS) break;
    }
    return chain;
  }

  /** Returns the first transactions of `chain` that a node has stored, at least one. */
  private send(
    chain: Transaction[], bodies: Sealed[], signal?: AbortSignal,
  ): Promise<{ id: string }[]> {
    const body = fromHex(chain.map(({ bytes }) => bytes).join(""));
    const request = { path: "/v1/transactions/batch", body, signal };
    return this.nodes.retry(async (node) => {
      try {
        const { submitted, refused } = await node.json<SubmittedBodies>(request);
        if (refused && submitted.length === 0) throw refusal(refused);
        return submitted;
      } catch (error) {
        if (!isDeclined(error)) for (const sealed of bodies) this.unanswered.add(sealed);
        throw error;
      }
    }, signal);
  }
}
