// Pauses between retries: exponential, with jitter and a deadline.

import { RefusedError } from "./errors.js";

const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2_000;

export class Backoff {
  private readonly deadline: number;
  private pauseMs = PAUSE_MIN_MS;

  constructor(patienceMs: number, private readonly signal?: AbortSignal) {
    this.deadline = performance.now() + patienceMs;
  }

  /** Waits for the next try. Throws `error` if that try would begin after the deadline. */
  async pause(error: unknown): Promise<void> {
    const askedMs = error instanceof RefusedError ? error.retryAfterMs : undefined;
    const pauseMs = askedMs ?? this.pauseMs * (1 - Math.random() / 2);
    this.pauseMs = Math.min(2 * this.pauseMs, PAUSE_MAX_MS);
    if (performance.now() + pauseMs > this.deadline) throw error;
    await sleep(pauseMs, this.signal);
  }
}

export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, ms)));
  await abortable(elapsed, signal).finally(() => clearTimeout(timer));
}

/** A signal that follows the caller's, and also aborts `ms` after `start`. Call `end` at last. */
export class TimeLimit {
  private readonly controller = new AbortController();
  readonly signal = this.controller.signal;
  private timer?: ReturnType<typeof setTimeout>;
  private readonly follow = () => this.controller.abort(this.outer?.reason);

  constructor(private readonly ms: number | undefined, private readonly outer?: AbortSignal) {
    if (outer?.aborted) this.follow();
    outer?.addEventListener("abort", this.follow);
  }

  start(): void {
    if (this.ms === undefined) return;
    const abort = () => this.controller.abort(new Error(`no outcome within ${this.ms} ms`));
    // A longer delay would overflow, and run at once.
    this.timer ??= setTimeout(abort, Math.min(this.ms, 2 ** 31 - 1));
  }

  end(): void {
    clearTimeout(this.timer);
    this.outer?.removeEventListener("abort", this.follow);
  }
}

/** Waits for `work` or for `signal`. The work itself continues. */
export function abortable<T>(work: Promise<T>, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}
