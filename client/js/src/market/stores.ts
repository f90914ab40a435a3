// The stores of one account in one directory: one per offer, and further ones for subscriptions.

import { UsageError } from "../errors.js";
import type { CallOptions } from "../http.js";
import { platform } from "../platform.js";
import type { Ledger } from "./channels.js";
import { DIRECTORY_DEFAULT } from "./database.js";
import type { KeptChunk, PurchaseRecord, PurchaseStore, StoredRecord } from "./types.js";

export interface StoreOptions extends CallOptions {
  /** Folder of the records, or in a browser the name of its database. Default: `weft-market`. */
  directory?: string;
}

export const EMPTY_RECORD: PurchaseRecord = { version: 1, spent: "0", bought: [] };

export class Stores {
  private constructor(
    readonly directory: string, readonly address: string, readonly genesis: string,
  ) {}

  static async of({ nodes, poster }: Ledger, options: StoreOptions): Promise<Stores> {
    const { directory = DIRECTORY_DEFAULT, signal } = options;
    const { genesis } = await nodes.network(signal);
    return new Stores(directory, await poster.address(signal), genesis);
  }

  /** Only one user at a time may write. */
  async open(name: string, access: "read" | "write", signal?: AbortSignal): Promise<PurchaseStore> {
    const { directory, address } = this;
    const store =
      await platform.openStore({ directory, address, offer: name }, access === "write", signal);
    if ((store.record?.version ?? 1) === 1) return store;
    await store.close();
    throw laterRelease();
  }

  /** The records of this network. An early record names no network. */
  async list(): Promise<StoredRecord[]> {
    const all = await platform.listStores(this.directory, this.address);
    if (all.some(({ record }) => record.version !== 1)) throw laterRelease();
    return all.filter(({ record }) => (record.genesis ?? this.genesis) === this.genesis);
  }

  /** The records that subscriptions have of `offer`. */
  async subscribedTo(offer: string): Promise<StoredRecord[]> {
    return (await this.list()).filter(({ record }) => record.owner && record.terms?.id === offer);
  }

  /** Yields each chunk of these stores once. */
  async *chunks(names: string[]): AsyncGenerator<KeptChunk, void> {
    const seen = new Set<string>();
    for (const name of names) {
      const store = await this.open(name, "read");
      try {
        for await (const chunk of store.chunks()) {
          if (!seen.has(chunk.batch)) yield chunk;
          seen.add(chunk.batch);
        }
      } finally {
        await store.close();
      }
    }
  }
}

/** The name of a file has only the start of the name of its store. */
export function isSameStore(one: string, other: string): boolean {
  return one.startsWith(other) || other.startsWith(one);
}

function laterRelease(): UsageError {
  return new UsageError("a later release has stored this purchase; update the package");
}
