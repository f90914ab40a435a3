// Store of purchases in a browser: IndexedDB.
//
// Invariant: a record is replaced only by the user that wrote it last. The open for writes counts
// as a write, so a new tab takes over, and the earlier one fails before its next payment leaves.

import { RefusedError, UsageError, WeftError, describe } from "../errors.js";
import type { KeptChunk, PurchaseRecord, PurchaseStore, StoreName, StoredRecord } from "./types.js";

interface Entry { revision: number; record?: PurchaseRecord }

/** The database of purchases, unless the caller names another one. */
export const DIRECTORY_DEFAULT = "weft-market";

const [RECORDS, CHUNKS] = ["records", "chunks"];

/** Chunks per read. */
const PAGE = 256;

export async function openDatabase(
  { directory, address, offer }: StoreName, writes: boolean,
): Promise<PurchaseStore> {
  const [database, name] = [await connect(directory), `${address}/${offer}`];
  const transact = async <T>(table: string, work: (store: IDBObjectStore) => Promise<T>) => {
    const transaction = database.transaction(table, "readwrite", { durability: "strict" });
    const done = new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
    });
    return (await Promise.all([work(transaction.objectStore(table)), done]).catch(fail))[0];
  };
  let own = await transact(RECORDS, async (records): Promise<Entry> => {
    const found: Entry = await result(records.get(name)) ?? { revision: 0 };
    const entry = { ...found, revision: found.revision + 1 };
    if (writes) records.put(entry, name);
    return entry;
  });
  const requireOwn = async (records: IDBObjectStore) => {
    const found: Entry | undefined = await result(records.get(name));
    if (found?.revision !== own.revision) {
      throw new RefusedError("directory_locked", "another tab has taken over this purchase");
    }
  };
  return {
    confirm: () => transact(RECORDS, requireOwn),
    record: own.record,
    async save(record) {
      own = await transact(RECORDS, async (records) => {
        await requireOwn(records);
        const entry = { revision: own.revision + 1, record };
        records.put(entry, name);
        return entry;
      });
    },
    keep: (chunk) => transact(CHUNKS, async (all) => void all.put(chunk, [name, chunk.sequence])),
    async *chunks() {
      for (let first = 0; ;) {
        const range = IDBKeyRange.bound([name, first], [name, Infinity]);
        const page: KeptChunk[] = await transact(CHUNKS, (all) => result(all.getAll(range, PAGE)));
        yield* page;
        const last = page[PAGE - 1];
        if (!last) return;
        first = last.sequence + 1;
      }
    },
    close: async () => database.close(),
  };
}

export async function listDatabase(directory: string, address: string): Promise<StoredRecord[]> {
  const database = await connect(directory);
  const records = database.transaction(RECORDS).objectStore(RECORDS);
  const own = IDBKeyRange.bound(`${address}/`, `${address}/~`);
  const [names, entries] =
    await Promise.all([result(records.getAllKeys(own)), result<Entry[]>(records.getAll(own))])
      .catch(fail).finally(() => database.close());
  return entries.flatMap(({ record }, at) =>
    (record ? [{ name: String(names[at]).slice(address.length + 1), record }] : []));
}

/** The offers of which an account has readings or a deposit, whether they are listed or not. */
export async function storedOffers(address: string): Promise<{ offer: string; stream: string }[]> {
  const all = await listDatabase(DIRECTORY_DEFAULT, address);
  return all.filter(({ record }) => record.channel || record.bought.length > 0)
    .map(({ name, record }) => ({ offer: name, stream: record.stream ?? "" }));
}

async function connect(directory: string): Promise<IDBDatabase> {
  if (!globalThis.indexedDB) throw new UsageError("this platform has no store for purchases");
  const opening = indexedDB.open(directory, 1);
  opening.onupgradeneeded = () => {
    for (const table of [RECORDS, CHUNKS]) opening.result.createObjectStore(table);
  };
  return result(opening).catch(fail);
}

export function result<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

function fail(cause: unknown): never {
  if (cause instanceof WeftError) throw cause;
  const next = "allow this page to store data, or free some space";
  throw new WeftError("failed", `cannot use IndexedDB: ${describe(cause)}; ${next}`, { cause });
}
