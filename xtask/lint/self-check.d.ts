// A type for data/report/src/self-check.js, which cannot change: its bytes are part of each report.
//
// That script writes `keyof SENTENCES` for a constant, where TypeScript 7 requires a type.

type SENTENCES = Record<"running" | "passed" | "failed" | "unable", string>;
