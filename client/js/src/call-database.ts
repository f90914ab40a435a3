// Store of unanswered calls in a browser: IndexedDB, with a Web Lock for each running call.
//
// `localStorage` would not do: another tab can still see a deleted call after its lock has ended.

import { result } from "./market/database.js";
import type { CallContent, CallLock, CallStore } from "./unanswered.js";

const [DATABASE, CALLS] = ["weft-unanswered", "calls"];

/** Ending of the key with the time of the last repeat. */
const TRIED = ".tried";

/** The running calls of a page with plain HTTP, which has no Web Locks. */
const running = new Set<string>();

export const callDatabase: CallStore = {
  place: "IndexedDB",
  async names() {
    const keys = await transact((calls) => calls.getAllKeys());
    return keys.map(String).filter((key) => !key.endsWith(TRIED));
  },
  async read(name) {
    const content = await transact<CallContent | undefined>((calls) => calls.get(name));
    const triedAt = await transact<number | undefined>((calls) => calls.get(name + TRIED));
    return content && { ...content, triedAt };
  },
  async create(name, content) {
    const store = async () => Boolean(await transact((calls) => calls.put(content, name)));
    const lock = await lockIf(name, store);
    if (!lock) throw new Error("another call has the same body");
    return lock;
  },
  takeOver: (name) => lockIf(name, async () => await transact((calls) => calls.count(name)) > 0),
  async noteTry(name, time) {
    await transact((calls) => calls.put(time, name + TRIED)).catch(() => undefined);
  },
};

/** Takes the lock of a call if it is free, and keeps it if `step` gives true. */
async function lockIf(name: string, step: () => Promise<boolean>): Promise<CallLock | undefined> {
  const release = await tryLock(name);
  if (!release) return undefined;
  const isKept = await step().catch(async (error) => {
    await release();
    throw error;
  });
  if (!isKept) {
    await release();
    return undefined;
  }
  const remove = async () => {
    const keys = IDBKeyRange.bound(name, name + TRIED);
    await transact((calls) => calls.delete(keys)).catch(() => undefined);
    await release();
  };
  return { release, remove };
}

async function tryLock(name: string): Promise<CallLock["release"] | undefined> {
  const locks = globalThis.navigator?.locks;
  if (!locks) {
    if (running.has(name)) return undefined;
    running.add(name);
    return async () => void running.delete(name);
  }
  const granted = Promise.withResolvers<boolean>();
  const released = Promise.withResolvers<undefined>();
  const held = locks.request(`${DATABASE}.${name}`, { ifAvailable: true }, async (lock) => {
    granted.resolve(lock !== null);
    if (lock) await released.promise;
  }).catch(granted.reject);
  if (!await granted.promise) return undefined;
  return async () => {
    released.resolve(undefined);
    await held;
  };
}

/** Returns the result of one request, once its transaction is on disk. */
async function transact<T>(work: (calls: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const opening = indexedDB.open(DATABASE, 1);
  opening.onupgradeneeded = () => opening.result.createObjectStore(CALLS);
  const database = await result(opening);
  try {
    const transaction = database.transaction(CALLS, "readwrite", { durability: "strict" });
    const request = work(transaction.objectStore(CALLS));
    await new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
    });
    return request.result;
  } finally {
    database.close();
  }
}
