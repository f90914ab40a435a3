// Driver of the delivery machine: answers its questions about one body from a node.
//
// Invariant: this module makes requests, and api/delivery has each rule.

import type { Account, BodyStatus, HistoryPage, Outcome, Status } from "./api.js";
import { NotFoundError, RefusedError } from "./errors.js";
import type { Nodes } from "./nodes.js";
import { call } from "./wasm.js";

/** The status of a body that has an outcome. Without an attachment, it has nothing else. */
export type Settled = Partial<BodyStatus> & { outcome: Outcome };

/** A verdict of the machine. An obstructed body can take effect through another attachment. */
export type Finding =
  | { kind: "applied" | "refused" | "obstructed"; settled: Settled }
  | { kind: "open" | "pruned" };

export interface Subject {
  address: string;
  body: string;
  sequence: number;
  expires: number;
  sealed?: string;
  /** The time at which the running call has signed the body. */
  signedAt?: number;
}

/** Examines a body without waiting. */
export async function examine(
  nodes: Nodes, subject: Subject, signal?: AbortSignal,
): Promise<Finding> {
  const { address, body, sequence, expires, sealed, signedAt } = subject;
  const ageMs = signedAt === undefined ? undefined : Math.abs(Date.now() - signedAt);
  const path = `/v1/accounts/${address}`;
  let shown = undefined as BodyStatus | undefined;
  const questions = {
    lastCommit: async () => (await nodes.json<Status>({ path: "/v1/status", signal })).finality,
    async account() {
      const account = await nodes.json<Account>({ path, signal });
      return { ...account, isUsed: hasUsed(account, sequence) };
    },
    async body() {
      try {
        shown = await nodes.json<BodyStatus>({ path: `/v1/bodies/${body}`, signal });
        return shown;
      } catch (error) {
        if (!(error instanceof NotFoundError)) throw error;
        return { isPruned: error.code === "pruned" };
      }
    },
    async consumer() {
      const request = { path: `${path}/history`, query: { after: sequence, limit: 1 }, signal };
      try {
        const [entry] = (await nodes.json<HistoryPage>(request)).bodies;
        if (entry?.body !== body) return { isOther: entry?.sequence === sequence };
        shown = entry;
        return entry;
      } catch (error) {
        const status = error instanceof RefusedError && error.status;
        if (status === 401 || status === 403 || status === 404) return { isWithheld: true };
        throw error;
      }
    },
  };
  for (const answers: object[] = []; ;) {
    const step = await call("examine", { sequence, expires, sealed, ageMs, answers });
    switch (step.kind) {
      case "open":
      case "pruned":
        return { kind: step.kind };
      case "applied":
      case "obstructed":
        return { kind: step.kind, settled: essence(shown as Settled) };
      case "refused": {
        const { kind, ...outcome } = step;
        return { kind, settled: essence({ ...shown, outcome }) };
      }
      default:
        answers.push(await questions[step.kind]());
    }
  }
}

export function hasUsed({ consumed, gaps }: Account, sequence: number): boolean {
  return sequence < consumed && !gaps.some(({ first, end }) => first <= sequence && sequence < end);
}

/** The fields of a status that a journal stores. */
export function essence({ id, state, commit, leaf, winner, outcome }: Settled): Settled {
  return { id, state, commit, leaf, winner, outcome };
}
