//! Output: writes the results of statements in the JSON of InfluxDB 1.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;

use crate::{error::Result, limits::ANSWER_BYTES_MAX};

/// Maximum number of messages of a statement. One more says that others are left out.
const MESSAGES_MAX: usize = 100;

/// A series without its rows.
#[derive(Default, Serialize)]
pub(crate) struct Head<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) name: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<&'a str, &'a str>,
    pub(crate) columns: &'a [&'a str],
}

/// The result of one statement.
pub(crate) struct Output {
    series: Vec<Vec<u8>>,
    messages: Vec<String>,
    bytes_left: usize,
}

impl Output {
    /// Adds a series, unless it has no rows.
    pub(crate) fn add_series(
        &mut self,
        head: &Head<'_>,
        rows: impl IntoIterator<Item = impl Serialize>,
    ) -> Result<()> {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() {
            return Ok(());
        }
        let mut json = Vec::new();
        write(head, &mut json);
        json.pop();
        json.extend(br#","values":["#);
        for row in rows {
            write(&row, &mut json);
            json.push(b',');
            if json.len() > self.bytes_left {
                return Err(format!(
                    "the answer is longer than {} MiB; select a shorter range, longer intervals, \
                     or fewer series",
                    ANSWER_BYTES_MAX >> 20
                )
                .into());
            }
        }
        json.pop();
        json.extend(b"]}");
        json.shrink_to_fit();
        self.bytes_left = self.bytes_left.saturating_sub(json.len());
        self.series.push(json);
        Ok(())
    }

    /// Reverses the order of the series.
    pub(crate) fn reverse(&mut self) {
        self.series.reverse();
    }

    pub(crate) fn warn(&mut self, text: String) {
        match self.messages.len() {
            _ if self.messages.contains(&text) => {}
            ..MESSAGES_MAX => self.messages.push(text),
            MESSAGES_MAX => self.messages.push("further warnings are left out".to_owned()),
            _ => {}
        }
    }
}

/// The results of all statements.
pub(crate) struct Body {
    json: Vec<u8>,
    statements: usize,
}

impl Default for Body {
    fn default() -> Self {
        Self { json: br#"{"results":["#.to_vec(), statements: 0 }
    }
}

impl Body {
    /// An empty result, which can take the rest of the answer.
    pub(crate) const fn output(&self) -> Output {
        let bytes_left = ANSWER_BYTES_MAX.saturating_sub(self.json.len());
        Output { series: Vec::new(), messages: Vec::new(), bytes_left }
    }

    pub(crate) fn push(&mut self, result: Result<Output>) {
        let Self { json, statements } = self;
        let comma = if *statements == 0 { "" } else { "," };
        json.extend(format!(r#"{comma}{{"statement_id":{statements}"#).bytes());
        *statements += 1;
        match result {
            Ok(Output { series, messages, .. }) => {
                if !series.is_empty() {
                    json.extend(br#","series":["#);
                    for series in series {
                        json.extend(series);
                        json.push(b',');
                    }
                    json.pop();
                    json.push(b']');
                }
                if !messages.is_empty() {
                    json.extend(br#","messages":"#);
                    let warning = |text| json!({ "level": "warning", "text": text });
                    write(&Vec::from_iter(messages.iter().map(warning)), json);
                }
            }
            Err(error) => {
                json.extend(br#","error":"#);
                write(&error.to_string(), json);
            }
        }
        json.push(b'}');
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.json.extend(b"]}\n");
        self.json
    }
}

fn write(value: &impl Serialize, json: &mut Vec<u8>) {
    serde_json::to_writer(json, value).expect("all keys are texts, and memory accepts all bytes");
}
