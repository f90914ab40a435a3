// Client of the Weft ledger. This file is the entry for browsers; node/index.ts adds files.

export type { BuyOptions, PaidReading } from "./buy.js";
export { Client, type ClientOptions } from "./client.js";
export { type CommandOptions, type CommandReport, sendCommand } from "./command.js";
export { toCsv } from "./csv.js";
export type { PostManyOptions, PostOptions, Value } from "./draft.js";
export type { ChangeResult } from "./errors.js";
export {
  NotFoundError, PendingError, ProofError, RefusedError, UnreachableError, UnsupportedError,
  UsageError, WeftError,
} from "./errors.js";
export type { FollowOptions } from "./follow.js";
export type { CallOptions } from "./http.js";
export { Key } from "./key.js";
export { type Bill, type BillOptions, type BillRow, billToCsv } from "./market/bill.js";
export type { Currency } from "./market/currency.js";
export type { PaymentProof, PaymentProofOptions } from "./market/customer.js";
export type { Offer, OfferOptions } from "./market/offers.js";
export type { Bought, PurchaseOptions, Quote, Refund, TrustOptions } from "./market/purchase.js";
export type { StoreOptions } from "./market/stores.js";
export type { SubscribeOptions } from "./market/subscription.js";
export type { PeriodOptions } from "./market/times.js";
export type { NameOptions, Omission } from "./names.js";
export type { SendOptions, Sent } from "./payments.js";
export type { ReadOptions, Stream } from "./query.js";
export {
  type CountedReading, type Interval, type ProvenRange, type RangeCheck, type RangeOptions,
  type RangeSummary, verifyRange,
} from "./range.js";
export type { Content, FollowedReading, Reading } from "./reading.js";
export type { SelectorOptions } from "./selector.js";
export type { Series, SeriesOptions, Summary } from "./series.js";
export { type SitePayment, type SitePaymentOptions, sendFromSite } from "./site.js";
export type { Statement, StatementEntry, StatementOptions } from "./statement.js";
export type { Applied, Posted } from "./submitter.js";
export { type Payment, type ProofOptions, type Proven, verify } from "./verify.js";
