//! Posts readings, follows them as they become final, and reads them back.
//!
//! Beside `weft dev`: `cargo run -p weft-sdk --example readings`

use weft_sdk::{Client, Error, FollowOptions, ReadOptions, Settings};

const STREAM: &str = "example/temp";

#[tokio::main]
async fn main() -> Result<(), Error> {
    // Node and key are those of the command line: `WEFT_NODE`, `WEFT_KEY`, or the context.
    let client = Client::new(Settings::default())?;

    // `post` returns when a node has stored the reading, and `flush` when all took effect.
    client.post(STREAM, 21.4).await?;
    client.post(STREAM, 21.6).await?;
    client.flush().await?;

    let mut readings = client.read(STREAM, &ReadOptions::last(2)).await?;
    while let Some(reading) = readings.next().await? {
        println!("read {}", reading.decoded.text.unwrap_or_default());
    }

    // A follower returns each later reading once. Store its cursor to continue after a restart.
    let mut follower = client.follow(STREAM, &FollowOptions::default()).await?;
    client.post(STREAM, 21.9).await?;
    let reading = follower.next().await?;
    println!("followed {} at {}", reading.decoded.text.unwrap_or_default(), reading.cursor);
    Ok(())
}
