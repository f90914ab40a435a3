// Differences between platforms. The defaults serve browsers; node/index.ts replaces them.

import { callDatabase } from "./call-database.js";
import { UsageError } from "./errors.js";
import type { Key } from "./key.js";
import { DIRECTORY_DEFAULT, listDatabase, openDatabase } from "./market/database.js";
import type { MarketFolders, PurchaseStore, StoreName, StoredRecord } from "./market/types.js";
import type { CallStore } from "./unanswered.js";

export type ModuleName = "ledger" | "market";

export interface Platform {
  /** Reads an environment variable. */
  variable(name: string): string | undefined;
  /** Whether `openKey` has a key without a path, and need not create one. */
  hasKey(): boolean;
  /** Opens a key file, or the default one. */
  openKey(path: string | undefined): Promise<Key>;
  /** The unanswered calls of all keys that have no store of their own. */
  userCalls(): CallStore | undefined;
  /** The folders with the purchases of an account. */
  findFolders(genesis: string, address: string): Promise<MarketFolders>;
  /** Whether a store has a record. Only an account with several folders asks. */
  hasStore(name: StoreName): boolean;
  /** Opens the store of a purchase. Only one user at a time may write. */
  openStore(name: StoreName, writes: boolean, signal?: AbortSignal): Promise<PurchaseStore>;
  /** Reads the records of all stores of an account. */
  listStores(directory: string, address: string): Promise<StoredRecord[]>;
  /** Whether the command line, Rust or Python has begun to buy a stream into `directory`. */
  hasOtherRecords(directory: string, stream: string, source: string): Promise<boolean>;
  /** Returns a module of client/js/wasm. */
  readWasm(name: ModuleName): Promise<ArrayBuffer>;
}

export const platform: Platform = {
  variable: () => undefined,
  hasKey: () => false,
  async openKey() {
    throw new UsageError("this platform has no key files; pass a Key, as from Key.generate()");
  },
  userCalls: () => callDatabase,
  findFolders: async () => ({ home: DIRECTORY_DEFAULT, all: [DIRECTORY_DEFAULT] }),
  hasStore: () => false,
  openStore: openDatabase,
  listStores: listDatabase,
  hasOtherRecords: async () => false,
  async readWasm(name) {
    const { default: base64 } =
      await (name === "market" ? import("./market-wasm.js") : import("./weft-wasm.js"));
    const packed = Uint8Array.fromBase64(base64);
    const bytes = new Blob([packed]).stream().pipeThrough(new DecompressionStream("gzip"));
    return new Response(bytes).arrayBuffer();
  },
};
