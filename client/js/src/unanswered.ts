// Unanswered calls: an equal payment continues the body whose result its caller never got.
//
// A call is stored before its body is sent, and locked while its caller waits. The result deletes
// it. So a stored call without a lock was killed, aborted, or left with an open result.
//
// Names, content and rules are those of client/sdk/src/session/unanswered.rs.

import type { Account } from "./api.js";
import { type Finding, examine, hasUsed } from "./delivery.js";
import type { Payment, Transfer } from "./draft.js";
import { RefusedError, WeftError, describe } from "./errors.js";
import type { ChangeRecord } from "./journal.js";
import type { Nodes } from "./nodes.js";
import { call } from "./wasm.js";

export interface CallContent {
  /** The digest of the arguments. A repeat that reaches no node knows nothing else. */
  arguments: string | null;
  /** In ms by the node's clock. */
  signed_at: number;
  /** The same instant by the clock of this machine. */
  begun_at: number;
  record: ChangeRecord;
}

export interface StoredCall extends CallContent {
  /** The time of the last repeat, by the clock of this machine. */
  triedAt?: number;
}

/** The lock of a stored call. It also ends with the process or the page. No method fails. */
export interface CallLock {
  release(): Promise<void>;
  /** Deletes the call, and then releases the lock. */
  remove(): Promise<void>;
}

/** A folder, or the database of a browser. */
export interface CallStore {
  /** The name of the store in errors. */
  readonly place: string;
  names(): Promise<string[]>;
  /** Takes no lock, or an equal call could take an abandoned one for a running one. */
  read(name: string): Promise<StoredCall | undefined>;
  /** Returns once the call is on disk. No other user sees it without its lock. */
  create(name: string, content: CallContent): Promise<CallLock>;
  /** Returns nothing if the caller still waits, or has got its result meanwhile. */
  takeOver(name: string): Promise<CallLock | undefined>;
  /** Never fails: a repeat then meets the refusal of an old call, which pays nothing. */
  noteTry(name: string, time: number): Promise<void>;
}

/** The stores of a key. The first writable one gets a new call. */
export type CallStores = () => Promise<CallStore[]>;

interface Entry extends StoredCall { store: CallStore; name: string }

/** Time for which an equal call counts as a repeat. Each failed repeat starts it again. */
const RECENT_MS = 3_600_000;

/** Calls of one store. Beyond, a new call deletes those that are as old as an expired call id. */
const CALLS_MAX = 1_024;
const AGE_MIN_MS = 90 * 24 * 3_600_000;

const AGAIN = "`again: true`";

/** A running payment, as long as its caller lacks the result. */
export class UnansweredCall {
  /** The digest of network, account and terms. */
  private change = "";
  /** Time by which the node's clock is ahead. */
  private leadMs = 0;
  private lock?: CallLock;
  private unlocked: Promise<void> = Promise.resolve();

  /** @param isNew Whether the caller has ruled out a repeat, with an id or with `again`. */
  constructor(
    private readonly nodes: Nodes,
    private readonly stores: CallStores,
    private readonly transfer: Transfer,
    private readonly isNew: boolean,
  ) {}

  /** Returns the body of an equal call that this one continues. Fails once for an old one. */
  async resume(
    address: string, { summary }: Payment, signal: AbortSignal,
  ): Promise<ChangeRecord | undefined> {
    const { genesis } = await this.nodes.network(signal);
    this.change = await digest([genesis, address, summary, this.transfer.reference].join("\n"));
    this.leadMs = await this.nodes.clock(signal) - Date.now();
    if (this.isNew) return undefined;
    for (const { store, name, record, signed_at, triedAt } of await this.findEqual()) {
      this.lock = await store.takeOver(name).catch(unusable(store));
      if (!this.lock) continue;
      const kind = await this.examine(address, record, signal);
      if (kind === "refused") {
        await this.remove();
        continue;
      }
      const what = `transaction ${record.body} (${record.summary})`;
      const now = Date.now();
      const isRecent = now + this.leadMs - signed_at < RECENT_MS || isWithinHour(triedAt, now);
      if (!isRecent && (kind === "applied" || kind === "pruned")) {
        await this.remove();
        const result = kind === "applied" ? "took effect" : "may have taken effect";
        const cause = `nothing was sent, because this equals ${what} from ` +
          `${new Date(signed_at).toISOString()}, whose result never arrived: it ${result}`;
        throw new RefusedError("repeated", `${cause}; for a second one, repeat with ${AGAIN}`);
      }
      await store.noteTry(name, now);
      const note = `this repeats ${what}, whose result never arrived, and signs nothing`;
      console.warn(`${note}; for a second one, pass ${AGAIN}`);
      return record;
    }
    return undefined;
  }

