// Channels of a purchase: opens, extends and ends the one channel of a record.
//
// Invariant: the secret and the signed body of a channel are stored before the body leaves. A body
// that is given up locks at most a deposit, which returns at its expiry: its secret pays nothing.

import { sleep } from "../backoff.js";
import { randomBytes, toHex } from "../bytes.js";
import { validity } from "../draft.js";
import { NotFoundError, withoutEffect } from "../errors.js";
import type { Nodes } from "../nodes.js";
import type { Poster } from "../poster.js";
import type { Submitter } from "../submitter.js";
import { type Sealed, call } from "../wasm.js";
import { withChunk, withoutChunk } from "./ranges.js";
import type { Channel, Counter, ListedOffer, PurchaseRecord, PurchaseStore } from "./types.js";

export interface Ledger { nodes: Nodes; poster: Poster; submitter: Submitter }

interface ChannelState { state: string; claimed: number; expiry: number }

const LIFETIME_MS = 24 * 3_600_000;

/** Most paid units of one channel. */
const UNITS_MAX = 65_536n;

/** Checks of a close that the seller has promised, and the pause between them. */
const [CLOSE_CHECKS, CLOSE_PAUSE_MS] = [100, 100];

export class Channels {
  record: PurchaseRecord;
  /** The channel that this run has signed. */
  private signed?: string;

  constructor(
    private readonly ledger: Ledger,
    readonly store: PurchaseStore,
    private readonly signal?: AbortSignal,
  ) {
    this.record = store.record ?? { version: 1, spent: "0", bought: [] };
  }

  /** The amount that all channels have paid. */
  get spent(): bigint {
    const { spent, channel } = this.record;
    return BigInt(spent) + BigInt(channel?.price ?? 0) * BigInt(channel?.counter.paid ?? 0);
  }

  /** The part of the deposit that has paid nothing. */
  get locked(): bigint {
    return BigInt(this.record.channel?.deposit ?? 0) + BigInt(this.record.spent) - this.spent;
  }

  async save(change: Partial<PurchaseRecord>): Promise<void> {
    const record = { ...this.record, ...change };
    await this.store.save(record);
    this.record = record;
  }

  /** Each paid chunk is without its key in one stored counter. */
  saveCounter(channel: Channel, counter: Counter, isLive: boolean): Promise<void> {
    const sequences = counter.unkeyed.map(({ sequence }) => sequence);
    const bought = sequences.reduce(withChunk, this.record.bought);
    const position = isLive ? firstLacking(counter) : this.record.position;
    return this.save({ bought, position, channel: { ...channel, counter } });
  }

  /** Opens a channel that can pay `amount`, or as much as one channel can. */
  async open(offer: ListedOffer, amount: bigint, next: number): Promise<void> {
    const { ledger: { nodes }, signal } = this;
    const request = { path: "/v1/network", signal };
    const { config } = await nodes.json<{ config: { params: { dust: string } } }>(request);
    const [least, most] = [BigInt(config.params.dust), BigInt(offer.price) * UNITS_MAX];
    const wanted = amount < most ? amount : most;
    const deposit = String(wanted > least ? wanted : least);
    const terms = { secret: toHex(randomBytes(64)), deposit, price: offer.price };
    const { time, expires, commit } = await validity(nodes, signal);
    const expiry = (commit?.time ?? time) + LIFETIME_MS;
    const draft = await call("channelOpen", { offer, channel: terms, time, expires, expiry });
    const { body: id, sequence, bytes } = await this.sign(draft);
    this.signed = id;
    const counter = { paid: 0, next, unkeyed: [] };
    const channel = { ...terms, id, counter, opening: { sequence, bytes, expires } };
    await this.save({ stream: offer.stream, channel });
  }

