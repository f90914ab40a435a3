// Periods of purchases. A seller takes times as numbers, so no node can read their texts.

import { UsageError } from "../errors.js";
import type { Range } from "./types.js";

export interface PeriodOptions {
  /** Start, inclusive: a date, a Unix time, RFC 3339, or a span before now such as `"7d"`. */
  since?: Date | number | string;
  /** End, exclusive. Default: now. */
  until?: Date | number | string;
}

const SPANS_MS: Record<string, number> = { s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6_048e5 };

/** A smaller Unix time counts seconds. */
const MS_MIN = 1e11;

/** Start and end in ms since the Unix epoch; nothing without both. */
export function toPeriod({ since, until }: PeriodOptions): Range | undefined {
  if (since === undefined && until === undefined) return undefined;
  const now = Date.now();
  const period: Range = [toTime("since", since ?? 0, now), toTime("until", until ?? "now", now)];
  if (period[0] < period[1]) return period;
  throw new UsageError("the period is empty; set until after since");
}

export function toTime(name: string, time: Date | number | string, now: number): number {
  const ms = Math.floor(time instanceof Date ? time.getTime() : parse(String(time).trim(), now));
  if (Number.isSafeInteger(ms)) return Math.max(ms, 0);
  const forms = `a Date, "2026-12-15", "2026-12-15T14:00Z" or "7d"`;
  throw new UsageError(`invalid ${name} ${String(time)}; pass ${forms}`);
}

function parse(text: string, now: number): number {
  if (text.toLowerCase() === "now") return now;
  if (/^(0|\d{9,}(\.\d+)?)$/.test(text)) return Number(text) * (Number(text) < MS_MIN ? 1_000 : 1);
  const [, count, unit = ""] = /^-?(\d+) ?([smhdw])( ago)?$/.exec(text) ?? [];
  if (count) return now - Number(count) * (SPANS_MS[unit] ?? NaN);
  const date = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d[\d:.]*) ?(Z|[+-]\d\d:\d\d)?)?$/i.exec(text);
  // `Date.parse` would take the 31st of each month.
  if (!date?.[1] || new Date(date[1]).getUTCDate() !== Number(date[1].slice(-2))) return NaN;
  return Date.parse(`${date[1]}T${date[2] ?? "00:00"}${date[3] ?? "Z"}`);
}
