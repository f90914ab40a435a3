// Poster: assigns sequences to the drafts of one key, in the order of the calls.
//
// Invariant: the counter is stored, under the lock of the key, before a body leaves. Sequence 0
// needs no counter: the registration has the same bytes each time.

import type { Account } from "./api.js";
import { abortable, sleep } from "./backoff.js";
import { fromHex } from "./bytes.js";
import type { Counter } from "./counter.js";
import type { PostOptions } from "./draft.js";
import { PendingError, RefusedError, UsageError, isTransient } from "./errors.js";
import { type Journal, reportOpen } from "./journal.js";
import type { Key } from "./key.js";
import type { Nodes } from "./nodes.js";
import { refusalOfPost } from "./publishing.js";
import type { ReadingOutcomes } from "./reading-outcomes.js";
import type { Posted, Submitter } from "./submitter.js";
import { type Sealed, type Signer, call } from "./wasm.js";

/** The stream of some drafts, with the options of their call. */
interface Target extends Pick<PostOptions, "public" | "signal"> {
  stream: string;
}

interface Job extends Target {
  draft: string;
  resolve(posted: Posted): void;
  reject(error: unknown): void;
}

/** An account whose key is locked. */
export interface LockedAccount {
  address: string;
  /** Missing for a key without a file. */
  journal?: Journal;
  /** Stores the next sequence, and signs the drafts. */
  sign(drafts: string[]): Promise<Sealed[]>;
}

/** Bodies per lock and request. So many of the longest bodies fit into the node's 1 MiB. */
const BATCH_MAX = 32;

/** Size of the waiting drafts beyond which a post is refused. */
const QUEUE_BYTES_MAX = 128 << 20;

/** Time in which a registration at another node arrives, as for the commands. */
const REGISTRATION_TIME_MS = 3_000;

export class Poster {
  private readonly queue: Job[] = [];
  private queueBytes = 0;
  private isDraining = false;
  private hasReported = false;
  /** Streams that need no further check. The ledger may not show their readings yet. */
  private readonly published = new Set<string>();

  constructor(
    private readonly nodes: Nodes,
    private readonly submitter: Submitter,
    private readonly outcomes: ReadingOutcomes,
    private readonly key: () => Promise<Key>,
  ) {}

  async address(signal?: AbortSignal): Promise<string> {
    const { id, account } = await this.key();
    return call("address", { id, account, prefix: (await this.nodes.network(signal)).prefix });
  }

  /** The key with its account, for signatures that need no sequence. */
  async signer(signal?: AbortSignal): Promise<Signer> {
    const { network } = await this.nodes.network(signal);
    return { key: (await this.key()).secret(), address: await this.address(signal), network };
  }

  /** Gives the public key to a node that began at a snapshot, or that a restore has set back. */
  async supplyKey(signal?: AbortSignal): Promise<boolean> {
    const path = `/v1/accounts/${await this.address(signal)}/key`;
    try {
      await this.nodes.json({ path, body: fromHex((await this.key()).publicKey()), signal });
      return true;
    } catch (error) {
      if (error instanceof RefusedError) return this.registerAgain(signal);
      throw error;
    }
  }

  post(draft: string, target: Target): Promise<Posted> {
    this.requireRoom();
    return abortable(this.enqueue(draft, target), target.signal);
  }

  /** Runs `work` under the lock of the key. `reports`: first warns of bodies left open. */
  async lock(
    work: (account: LockedAccount) => Promise<void>, reports: boolean, signal?: AbortSignal,
  ): Promise<void> {
    signal?.throwIfAborted();
    const key = await this.key();
    const { genesis } = await this.nodes.network(signal);
    const signer = await this.signer(signal);
    const { address } = signer;
    const journal = key.journal?.(genesis, address);
    await key.lock(genesis, async (counter) => {
      if (journal && reports) await reportOpen(journal, this.nodes, address, signal);
      this.hasReported = true;
      const sign = async (drafts: string[]) => {
        const first = await this.nextSequence(key, signer, counter, signal);
        await counter.store(first + drafts.length);
        return call("seal", { signer, first, drafts });
      };
      await work({ address, journal, sign });
    }, signal);
  }

  postAll(drafts: string[], target: Target): Promise<Posted[]> {
    this.requireRoom();
    const posted = drafts.map((draft) => this.enqueue(draft, target));
    return abortable(Promise.all(posted), target.signal);
  }

  private requireRoom(): void {
    if (this.queueBytes > QUEUE_BYTES_MAX) {
      throw new UsageError(`${this.queue.length} posts are waiting; await some of them first`);
    }
  }

