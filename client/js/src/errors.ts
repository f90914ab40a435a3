// Errors. Programs act on the class and on `code`; the message is for people.

import type { Outcome } from "./api.js";

/** An open body may have taken effect, or still can. A refused body never takes effect. */
export type ChangeResult = "refused" | "open";

/** Base of all errors of this package. An aborted call throws the reason of its signal instead. */
export class WeftError extends Error {
  override name = "WeftError";
  /** The state of the call's signed body. Missing if the call failed before a node got a body. */
  declare result?: ChangeResult;
  /** The id of that body. */
  declare readonly body?: string;

  /** @param code The code of the API or of the ledger's outcome, where one exists. */
  constructor(readonly code: string, message: string, options?: { cause?: unknown }) {
    super(message, options);
  }
}

/** An argument or a file is invalid. Nothing was signed. */
export class UsageError extends WeftError {
  override name = "UsageError";

  constructor(message: string) {
    super("usage", message);
  }
}

/** This package lacks an ability that the other clients have. Nothing was signed. */
export class UnsupportedError extends UsageError {
  override name = "UnsupportedError";
  override readonly code = "unsupported";

  constructor(ability: string, command: string) {
    super(`this package does not support ${ability}; use \`${command}\`, Python or Rust`);
  }
}

/** No node answered, or no seller. */
export class UnreachableError extends WeftError {
  override name = "UnreachableError";

  constructor(
    url: string, cause: unknown,
    next = "check the address and the node; a web page also needs api.cors_origins",
  ) {
    super("unreachable", `cannot reach ${url}: ${describe(cause)}; ${next}`, { cause });
  }
}

/** A signed body may still take effect. Call `Client.wait(body)`, or repeat an equal `send`. */
export class PendingError extends WeftError {
  override name = "PendingError";
  override result: ChangeResult = "open";

  constructor(override readonly body: string, cause: unknown) {
    const next = "call wait() with this id, or repeat a payment without `again`";
    super("late", `body ${body} has no known outcome: ${describe(cause)}; ${next}`, { cause });
  }
}

/** A node or the ledger refused the request. */
export class RefusedError extends WeftError {
  override name = "RefusedError";

  /** @param status The HTTP status; missing for an outcome of the ledger. */
  constructor(
    code: string, message: string, readonly status?: number, readonly retryAfterMs?: number,
  ) {
    super(code, message);
  }
}

/** The node lacks the requested item. */
export class NotFoundError extends RefusedError {
  override name = "NotFoundError";

  constructor(code: string, message: string) {
    super(code, message, 404);
  }
}

/** A proof is invalid, or shows no statement of the issuer that its body names. */
export class ProofError extends WeftError {
  override name = "ProofError";

  constructor(cause: string) {
    super("invalid_proof", `invalid proof: ${cause}; do not rely on its content`);
  }
}

/** The error for a body with another outcome than `applied`, or that a node has declined. */
export function withoutEffect(body: string, { code, detail }: Outcome, result: ChangeResult) {
  const yet = result === "open" ? " so far, but can be submitted again until it expires" : "";
  const error = new RefusedError(code, `body ${body} had no effect${yet}: ${detail}`);
  return Object.assign(error, { body, result });
}

/** Whether a node itself has declined a request. A proxy sends no code. */
export function isDeclined(error: unknown): error is RefusedError {
  if (!(error instanceof RefusedError) || error.code === "refused") return false;
  return error.status !== 404 && (error.status ?? 0) < 500;
}

/** Whether a retry can help. */
export function isTransient(error: unknown): error is UnreachableError | RefusedError {
  if (!(error instanceof RefusedError)) return error instanceof UnreachableError;
  return error.status === 429 || (error.status ?? 0) >= 500;
}

/** Whether an error of this package or of the operating system has one of `codes`. */
export function hasCode(error: unknown, ...codes: string[]): boolean {
  return error instanceof Error && "code" in error && codes.includes(String(error.code));
}

/** The innermost message: `fetch` hides the cause behind "fetch failed". */
export function describe(error: unknown): string {
  return error instanceof Error ? describe(error.cause ?? "") || error.message : String(error);
}
