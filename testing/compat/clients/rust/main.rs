//! A program that was written against the Rust API of ccb3971: `weft-compat-client URL FOLDER`.
//!
//! Do not adapt it to a change: the packages keep it working, with old names as aliases. It talks
//! to the node at URL and reads the files of the sample in FOLDER.

mod device;
mod files;
mod host;
mod names;

use std::{env::args, error::Error, path::PathBuf};

type Outcome = Result<(), Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let (url, folder) = args().nth(1).zip(args().nth(2)).ok_or("name a URL and a folder")?;
    let folder = PathBuf::from(folder);
    let proof = host::post_and_follow(&url).await?;
    host::read(&url).await?;
    files::verify(&url, &proof).await?;
    files::open(&url, &folder).await?;
    device::seal_and_attach(&url).await
}
