// Statements: each credit, debit, lock and refund of an account.

import type { CallOptions } from "./http.js";
import type { Nodes } from "./nodes.js";
import { type RangeLimits, toParameter } from "./query.js";

export interface StatementOptions extends CallOptions, Pick<RangeLimits, "since" | "until"> {
  /** Address of the account. Default: the key's account. */
  account?: string;
  /** Address of the only partner. */
  partner?: string;
  /** The only cause, such as `transfer`, `channel` or `agreement`. */
  cause?: string;
}

export interface StatementEntry {
  /** Ledger time. */
  time: Date;
  commit: number;
  kind: "credit" | "debit" | "lock" | "refund";
  cause: string;
  amount: bigint;
  /** Change of the balance; 0 for a debit that a locked deposit has paid. */
  change: bigint;
  balance: bigint;
  partner: string | null;
  /** Id of the transfer, or of the object with the deposit. */
  id: string;
  reference: string | null;
}

export interface Statement {
  address: string;
  opening: bigint;
  closing: bigint;
  entries: StatementEntry[];
  /** The start of the statement, if the node lacks the start of the period. */
  prunedBefore?: Date;
}

type Amounts = "amount" | "change" | "balance";

interface Page {
  opening: string;
  closing: string;
  entries: (Omit<StatementEntry, Amounts | "time"> & Record<Amounts, string> & { time: number })[];
  pruned_before: number | null;
  next: string | null;
}

export async function fetchStatement(
  nodes: Nodes, address: string, { partner, cause, signal, ...period }: StatementOptions,
  token?: string,
): Promise<Statement> {
  const path = `/v1/accounts/${encodeURIComponent(address)}/statement`;
  const [since, until] = [period.since, period.until].map(toParameter);
  const request = { path, signal, ...(token && { token }) };
  const fetch = (after?: string) =>
    nodes.json<Page>({ ...request, query: { since, until, partner, cause, after } });
  const [first, entries] = [await fetch(), [] as StatementEntry[]];
  for (let page = first; ; page = await fetch(page.next ?? undefined)) {
    for (const { time, amount, change, balance, ...entry } of page.entries) {
      const amounts = { amount: BigInt(amount), change: BigInt(change), balance: BigInt(balance) };
      entries.push({ ...entry, ...amounts, time: new Date(time) });
    }
    if (page.next !== null) continue;
    const prunedBefore = first.pruned_before === null ? undefined : new Date(first.pruned_before);
    const [opening, closing] = [BigInt(first.opening), BigInt(page.closing)];
    return { address, opening, closing, entries, prunedBefore };
  }
}
