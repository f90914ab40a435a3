// The stores of one account: one per offer, and further ones for subscriptions.
//
// If several folders have a store of one name, the first one continues. The others are named
// `FOLDER/NAME`, and only add their chunks and their bill.

import { UsageError } from "../errors.js";
import type { CallOptions } from "../http.js";
import { platform } from "../platform.js";
import type { Ledger } from "./channels.js";
import type {
  KeptChunk, MarketFolders, PurchaseRecord, PurchaseStore, StoreName, StoredRecord,
} from "./types.js";

export interface StoreOptions extends CallOptions {
  /**
   * Separate folder of the records, which pays for its own readings, or in a browser the name of
   * its database. Default: the folder of the account in the user's data folder.
   */
  directory?: string;
}

export const EMPTY_RECORD: PurchaseRecord = { version: 1, spent: "0", bought: [] };

export class Stores {
  private constructor(
    readonly folders: MarketFolders, readonly address: string, readonly genesis: string,
  ) {}

  static async of({ nodes, poster }: Ledger, options: StoreOptions): Promise<Stores> {
    const { directory, signal } = options;
    const { genesis } = await nodes.network(signal);
    const address = await poster.address(signal);
    const folders = directory
      ? { home: directory, all: [directory] }
      : await platform.findFolders(genesis, address);
    return new Stores(folders, address, genesis);
  }

  /** Only one user at a time may write. */
  async open(name: string, access: "read" | "write", signal?: AbortSignal): Promise<PurchaseStore> {
    const store = await platform.openStore(this.locate(name), access === "write", signal);
    if ((store.record?.version ?? 1) === 1) return store;
    await store.close();
    throw laterRelease();
  }

  /** The records of this network. An early record names no network. */
  async list(): Promise<StoredRecord[]> {
    const all: StoredRecord[] = [];
    const seen = new Set<string>();
    for (const folder of this.folders.all) {
      for (const { name, record } of await platform.listStores(folder, this.address)) {
        if (seen.has(name)) delete record.owner;
        all.push({ name: seen.has(name) ? `${folder}/${name}` : name, record });
        seen.add(name);
      }
    }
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

  private locate(name: string): StoreName {
    const { folders, address } = this;
    const cut = name.lastIndexOf("/");
    if (cut >= 0) return { directory: name.slice(0, cut), address, offer: name.slice(cut + 1) };
    const within = (directory: string) => ({ directory, address, offer: name });
    return folders.all.map(within).find((it) => platform.hasStore(it)) ?? within(folders.home);
  }
}

/** The name of a file has only the start of the name of its store. */
export function isSameStore(one: string, other: string): boolean {
  return one.startsWith(other) || other.startsWith(one);
}

function laterRelease(): UsageError {
  return new UsageError("a later release has stored this purchase; update the package");
}
