// Sequence counters of keys without a file.

/** The next sequence of a locked key on one network. */
export interface Counter {
  readonly next: number;
  /** Returns once the next holder of the lock would read `next`. */
  store(next: number): Promise<void>;
}

/** Runs `work` while no other user of the key signs. */
export type KeyLock = (
  genesis: string, work: (counter: Counter) => Promise<void>, signal?: AbortSignal,
) => Promise<void>;

const counts = new Map<string, number>();
const holders = new Map<string, Promise<unknown>>();

/** Shares a key between the tabs of an origin, or else between the clients of a process. */
export function localLock(keyId: string): KeyLock {
  return async (genesis, work, signal) => {
    const name = `weft.next.${keyId}.${genesis}`;
    const storage = pageStorage();
    const run = () => work({
      next: Math.max(counts.get(name) ?? 0, Number(storage?.getItem(name)) || 0),
      async store(next) {
        counts.set(name, next);
        storage?.setItem(name, String(next));
      },
    });
    if (globalThis.navigator?.locks) return navigator.locks.request(name, { signal }, run);
    const done = (holders.get(name) ?? Promise.resolve()).then(run, run);
    holders.set(name, done);
    return done;
  };
}

function pageStorage(): Storage | undefined {
  try {
    return globalThis.window?.localStorage;
  } catch {
    // The browser denies storage to this page.
    return undefined;
  }
}
