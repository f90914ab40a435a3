//! Call `post`: posts a group of readings.

use serde::Deserialize;
use serde_json::json;
use weft_sdk::{Client, Error, Measurement, Posted};
use weft_text::parse::parse_content_type;

use super::caller::{Caller, HexBytes};

#[derive(Deserialize)]
pub(crate) struct Args {
    stream: String,
    /// Readings of the same input in earlier calls, for error messages.
    earlier: u64,
    #[serde(default)]
    batch: bool,
    #[serde(default)]
    public: bool,
    readings: Vec<GivenReading>,
}

#[derive(Deserialize)]
pub(crate) struct GivenReading {
    content: HexBytes,
    content_type: Option<String>,
    time: Option<String>,
}

/// Reports each acknowledged body with the number of its readings, also before an error.
pub(crate) async fn post(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let mut readings: Vec<_> =
        args.readings.into_iter().map(GivenReading::parse).collect::<Result<_, _>>()?;
    for reading in &mut readings {
        reading.public = args.public;
    }
    let mut posted = Vec::new();
    let first = args.earlier + 1;
    let result =
        client.post_numbered(&args.stream, &readings, first, args.batch, &mut posted).await;
    for shared in posted.chunk_by(|one, next| one.body == next.body) {
        let Posted { id, body, sequence, .. } = shared.first().expect("a group is not empty");
        let item = json!({
            "id": id.to_string(), "body": body.to_string(), "sequence": sequence.0,
            "readings": shared.len(),
        });
        caller.item(item).await?;
    }
    result
}

impl GivenReading {
    pub(crate) fn parse(self) -> Result<Measurement, Error> {
        let content_type = self.content_type.as_deref().map(parse_content_type).transpose();
        let mut reading = Measurement::new(self.content.0);
        reading.content_type =
            content_type.map_err(|error| Error::usage(error).during("content_type"))?;
        reading.time = self.time;
        Ok(reading)
    }
}
