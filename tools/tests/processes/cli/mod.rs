//! Tests of each command, with valid and invalid input.

mod bench;
mod benchmarks;
mod bundles;
mod contexts;
mod files;
mod foreign;
mod imports;
mod labels;
mod logs;
mod posts;
mod queries;
mod repeats;
mod results;
mod series;
mod shows;
#[cfg(target_os = "linux")]
mod terminal;
mod value;
