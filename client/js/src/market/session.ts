// Session with a seller: drives the buyer of the WebAssembly over HTTP, and reconnects.
//
// Invariants: a payment leaves after its counter is stored. The counter forgets a chunk only after
// the caller has taken the next event, so a stop in between repeats that chunk at no cost.

import { TimeLimit, sleep } from "../backoff.js";
import { randomBytes, toHex } from "../bytes.js";
import { ProofError, UnreachableError } from "../errors.js";
import { call } from "../wasm.js";
import type { Proofs } from "./proofs.js";
import type { Seller } from "./seller.js";
import type { BuyerEvent, BuyerInput, BuyerOutput } from "./steps.js";
import type { Counter } from "./types.js";

export interface SessionOptions {
  seller: Seller;
  proofs: Proofs;
  /** Handle of the buyer, which the session ends. */
  handle: number;
  save(counter: Counter): Promise<void>;
  /** Tells whether the ledger still has the channel. */
  isOpen(): Promise<boolean>;
  /** Tells whether the limit pays for no further chunk. */
  isExhausted(): boolean;
  /** Whether the first failed connection ends the session with an error. */
  triesOnce?: boolean;
  signal?: AbortSignal;
}

/** Time between two lookups of the channel. */
const CHECK_MS = 30_000;

/** Shortest and longest pause after a failed connection. */
const [PAUSE_MIN_MS, PAUSE_MAX_MS] = [250, 15_000];

/** Pause after which the buyer repeats the lookup of a missing batch. */
const LOOKUP_PAUSE_MS = 1_100;

/** Time for the last frames of a session. */
const CLOSE_MS = 2_000;

export class Session {
  private readonly events: BuyerEvent[] = [];
  private write: BuyerOutput["write"] = null;
  private frames = "";
  private closes = false;
  private isStopping = false;
  private missesBatch = false;
  /** The secret of the next request, while the seller has the session. */
  private secret?: string;
  private pauseMs = 0;
  private checked = performance.now();
  private readonly lookups = new Set<Promise<void>>();
  private readonly found: Promise<BuyerInput>[] = [];

  constructor(private readonly options: SessionOptions) {}

  async *run(): AsyncGenerator<BuyerEvent, void> {
    try {
      for (let hasEnded = false; ;) {
        this.options.signal?.throwIfAborted();
        const event = this.events.shift();
        hasEnded ||= event?.kind === "end";
        if (event) yield event;
        else if (this.write) await this.store(this.write);
        else if (this.closes) await this.close();
        else if (hasEnded) return;
        else await this.advance();
      }
    } finally {
      await call("buyerEnd", this.options.handle);
    }
  }

  /** A request waits for the seller, and no other one can pass it, so lookups come first. */
  private async advance(): Promise<void> {
    const found = this.found.shift();
    if (found) await this.step(await found);
    else if (!this.isStopping && this.options.isExhausted()) await this.stop();
    else if (performance.now() - this.checked > CHECK_MS) await this.check();
    else if (!this.secret) await this.connect();
    else if (this.missesBatch && !this.frames) await this.repeatLookups();
    else if (this.frames || this.lookups.size === 0) await this.exchange({ secret: this.secret });
    else await Promise.race(this.lookups);
  }

  private async step(input: BuyerInput): Promise<string> {
    const { proofs, handle } = this.options;
    this.missesBatch ||= input.kind === "batch" && !input.proof && !input.kept;
    const request = { handle, now: Math.floor(performance.now()), input };
    const out = await call("buyerStep", request, ProofError);
    this.events.push(...out.events);
    this.write = out.write ?? this.write;
    this.frames += out.frames;
    this.closes ||= out.closes;
    this.pauseMs = out.redialMs ?? this.pauseMs;
    for (const look of out.looks) {
      const found = proofs.find(look, out.epoch)
        .then((evidence): BuyerInput => ({ kind: "batch", body: look.body, ...evidence }));
      const finish = () => {
        this.lookups.delete(lookup);
        this.found.push(found);
      };
      const lookup: Promise<void> = found.then(finish, finish);
      this.lookups.add(lookup);
    }
    return out.hello;
  }

  private async store({ ticket, counter }: NonNullable<BuyerOutput["write"]>): Promise<void> {
    this.write = null;
    await this.options.save(counter);
    await this.step({ kind: "synced", ticket });
  }

  private async repeatLookups(): Promise<void> {
    this.missesBatch = false;
    await sleep(LOOKUP_PAUSE_MS, this.options.signal);
    await this.step({ kind: "frames", frames: "" });
  }

  private async stop(): Promise<void> {
    this.isStopping = true;
    await this.step({ kind: "stop" });
  }

  private async check(): Promise<void> {
    this.checked = performance.now();
    if (!await this.options.isOpen()) await this.step({ kind: "settled" });
  }

  private async connect(): Promise<void> {
    const { seller, signal } = this.options;
    await sleep(this.pauseMs * (1 - Math.random() / 4), signal);
    const challenge = await seller.challenge(signal).catch((error) => this.report(error));
    if (challenge) return this.exchange({ challenge });
    // The seller may have ended the offer, as for a new price.
    await this.check();
    this.pauseMs = Math.min(Math.max(2 * this.pauseMs, PAUSE_MIN_MS), PAUSE_MAX_MS);
  }

  private async exchange(proof: { challenge?: string; secret?: string }): Promise<void> {
    const { seller, signal } = this.options;
    const [secret, { challenge }] = [toHex(randomBytes(32)), proof];
    const next = await call("commitment", secret);
    const hello = challenge ? await this.step({ kind: "up", challenge, next }) : "";
    const payment = { ...proof, next, frames: this.frames };
    [this.secret, this.frames] = [secret, ""];
    const frames = await seller.exchange(payment, hello, signal).catch((why) => this.report(why));
    await (frames === undefined ? this.disconnect() : this.step({ kind: "frames", frames }));
  }

  /** Tells the seller the reason, if it listens. */
  private async close(): Promise<void> {
    const { secret, frames, options: { seller, signal } } = this;
    const limit = new TimeLimit(CLOSE_MS, signal);
    limit.start();
    const payment = { secret, frames, next: toHex(randomBytes(32)) };
    await seller.exchange(payment, "", limit.signal).catch(() => undefined);
    limit.end();
    await this.disconnect();
  }

  private async disconnect(): Promise<void> {
    [this.secret, this.frames, this.closes] = [undefined, "", false];
    await this.step({ kind: "down" });
  }

  private report(error: unknown): undefined {
    if (!(error instanceof UnreachableError) || this.options.triesOnce) throw error;
    this.events.push({ kind: "note", text: `waiting: ${error.message}` });
    return undefined;
  }
}