  /** Stores the call, before its body is sent. */
  async keep({ body, sequence, expires, summary, once, sealed }: ChangeRecord): Promise<void> {
    const now = Date.now();
    const content = {
      arguments: await this.digestArguments(),
      signed_at: now + this.leadMs,
      begun_at: now,
      // A repeat without the id must not write the record of that id.
      record: { body, sequence, expires, summary, sealed },
    };
    // A repeat with the same id replaces the call, and its result deletes it.
    const name = `${this.change}-${await digest(once ?? body)}`;
    let failure: WeftError | undefined;
    for (const store of await this.stores()) {
      try {
        this.lock = await store.create(name, content);
        return await prune(store);
      } catch (cause) {
        failure ??= storeError(store.place, cause);
      }
    }
    if (!this.isNew) throw failure ?? storeError("the user's folder", "HOME is not set");
  }

  /** Ends the call, because its caller gets the result. */
  remove(): Promise<void> {
    return this.unlock("remove");
  }

  /** Leaves the call to a repeat. */
  release(): Promise<void> {
    return this.unlock("release");
  }

  /** Keeps equal calls recent, although this one has reached no node. An old one stays old. */
  async noteFailedTry(): Promise<void> {
    const [own, now] = [await this.digestArguments(), Date.now()];
    for (const entry of await listReadable(this.stores)) {
      if (entry.arguments === own && isWithinHour(entry.triedAt ?? entry.begun_at, now)) {
        await entry.store.noteTry(entry.name, now);
      }
    }
  }

  private async examine(
    address: string, record: ChangeRecord, signal: AbortSignal,
  ): Promise<Finding["kind"]> {
    const { kind } = await examine(this.nodes, { ...record, address }, signal);
    if (kind !== "open") return kind;
    // A body also looks open if a proxy hides it, and last week's payment must not be continued.
    const account = await this.nodes.json<Account>({ path: `/v1/accounts/${address}`, signal });
    return hasUsed(account, record.sequence) ? "pruned" : kind;
  }

  /** The newest is the first. A damaged call must not count as missing, or it would pay twice. */
  private async findEqual(): Promise<Entry[]> {
    const entries = [];
    for (const store of await this.stores()) {
      for (const name of await store.names().catch(unusable(store))) {
        if (!name.startsWith(this.change)) continue;
        const stored = await store.read(name).catch(unusable(store));
        if (stored) entries.push({ ...stored, store, name });
      }
    }
    return entries.sort((one, other) => other.record.sequence - one.record.sequence);
  }

  /** Also waits for an earlier unlock, so that a repeat never finds this call running. */
  private unlock(how: keyof CallLock): Promise<void> {
    if (this.lock) this.unlocked = this.lock[how]();
    this.lock = undefined;
    return this.unlocked;
  }

  private digestArguments(): Promise<string> {
    const { to, amount, reference } = this.transfer;
    return digest(JSON.stringify([to, amount, reference].map(String)));
  }
}

/** Ends the unanswered call of `body`, whose result the program has got in another way. */
export async function removeCallOf(stores: CallStores, body: string): Promise<void> {
  for (const entry of await listReadable(stores)) {
    if (entry.record.body === body) await removeAbandoned(entry);
  }
}

async function prune(store: CallStore): Promise<void> {
  if ((await store.names().catch(() => [])).length <= CALLS_MAX) return;
  for (const entry of await listReadable(async () => [store])) {
    if (Date.now() - entry.begun_at > AGE_MIN_MS) await removeAbandoned(entry);
  }
}

async function removeAbandoned({ store, name }: Entry): Promise<void> {
  const lock = await store.takeOver(name).catch(() => undefined);
  await lock?.remove();
}

/** Ignores each failure, because no caller of this function signs a body. */
async function listReadable(stores: CallStores): Promise<Entry[]> {
  const entries = [];
  for (const store of await stores().catch(() => [])) {
    for (const name of await store.names().catch(() => [])) {
      const stored = await store.read(name).catch(() => undefined);
      if (stored) entries.push({ ...stored, store, name });
    }
  }
  return entries;
}

function isWithinHour(time: number | undefined, now: number): boolean {
  return time !== undefined && Math.abs(now - time) < RECENT_MS;
}

async function digest(text: string): Promise<string> {
  return (await call("callDigest", text)).slice(0, 32);
}

function unusable(store: CallStore): (cause: unknown) => never {
  return (cause) => {
    throw storeError(store.place, cause);
  };
}

function storeError(place: string, cause: unknown): WeftError {
  const failure = `nothing was sent, because the unanswered calls in ${place} are unusable`;
  const next = `repair that, or accept the risk of a second payment with ${AGAIN}`;
  return new WeftError("failed", `${failure}: ${describe(cause)}; ${next}`, { cause });
}