  /** Completes the opening of the channel, and returns that channel while the ledger has it. */
  async current(): Promise<Channel | undefined> {
    const { channel } = this.record;
    if (!channel) return undefined;
    const { opening, ...opened } = channel;
    if (opening && (channel.id === this.signed || !await this.lookUp(channel))) {
      const { commit } = await validity(this.ledger.nodes, this.signal);
      const sealed = { ...opening, body: channel.id };
      const isLate = (commit?.time ?? 0) > opening.expires;
      const result = isLate ? undefined : await this.ledger.submitter.execute(sealed, this.signal);
      if (result && !result.isApplied) {
        await this.save({ channel: undefined });
        throw withoutEffect(channel.id, result.outcome, "refused");
      }
    }
    if (!await this.isOpen(channel)) return undefined;
    if (opening) await this.save({ channel: opened });
    return opened;
  }

  async isOpen(channel: Channel): Promise<boolean> {
    return isOpen(await this.lookUp(channel));
  }

  /** Moves the expiry once half of the lifetime is left. Returns whether the channel is open. */
  async extend(channel: Channel): Promise<boolean> {
    const found = await this.lookUp(channel);
    if (!found || !isOpen(found)) return false;
    const { time, expires, commit } = await validity(this.ledger.nodes, this.signal);
    const now = commit?.time ?? time;
    if (found.expiry < now + LIFETIME_MS / 2) {
      await this.change({ id: channel.id, time, expires, expiry: now + LIFETIME_MS });
    }
    return true;
  }

  async waitForClose(channel: Channel): Promise<boolean> {
    for (let count = 0; count < CLOSE_CHECKS; count++) {
      if (!await this.isOpen(channel)) return true;
      await sleep(CLOSE_PAUSE_MS, this.signal);
    }
    return false;
  }

  /** Ends a channel without its seller. The rest returns within 25 hours. */
  async withdraw({ id }: Channel): Promise<void> {
    const { time, expires } = await validity(this.ledger.nodes, this.signal);
    await this.change({ id, time, expires });
  }

  /**
   * Forgets the channel. Returns the paid chunks that have never arrived. A chunk whose price the
   * seller can no longer claim counts as not bought.
   */
  async retire(): Promise<number[]> {
    const { channel, spent, bought } = this.record;
    if (!channel) return [];
    const missing = new Map(channel.counter.unkeyed.map((chunk) => [chunk.sequence, chunk]));
    if (missing.size > 0) {
      for await (const { sequence } of this.store.chunks()) missing.delete(sequence);
    }
    const found = await this.lookUp(channel);
    // The seller can also claim a payment that the counter has taken back.
    const claimable = Math.max(channel.counter.paid, channel.counter.released ?? 0);
    const paid = Math.max(found?.claimed ?? 0, found && !isOpen(found) ? 0 : claimable);
    const free = [...missing.values()].filter(({ index, ticks }) => index - ticks >= paid);
    for (const { sequence } of free) missing.delete(sequence);
    await this.save({
      spent: String(BigInt(spent) + BigInt(channel.price) * BigInt(paid)),
      bought: free.map(({ sequence }) => sequence).reduce(withoutChunk, bought),
      channel: undefined,
    });
    return [...missing.keys()];
  }

  private async change(request: { id: string; time: number; expires: number; expiry?: number }) {
    const sealed = await this.sign(await call("channelChange", request));
    const result = await this.ledger.submitter.execute(sealed, this.signal);
    if (result.isApplied || result.lacksChannel) return;
    throw withoutEffect(sealed.body, result.outcome, "refused");
  }

  private async sign(draft: string): Promise<Sealed> {
    let sealed: Sealed[] = [];
    const work = async ({ sign }: { sign(drafts: string[]): Promise<Sealed[]> }) => {
      sealed = await sign([draft]);
    };
    await this.ledger.poster.lock(work, true, this.signal);
    return sealed[0] as Sealed;
  }

  private async lookUp({ id }: Channel): Promise<ChannelState | undefined> {
    const request = { path: `/v1/market/channels/${id}`, signal: this.signal };
    return this.ledger.nodes.json<ChannelState>(request).catch((error) => {
      if (!(error instanceof NotFoundError)) throw error;
      return undefined;
    });
  }
}

/** The first chunk whose readings have not arrived. */
export function firstLacking({ next, unkeyed }: Counter): number {
  return Math.min(next, ...unkeyed.map(({ sequence }) => sequence));
}

function isOpen(found?: ChannelState): boolean {
  return found !== undefined && !["closed", "expired"].includes(found.state);
}
