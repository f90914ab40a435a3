// Bill of a buyer: its payments by month of delivery, seller and stream, from its own records.

import { toCsvLine } from "../csv.js";
import { UsageError } from "../errors.js";
import { call } from "../wasm.js";
import { Channels, type Ledger } from "./channels.js";
import { fetchCurrency } from "./currency.js";
import { RecordKeeper } from "./record.js";
import { type StoreOptions, Stores } from "./stores.js";
import type { PurchaseRecord } from "./types.js";

export interface BillOptions extends StoreOptions {
  /** One month in UTC, such as `"2027-01"`. Default: all. */
  month?: string;
}

export interface Bill {
  account: string;
  currency?: string;
  /** Sorted by month, partner and stream. */
  rows: BillRow[];
}

/** Amounts are base units. Purchases of an earlier release can lack the optional fields. */
export interface BillRow {
  month?: string;
  partner?: string;
  /** Set this field to name the partner in the CSV. */
  partnerName?: string;
  stream: string;
  unit?: string;
  quantity?: bigint;
  unitPrice?: bigint;
  amount: bigint;
  /** Part of the amount whose readings have not arrived. */
  undelivered: bigint;
  /** Part of the amount that has returned, because the seller did not claim it. */
  lapsed: bigint;
  /** Part of the amount for which the ledger has shown no claim. */
  unconfirmed: bigint;
}

/** The columns of `weft market bill --csv`. */
const HEADER = "month,side,account,partner,partner_name,stream,unit,quantity,unit_price,amount," +
  "currency,undelivered,lapsed,unconfirmed\n";

export async function bill(ledger: Ledger, options: BillOptions): Promise<Bill> {
  const { month, signal } = options;
  if (month !== undefined && !/^\d{4}-(0[1-9]|1[0-2])$/.test(month)) {
    throw new UsageError(`invalid month ${month}; pass a year and a month, such as "2027-01"`);
  }
  const stores = await Stores.of(ledger, options);
  const records = [];
  for (const { name } of await stores.list()) {
    const keeper = new RecordKeeper(await stores.open(name, "read", signal));
    await new Channels(ledger, keeper, signal).updateTally().finally(keeper.store.close);
    records.push(keeper.record);
  }
  const lines = await call("billSum", {
    lines: records.flatMap((record) => record.bill ?? []),
    tallies: records.flatMap(({ channel }) => channel?.tally ?? []),
  });
  const { prefix } = await ledger.nodes.network(signal);
  const rows = records.flatMap(unbilledRows);
  for (const line of lines) rows.push(await toRow(line, prefix));
  return {
    account: stores.address,
    currency: (await fetchCurrency(ledger.nodes, signal)).name,
    rows: month ? rows.filter((row) => row.month === month) : rows,
  };
}

/** Returns the table of a bill. No spreadsheet executes its text. */
export async function billToCsv({ account, currency, rows }: Bill): Promise<string> {
  let text = HEADER;
  for (const row of rows) {
    const cells = [
      row.month, "bought", account, row.partner, row.partnerName, row.stream, row.unit,
      row.quantity, row.unitPrice, row.amount, currency, row.undelivered, row.lapsed,
      row.unconfirmed,
    ];
    text += await toCsvLine(cells.map((cell) => String(cell ?? "")));
  }
  return text;
}

async function toRow(line: string, prefix: string): Promise<BillRow> {
  const { month, partner, stream, unit, price, ...ticks } =
    await call("billLine", { line, prefix });
  const unitPrice = BigInt(price);
  return {
    month: month ?? undefined, partner, stream, unit, unitPrice,
    quantity: BigInt(ticks.paid),
    amount: unitPrice * BigInt(ticks.paid),
    undelivered: unitPrice * BigInt(ticks.undelivered),
    lapsed: unitPrice * BigInt(ticks.lapsed),
    unconfirmed: unitPrice * BigInt(ticks.unconfirmed),
  };
}

/** The payments of an earlier release, which has stored only their sum. */
function unbilledRows(record: PurchaseRecord): BillRow[] {
  const { stream = "", spent, billed = "0", channel, terms } = record;
  let amount = BigInt(spent) - BigInt(billed);
  if (channel && !channel.tally) amount += BigInt(channel.price) * BigInt(channel.counter.paid);
  if (amount === 0n) return [];
  const row = { stream, amount, undelivered: 0n, lapsed: 0n, unconfirmed: amount };
  if (!terms) return [row];
  const unitPrice = BigInt(terms.price);
  const quantity = amount / unitPrice;
  return [{ ...row, partner: terms.seller, unit: terms.unit, unitPrice, quantity }];
}
