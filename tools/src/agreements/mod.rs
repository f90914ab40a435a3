//! Agreements for `weft agree` and `weft verify`: their rules, texts and saved proofs.

pub(crate) mod rules;
pub(crate) mod saved;
pub(crate) mod source;
pub(crate) mod step_text;
pub(crate) mod view;