  private enqueue(draft: string, target: Target) {
    return new Promise<Posted>((resolve, reject) => {
      this.queue.push({ ...target, draft, resolve, reject });
      this.queueBytes += draft.length;
      if (!this.isDraining) void this.drain();
    });
  }

  private async drain(): Promise<void> {
    this.isDraining = true;
    const refusals = new Map<string, UsageError>();
    while (this.queue[0]) {
      const { signal } = this.queue[0];
      const end = this.queue.findIndex((job, at) => at === BATCH_MAX || job.signal !== signal);
      const jobs = this.take(end < 0 ? BATCH_MAX : end);
      try {
        const admitted = await this.admit(jobs, refusals);
        const send = (account: LockedAccount) => this.send(admitted, account, signal);
        if (admitted.length > 0) await this.lock(send, !this.hasReported, signal);
      } catch (error) {
        // The waiting posts would fail too, each batch after its own timeout.
        const waiting = signal?.aborted ? [] : this.take(Infinity);
        for (const job of jobs.concat(waiting)) job.reject(error);
      }
    }
    this.isDraining = false;
  }

  /** Rejects the jobs whose stream is not known to be public, and returns the others. */
  private async admit(jobs: Job[], refusals: Map<string, UsageError>): Promise<Job[]> {
    const admitted = [];
    for (const job of jobs) {
      const { stream, signal } = job;
      if (job.public === true) this.published.add(stream);
      if (!this.published.has(stream)) {
        const refusal = refusals.get(stream)
          ?? await refusalOfPost(this.nodes, stream, await this.address(signal), signal);
        if (refusal) {
          refusals.set(stream, refusal);
          job.reject(refusal);
          continue;
        }
        this.published.add(stream);
      }
      admitted.push(job);
    }
    return admitted;
  }

  private take(count: number): Job[] {
    const jobs = this.queue.splice(0, count);
    for (const { draft } of jobs) this.queueBytes -= draft.length;
    return jobs;
  }

  /** Registers an account whose registration a restore has undone. Returns whether it was so. */
  private async registerAgain(signal?: AbortSignal): Promise<boolean> {
    const signer = await this.signer(signal);
    const isUnregistered = async () => {
      const path = `/v1/accounts/${signer.address}`;
      const { exists, next, key } = await this.nodes.json<Account>({ path, signal });
      return exists && next === 0 && key === (await this.key()).id;
    };
    if (!await isUnregistered()) return false;
    await sleep(REGISTRATION_TIME_MS, signal);
    if (await isUnregistered()) {
      await this.submitter.execute(await call("register", signer), signal);
    }
    return true;
  }

  /** Registers the account if needed. The node also knows the sequences of other machines. */
  private async nextSequence(key: Key, signer: Signer, counter: Counter, signal?: AbortSignal) {
    const ask = () => this.nodes.json<Account>({ path: `/v1/accounts/${signer.address}`, signal });
    let account = await ask();
    if (account.key !== key.id) {
      const cause = `key ${key.id} is not in force for ${signer.address}`;
      throw new RefusedError("bad_key", `${cause}; use the current key of the account`);
    }
    // With a counter and without the key at this node, the registration is in flight elsewhere.
    if (account.next === 0 && (counter.next === 0 || account.registered)) {
      const registration = await call("register", signer);
      const { outcome, isApplied } = await this.submitter.execute(registration, signal)
        .catch((error) => {
          if (!(error instanceof PendingError)) throw error;
          throw new RefusedError("late", "the account was not registered in time; call again");
        });
      account = await ask();
      if (account.next === 0 && !isApplied) {
        throw new RefusedError(outcome.code, `cannot register the account: ${outcome.detail}`);
      }
    }
    const next = Math.max(await call("nextSequence", { ...account, counter: counter.next }), 1);
    if (!Number.isSafeInteger(next + BATCH_MAX)) {
      throw new UsageError(`the sequences of ${signer.address} exceed 2^53; use another client`);
    }
    return next;
  }

  private async send(jobs: Job[], { address, sign }: LockedAccount, signal?: AbortSignal) {
    const bodies = await sign(jobs.map(({ draft }) => draft));
    const first = bodies[0]?.sequence ?? 0;
    try {
      for await (const posted of this.submitter.submit(bodies, signal)) {
        this.outcomes.add(address, posted);
        jobs[posted.sequence - first]?.resolve(posted);
      }
    } catch (error) {
      for (const [at, sealed] of bodies.entries()) {
        const isPending = isTransient(error) || this.submitter.mayHaveArrived(sealed);
        if (isPending) jobs[at]?.reject(new PendingError(sealed.body, error));
      }
      throw error;
    }
  }
}
