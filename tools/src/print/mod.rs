//! Texts that several commands print.

mod applied;
pub(crate) mod describe;
pub(crate) mod intervals;
pub(crate) mod list;
pub(crate) mod report;
pub(crate) mod retention;
pub(crate) mod statement;
pub(crate) mod table;
pub(crate) mod trace;

/// The number of a site's readings that are not proved yet.
pub(crate) fn waiting_text(readings: u64) -> String {
    match readings {
        1 => "1 reading waits for its proof".to_owned(),
        _ => format!("{readings} readings wait for their proof"),
    }
}
