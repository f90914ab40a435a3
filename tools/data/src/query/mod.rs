//! Queries on the tables of a history. Each one reads the files that the Delta log names.

mod file_rows;
pub(crate) mod proof;
pub(crate) mod readings;
#[cfg(feature = "sql")]
pub(crate) mod sql;

/// Refusal of a program without the feature `sql`.
#[cfg(not(feature = "sql"))]
pub(crate) mod sql {
    use crate::{failure::Failure, output::Output};

    pub(crate) async fn run(_: &weft_job::Sql, _: Output) -> Result<(), Failure> {
        let next =
            "run `cargo install --locked --path tools/data --features sql` in the source folder";
        Err(Failure::usage("this build of weft-data has no SQL").next(next))
    }
}
