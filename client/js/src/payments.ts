// Payments: stores a signed body, sends it, and waits until it is applied, refused or open.
//
// Invariants: a payment of a key file is on disk before it is sent. It is reported as refused only
// if it can never take effect. Each other failure after the signature is open, and names the body.

import { TimeLimit, abortable, sleep } from "./backoff.js";
import { toBytes } from "./bytes.js";
import { type Settled, type Subject, essence, examine } from "./delivery.js";
import type { Payment } from "./draft.js";
import { PendingError, UsageError, isDeclined, withoutEffect } from "./errors.js";
import { type ChangeRecord, type Journal, inFlight } from "./journal.js";
import type { Nodes } from "./nodes.js";
import type { LockedAccount, Poster } from "./poster.js";
import type { Applied, Posted, Submitter } from "./submitter.js";
import { type Sealed, call } from "./wasm.js";

interface Change {
  address: string;
  journal?: Journal;
  record: ChangeRecord;
  sealed: Sealed;
  /** Missing if an earlier call has signed the body. */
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
    private readonly timeoutMs?: number,
  ) {}

  async send(payment: Payment, once?: string, outer?: AbortSignal): Promise<Posted & Applied> {
    const limit = new TimeLimit(this.timeoutMs, outer);
    const { signal } = limit;
    let change = undefined as Change | undefined;
    const post = async (account: LockedAccount) => {
      change = await this.prepare(account, payment, once, signal);
      inFlight.add(change.record.body);
      limit.start();
      await this.submit(change, signal);
    };
    try {
      const posted = this.turn.then(() => this.poster.lock(post, true, signal));
      this.turn = posted.catch(() => undefined);
      await abortable(posted, signal);
      const { record } = change as Change;
      const settled = record.settled ?? await this.follow(change as Change, signal);
      const { body, commit } = await requireApplied(record.body, settled);
      return { id: settled.id ?? "", body, sequence: record.sequence, commit };
    } catch (error) {
      throw change ? this.classify(change, error) : error;
    } finally {
      if (change) inFlight.delete(change.record.body);
      limit.end();
    }
  }

  /** Waits for a body of any client. */
  async wait(body: string, outer?: AbortSignal): Promise<Applied> {
    const limit = new TimeLimit(this.timeoutMs, outer);
    limit.start();
    try {
      const change = this.open.get(body);
      if (change) {
        // The node may have pruned the body since the last call.
        Object.assign(change, { signedAt: undefined, isSent: true });
        return await requireApplied(body, await this.follow(change, limit.signal));
      }
      return await requireApplied(body, await this.settle({ body }, limit.signal));
    } catch (error) {
      throw limit.signal.aborted && !outer?.aborted ? new PendingError(body, error) : error;
    } finally {
      limit.end();
    }
  }

  /** Finds the body of an earlier call with the id `once`, or signs and stores a new one. */
  private async prepare(
    { address, journal, sign }: LockedAccount,
    { draft, expires, summary }: Payment,
    once: string | undefined,
    signal: AbortSignal,
  ): Promise<Change> {
    let record = once === undefined ? undefined : await findRecord(journal, once, summary);
    const signedAt = record ? undefined : Date.now();
    if (!record) {
      const [{ body, sequence, bytes }] = await sign([draft]) as [Sealed];
      record = { body, sequence, expires, summary, once, sealed: bytes };
      await journal?.store(record);
    }
    // The caller has left with the reason of its signal, which says that nothing was sent.
    signal.throwIfAborted();
    const sealed = { body: record.body, sequence: record.sequence, bytes: record.sealed };
    const change = { address, journal, record, sealed, signedAt };
    if (!record.settled) this.open.set(record.body, change);
    for (const body of [...this.open.keys()].slice(0, -OPEN_MAX)) this.open.delete(body);
    this.submitter.keep([sealed]);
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

async function findRecord(journal: Journal | undefined, once: string, summary: string) {
  const bytes = typeof once === "string" ? toBytes(once).length : 0;
  if (bytes < 1 || bytes > ID_BYTES_MAX) {
    throw new UsageError(`invalid once; pass a string of 1 to ${ID_BYTES_MAX} bytes`);
  }
  if (!journal) throw new UsageError("once needs a record on disk; pass the path of a key file");
  const record = await journal.find(once);
  if (record && record.summary !== summary) {
    const cause = `the id ${JSON.stringify(once)} stands for the ${record.summary}`;
    const error = new UsageError(`${cause}, not for the ${summary}; pass another id`);
    throw Object.assign(error, { code: "id_used" });
  }
  return record;
}

async function requireApplied(body: string, { commit = 0, outcome }: Settled): Promise<Applied> {
  if ((await call("status", { outcome })).isApplied) return { body, commit };
  throw withoutEffect(body, outcome, "refused");
}
