// Payments: stores a signed body, sends it, and waits until it is applied, refused or open.
//
// Invariants: a payment is on disk before it is sent. It is reported as refused only if it can
// never take effect. Each other failure after the signature is open, and names the body.

import { TimeLimit, abortable, sleep } from "./backoff.js";
import { toBytes } from "./bytes.js";
import { type Settled, type Subject, essence, examine } from "./delivery.js";
import { type Payment, type Transfer, draftTransfer } from "./draft.js";
import { PendingError, UsageError, isDeclined, withoutEffect } from "./errors.js";
import type { CallOptions } from "./http.js";
import { type ChangeRecord, type Journal, inFlight, isRefused, recall } from "./journal.js";
import type { Nodes } from "./nodes.js";
import type { LockedAccount, Poster } from "./poster.js";
import type { Applied, Posted, Submitter } from "./submitter.js";
import { type CallStores, UnansweredCall, removeCallOf } from "./unanswered.js";
import { type Sealed, call } from "./wasm.js";

export interface SendOptions extends CallOptions {
  /** Text for the receiver, at most 64 bytes. */
  reference?: string;
  /**
   * Your own id for the payment, of at most 64 bytes. Each repeat with the same id and key file
   * pays nothing, and gives the first result. Needs a key file.
   */
  once?: string;
  /** Makes a new payment, also if it equals one whose result never arrived. */
  again?: boolean;
}

/** A payment that took effect. */
export interface Sent extends Posted, Applied {
  /** Whether an earlier call has signed it: an equal one, or one with the same id. */
  repeat: boolean;
}

interface Change {
  address: string;
  journal?: Journal;
  record: ChangeRecord;
  sealed: Sealed;
  /** Whether an earlier call has signed the body. */
  isRepeat: boolean;
  /** Whether a refusal gives this call a new body: the earlier caller has not got that refusal. */
  mayRenew: boolean;
  /** Missing once the call that has signed the body has ended. */
  signedAt?: number;
  /** A node has acknowledged the body. */
  isSent?: boolean;
}

const ID_BYTES_MAX = 64;

/** Open payments that `wait` knows. The oldest is dropped first. */
const OPEN_MAX = 256;

/** Checks of an outcome that is not conclusive, and the pause between them. */
const CHECKS_MAX = 8;
const PAUSE_MS = 250;

const PRUNED = "the node has deleted its outcome; ask an archive node";

