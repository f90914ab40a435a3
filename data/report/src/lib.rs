//! Report: one HTML file that shows a range proof to an auditor (docs/spec/report.md).
//!
//! ```text
//! settings   the choices of the author: period, series and limits
//! journal    the entries and streams of the journal of a site
//! log        decodes the entries of a proof to readings
//! figures    extremes, excursions, gaps and delays
//! review     the rules that format 2 adds: start, future and inserted readings, tolerance
//! evidence   the part of the ledger that a proof covers, and its signers
//! owner      the proved owner of the device
//! sensors    the keys that have signed the readings, and their manufacturers
//! incidents  the incidents and notes of the period, from the `journal` of a site
//! stamps     the time stamps of an outside authority
//! report     joins these, and states the verdict
//! required   whether the limits of an auditor were kept
//! findings   the sentences that a reader must not miss
//! document   the page, as a tree of `element`s with a `chart`
//! file       writes the page with its attachments, and verifies such a file
//! ```
//!
//! Invariant: each byte of a file follows from its attachments, on each machine and in each later
//! release. A verifier writes the file again and compares. So a change of any figure, word or style
//! needs a new format, or a new version of its rule, beside which the released ones stay.
//!
//! Left out on purpose: I/O and clocks, so that a browser runs the same code.

#![doc(hidden)]

mod chart;
mod document;
mod element;
mod error;
mod evidence;
mod figures;
pub mod file;
mod findings;
mod incidents;
pub mod journal;
pub mod log;
mod order;
mod owner;
mod report;
mod required;
mod review;
mod sensors;
mod settings;
pub mod stamp_list;
mod stamps;
#[cfg(test)]
mod tests;
pub mod text;

pub use self::{
    document::STYLE,
    element::Element,
    error::ReportError,
    evidence::Evidence,
    figures::{Figures, Series},
    file::Format,
    findings::{Finding, Tone},
    incidents::Journal,
    owner::Owner,
    report::Report,
    required::{RequiredLimits, Shortfall},
    review::Review,
    sensors::{SENSORS_MAX, Signatures},
    settings::{Choices, Period, ReportOptions, Settings},
    stamps::Stamps,
};
