//! Agreements: their rules, sources and texts.

pub mod rules;
pub mod source;
pub mod step_text;
pub mod view;
