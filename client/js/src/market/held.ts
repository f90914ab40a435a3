// Held chunks: those that other stores have of the same stream and source, as before a new price.
//
// Invariant: a purchase takes the lock of its stream before it reads those stores.

import { RefusedError } from "../errors.js";
import { platform } from "../platform.js";
import { call } from "../wasm.js";
import type { Buyer } from "./buyer.js";
import { toRange } from "./record.js";
import type { Held, HoldGoal } from "./steps.js";
import { type Stores, isSameStore } from "./stores.js";
import type { KeptChunk, PurchaseStore, Range, StoredRecord } from "./types.js";

/** Keeps all other purchases of the directory from buying the stream, until its close. */
export async function lockStream(
  buyer: Buyer, stores: Stores, signal?: AbortSignal,
): Promise<PurchaseStore> {
  const { source, stream } = (await buyer.listing()).seller.offer;
  const name = await call("plannerStore", `stream ${stores.genesis} ${source} ${stream}`);
  await refuseOtherRecords(stores, stream, source);
  const lock = await stores.open(name, "write", signal);
  // Both sides write their file and then look again, so no two of them begin at the same moment.
  let secondLook: Promise<void> | undefined;
  const confirm = async () => {
    await (secondLook ??= refuseOtherRecords(stores, stream, source));
    await lock.confirm?.();
  };
  return { ...lock, confirm };
}

/** The command line, Rust and Python have records of their own, which this package cannot use. */
async function refuseOtherRecords(stores: Stores, stream: string, source: string) {
  for (const directory of stores.folders.all) {
    if (!await platform.hasOtherRecords(directory, stream, source)) continue;
    const cause = `\`weft market\` or a Python or Rust program buys ${JSON.stringify(stream)} ` +
      `into ${directory}, and this purchase would pay for the same readings again`;
    const next = "continue there, or pass another directory, which pays for its own readings";
    throw new RefusedError("other_records", `${cause}; ${next}`);
  }
}

/** The stores of one stream and source, as the purchase with the store `own` sees them. */
export class StreamStores {
  private constructor(
    private readonly buyer: Buyer,
    private readonly stores: Stores,
    private readonly own: string,
    readonly others: StoredRecord[],
  ) {}

  static async find(buyer: Buyer, stores: Stores, own: string): Promise<StreamStores> {
    const { seller: { offer }, proofs } = await buyer.listing();
    const known = buyer.keeper.record.related ?? [];
    const others = [];
    for (const other of await stores.list()) {
      const { stream, terms } = other.record;
      if (isSameStore(other.name, own) || stream !== offer.stream) continue;
      if (terms && terms.source !== offer.source) continue;
      if (!terms && !known.includes(other.name)) {
        // An early record names no source, and each account can offer a stream of this name.
        const newest = await readNewest(stores, other.name);
        const lookup = newest && { body: newest.batch, chunk: newest.sequence };
        if (!lookup || !await proofs.isOffered(lookup)) continue;
      }
      others.push(other);
    }
    // Equal readings at once count as different only if they are read in succession.
    others.sort((one, other) => firstBought(one) - firstBought(other));
    buyer.keeper.stage({ related: others.map(({ name }) => name) });
    return new StreamStores(buyer, stores, own, others);
  }

  /** Yields each chunk of all these stores once. */
  chunks(): AsyncGenerator<KeptChunk, void> {
    return this.stores.chunks([...this.others.map(({ name }) => name), this.own]);
  }

  /** Makes the buyer pay for nothing that these stores have, or that is older than `since`. */
  async hold(start: Pick<HoldGoal, "subscribed" | "first">, since?: number): Promise<Held> {
    const { buyer, stores, others, own } = this;
    const handle = await call("chunkHoldStart", { since });
    try {
      for (const [offer, { name }] of others.entries()) {
        for await (const chunk of stores.chunks([name])) {
          await call("chunkHold", { handle, offer, chunk });
        }
      }
      for await (const chunk of stores.chunks([own])) await call("chunkHold", { handle, chunk });
      const readKept = (offer: number, sequence: number) =>
        readNewest(stores, others[offer]?.name ?? own, sequence);
      const awaited = await this.awaited();
      const held = await buyer.reach({ kind: "hold", handle, awaited, readKept, ...start });
      await buyer.hold(held);
      return held;
    } finally {
      await call("chunkHoldEnd", handle);
    }
  }

  /** The chunks of this offer that another store has paid and can still receive. */
  private async awaited(): Promise<Range[]> {
    const { keeper, channels } = this.buyer;
    const awaited = [];
    for (const { record: { terms, channel } } of this.others) {
      if (terms?.id !== keeper.record.terms?.id || !channel?.counter.unkeyed.length) continue;
      if (await channels.isOtherOpen(channel)) awaited.push(...channel.counter.unkeyed);
    }
    return awaited.map(toRange);
  }
}

function firstBought({ record }: StoredRecord): number {
  return record.bought[0]?.[0] ?? 0;
}

/** The chunk with the highest sequence up to `last`. */
async function readNewest(stores: Stores, name: string, last = Infinity) {
  let newest: KeptChunk | null = null;
  for await (const chunk of stores.chunks([name])) {
    if (chunk.sequence <= last && (!newest || chunk.sequence > newest.sequence)) newest = chunk;
  }
  return newest;
}
