// Findings: decides from the answers of a node whether a signed body can still take effect.
//
// The rule is that of client/sdk/src/session/finding.rs. Invariant: a missing body proves nothing.

import type { Account, BodyStatus, HistoryPage, Outcome, Status } from "./api.js";
import { NotFoundError } from "./errors.js";
import type { Nodes } from "./nodes.js";
import { call } from "./wasm.js";

/** A status that can never change. Without an attachment, it has only the outcome. */
export type Settled = Partial<BodyStatus> & { outcome: Outcome };

export type Finding =
  | { kind: "settled"; settled: Settled }
  | { kind: "open" }
  /** The ledger refused the body without using its sequence, so another attachment can apply. */
  | { kind: "revocable"; outcome: Outcome }
  /** The sequence is used, and the node cannot tell by which body. */
  | { kind: "pruned" };

export interface Subject {
  address: string;
  body: string;
  sequence: number;
  expires: number;
  /** This client has just signed the body, so no pruned attachment of the body exists. */
  isNew: boolean;
}

/** Whether a change of the key or of the members can let the same body apply. */
export function isRevocable({ code }: Outcome): boolean {
  return code === "bad_key" || code === "not_member";
}

/** The outcome, unless another attachment is due. */
export async function settledOutcome(status?: BodyStatus): Promise<Outcome | undefined> {
  const outcome = status?.outcome;
  return outcome && await call("isSettled", outcome.code) ? outcome : undefined;
}

/** The status, if it alone shows that the sequence is used, by this body or a known other one. */
export async function conclude(status?: BodyStatus): Promise<Settled | undefined> {
  const outcome = await settledOutcome(status);
  if (!status || !outcome || isRevocable(outcome) || outcome.code === "expired") return undefined;
  return outcome.code === "seq_used" && !status.winner ? undefined : essence(status, outcome);
}

/** Examines a body without waiting. */
export async function inspect(
  nodes: Nodes, subject: Subject, signal?: AbortSignal,
): Promise<Finding> {
  const { address, body, sequence, expires, isNew } = subject;
  // In this order, a later answer of one node includes what an earlier one shows.
  const { finality } = await nodes.json<Status>({ path: "/v1/status", signal });
  const account = await nodes.json<Account>({ path: `/v1/accounts/${address}`, signal });
  let isPruned = false;
  const status = await nodes.json<BodyStatus>({ path: `/v1/bodies/${body}`, signal })
    .catch((error): undefined => {
      if (!(error instanceof NotFoundError)) throw error;
      isPruned = error.code === "pruned";
    });
  const conclusive = await conclude(status);
  if (conclusive) return { kind: "settled", settled: conclusive };
  const outcome = await settledOutcome(status);
  const known = status && outcome && essence(status, outcome);
  const isSkipped = account.gaps.some(({ first, end }) => first <= sequence && sequence < end);
  if (sequence < account.consumed && !isSkipped) {
    const isCertain = known && (isNew || known.outcome.code === "not_member");
    const settled = isCertain ? known : await findInHistory(nodes, subject, signal);
    return settled ? { kind: "settled", settled } : { kind: isPruned || known ? "pruned" : "open" };
  }
  if (account.commit < Math.max(finality.committed, status?.commit ?? 0)) return { kind: "open" };
  if (expires > 0 && expires <= finality.time) {
    const expired = { outcome: { code: "expired", detail: "expired before it was ordered" } };
    return { kind: "settled", settled: known ?? expired };
  }
  return outcome && isRevocable(outcome) ? { kind: "revocable", outcome } : { kind: "open" };
}

/** The result of a body, if the node shows the body that used its sequence. */
async function findInHistory(
  nodes: Nodes, { address, body, sequence }: Subject, signal?: AbortSignal,
): Promise<Settled | undefined> {
  const path = `/v1/accounts/${address}/history`;
  const request = { path, query: { after: sequence, limit: 1 }, signal };
  const entry = (await nodes.json<HistoryPage>(request).catch(() => undefined))?.bodies[0];
  if (!entry?.outcome || entry.sequence !== sequence) return undefined;
  if (entry.body === body) return essence(entry, entry.outcome);
  return { outcome: { code: "seq_used", detail: "another transaction used the sequence" } };
}

function essence({ id, state, commit, leaf, winner }: BodyStatus, outcome: Outcome): Settled {
  return { id, state, commit, leaf, winner, outcome };
}
