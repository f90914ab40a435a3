//! Calls for counted streams: `count_streams` and `end_counts`.

use serde::Deserialize;
use weft_sdk::{Client, CountOptions, Error, StreamCount};

#[derive(Deserialize)]
pub(crate) struct Args {
    streams: Vec<String>,
    options: CountOptions,
}

impl Args {
    pub(crate) async fn start(&self, client: &Client) -> Result<Vec<StreamCount>, Error> {
        client.count_streams(&self.names(), &self.options).await
    }

    pub(crate) async fn end(&self, client: &Client) -> Result<Vec<StreamCount>, Error> {
        client.end_counts(&self.names(), &self.options).await
    }

    fn names(&self) -> Vec<&str> {
        self.streams.iter().map(String::as_str).collect()
    }
}