export class Payments {
  private readonly open = new Map<string, Change>();
  /** The last call that needs the key. Calls take turns, so only one waits for its lock. */
  private turn: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly nodes: Nodes,
    private readonly submitter: Submitter,
    private readonly poster: Poster,
    private readonly callStores: CallStores,
    private readonly timeoutMs?: number,
  ) {}

  async send(transfer: Transfer, options: SendOptions): Promise<Sent> {
    if (options.again && options.once !== undefined) {
      throw new UsageError("once and again exclude each other; give a new payment a new id");
    }
    let [change, settled] = await this.complete(transfer, options);
    if (change.mayRenew && isRefused(change.record)) {
      [change, settled] = await this.complete(transfer, options);
    }
    const { record: { body, sequence }, isRepeat } = change;
    const { commit } = await requireApplied(body, settled);
    return { id: settled.id ?? "", body, sequence, commit, repeat: isRepeat };
  }

  /** Waits for a body of any client. */
  async wait(body: string, outer?: AbortSignal): Promise<Applied> {
    const limit = new TimeLimit(this.timeoutMs, outer);
    const { signal } = limit;
    limit.start();
    try {
      const change = this.open.get(body);
      // The node may have pruned the body since the last call.
      if (change) Object.assign(change, { signedAt: undefined, isSent: true });
      const settled = await (change ? this.follow(change, signal) : this.settle({ body }, signal));
      await removeCallOf(this.callStores, body);
      return await requireApplied(body, settled);
    } catch (error) {
      throw signal.aborted && !outer?.aborted ? new PendingError(body, error) : error;
    } finally {
      limit.end();
    }
  }

  /** Brings one body to its result: that of an earlier call, or a new one. */
  private async complete(transfer: Transfer, options: SendOptions): Promise<[Change, Settled]> {
    const { once, again } = options;
    const limit = new TimeLimit(this.timeoutMs, options.signal);
    const { signal } = limit;
    const isNew = Boolean(again) || once !== undefined;
    const unanswered = new UnansweredCall(this.nodes, this.callStores, transfer, isNew);
    let change = undefined as Change | undefined;
    try {
      const payment = await draftTransfer(this.nodes, transfer, signal);
      // Before the wait for the key: a call that fails meanwhile was another payment.
      const continued = await unanswered.resume(await this.poster.address(signal), payment, signal);
      const post = async (account: LockedAccount) => {
        const found = continued ?? await this.findRecord(account, payment, once, signal);
        const record = found ?? await signRecord(account, payment, once);
        if (!found) await account.journal?.store(record);
        if (!continued) await unanswered.keep(record);
        // The caller has left with the reason of its signal, which says that nothing was sent.
        signal.throwIfAborted();
        change = this.begin(account, record, Boolean(found), Boolean(continued ?? record.undone));
        limit.start();
        await this.submit(change, signal);
      };
      const posted = this.turn.then(() => this.poster.lock(post, true, signal));
      // After an abort, the call can be stored when its caller has left already.
      this.turn = posted.catch(() => unanswered.release());
      await abortable(posted, signal);
      const own = change as Change;
      const settled = own.record.settled ?? await this.follow(own, signal);
      await unanswered.remove();
      return [own, settled];
    } catch (error) {
      await unanswered.release();
      if (change) throw this.classify(change, error);
      if (!(error instanceof UsageError)) await unanswered.noteFailedTry();
      throw error;
    } finally {
      if (change) inFlight.delete(change.record.body);
      limit.end();
    }
  }

  /** Finds the body of an earlier call with the id `once`. */
  private async findRecord(
    { address, journal }: LockedAccount,
    { summary }: Payment,
    once: string | undefined,
    signal: AbortSignal,
  ): Promise<ChangeRecord | undefined> {
    if (once === undefined) return undefined;
    const bytes = typeof once === "string" ? toBytes(once).length : 0;
    if (bytes < 1 || bytes > ID_BYTES_MAX) {
      throw new UsageError(`invalid once; pass a string of 1 to ${ID_BYTES_MAX} bytes`);
    }
    if (!journal) throw new UsageError("once needs a record on disk; pass the path of a key file");
    const record = await recall(journal, this.nodes, address, once, signal);
    if (record && record.summary !== summary) {
      const cause = `the id ${JSON.stringify(once)} stands for the ${record.summary}`;
      const error = new UsageError(`${cause}, not for the ${summary}; pass another id`);
      throw Object.assign(error, { code: "id_used" });
    }
    return record;
  }

  /** Makes a stored body known to `wait`, to the submitter, and to the reports of other calls. */
  private begin(
    { address, journal }: LockedAccount, record: ChangeRecord, isRepeat: boolean, mayRenew: boolean,
  ): Change {
    const sealed = { body: record.body, sequence: record.sequence, bytes: record.sealed };
    const signedAt = isRepeat ? undefined : Date.now();
    const change = { address, journal, record, sealed, signedAt, isRepeat, mayRenew };
    if (!record.settled) this.open.set(record.body, change);
    for (const body of [...this.open.keys()].slice(0, -OPEN_MAX)) this.open.delete(body);
    this.submitter.keep([sealed]);
    inFlight.add(record.body);
    return change;
  }

  private async submit(change: Change, signal: AbortSignal): Promise<void> {
    const { address, record, signedAt } = change;
    if (!signedAt && !record.settled) {
      const found = await examine(this.nodes, { ...record, address }, signal);
      // Another attachment would only get a misleading outcome.
      if (found.kind === "pruned") throw new PendingError(record.body, PRUNED);
      if (found.kind === "applied" || found.kind === "refused") {
        await this.close(change, found.settled);
      }
    }
    if (!change.record.settled) await this.submitter.submit([change.sealed], signal).next();
    change.isSent = true;
  }

  private async follow(change: Change, signal: AbortSignal): Promise<Settled> {
    const { address, record, signedAt } = change;
    const settled = await this.settle({ ...record, address, signedAt }, signal);
    await this.close(change, settled);
    return settled;
  }

  /** Waits until a body is applied or refused. The node supplies the fields that `known` lacks. */
  private async settle(
    known: Partial<Subject> & { body: string }, signal: AbortSignal,
  ): Promise<Settled> {
    const { body } = known;
    for (let count = 0; count < CHECKS_MAX; count++) {
      if (count > 0) await sleep(PAUSE_MS, signal);
      const status = await this.submitter.settle(body, signal);
      const { isConclusive, isRevocable } = await call("status", status);
      const { issuer: address, sequence, expires } = status;
      const subject = { address, sequence, expires, ...known };
      // Without a reader token, a node shows only the outcome of another client's body.
      if (!subject.address && isRevocable) throw withoutEffect(body, status.outcome, "open");
      if (!subject.address || isConclusive) return essence(status);
      const found = await examine(this.nodes, subject, signal);
      if (found.kind === "applied" || found.kind === "refused") return found.settled;
      if (found.kind === "obstructed") throw withoutEffect(body, found.settled.outcome, "open");
      if (found.kind === "pruned") throw new PendingError(body, PRUNED);
    }
    throw new PendingError(body, "the nodes disagree");
  }

  private async close({ journal, record }: Change, settled: Settled): Promise<void> {
    record.settled = settled;
    this.open.delete(record.body);
    await journal?.close(record);
  }

  /** Gives each error after the signature the id and the state of the body. */
  private classify(change: Change, error: unknown): unknown {
    const { record: { body }, sealed, signedAt, isSent } = change;
    if (error instanceof PendingError || (isDeclined(error) && error.result)) return error;
    if (isDeclined(error) && signedAt && !this.submitter.mayHaveArrived(sealed) && !isSent) {
      return Object.assign(error, { body, result: "open" });
    }
    return new PendingError(body, error);
  }
}

async function signRecord(
  { sign }: LockedAccount, { draft, expires, summary }: Payment, once: string | undefined,
): Promise<ChangeRecord> {
  const [{ body, sequence, bytes }] = await sign([draft]) as [Sealed];
  return { body, sequence, expires, summary, once, sealed: bytes };
}

async function requireApplied(body: string, { commit = 0, outcome }: Settled): Promise<Applied> {
  if ((await call("status", { outcome })).isApplied) return { body, commit };
  throw withoutEffect(body, outcome, "refused");
}
