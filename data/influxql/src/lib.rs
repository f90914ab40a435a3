//! InfluxQL: answers `/query` of InfluxDB 1 from a [`Source`] of series, without I/O.
//!
//! A measurement is a stream. `docs/reference/influxql.md` lists the supported statements.
//!
//! Invariant: all names, tags and values of an answer come from the source or from the request, so
//! the source alone decides what a reader sees.
//!
//! ```
//! use weft_influxql::{Request, answer};
//!
//! let request = Request::from_forms("db=weft&epoch=ms&q=SHOW+MEASUREMENTS", b"");
//! let answer = answer(&request, 0, &weft_series::MemorySource::default());
//! assert_eq!(answer.body, b"{\"results\":[{\"statement_id\":0}]}\n");
//! ```

mod binding;
mod catalog;
mod condition;
mod database;
mod error;
mod formula;
mod limits;
mod output;
mod request;
mod select;
mod show;
pub mod stream_name;
mod syntax;
mod time;

use weft_series::Source;

use self::{
    database::Database,
    error::Result,
    output::{Body, Output},
    syntax::{Show, Statement, Subject},
};
pub use self::{
    limits::REQUEST_BYTES_MAX,
    request::{Request, token},
};

/// The answer to a query of InfluxDB 2 or 3.
pub const OTHER_LANGUAGE: &str =
    "Flux, SQL and this path are not supported; select the language InfluxQL, which uses /query";

/// The paths of such queries.
pub const OTHER_LANGUAGE_PATHS: [&str; 3] =
    ["/api/v2/query", "/api/v3/query_sql", "/api/v3/query_influxql"];

/// The HTTP response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// HTTP status. As in InfluxDB, a statement that fails while it runs has its error in a 200.
    pub status: u16,
    /// Media type of the body.
    pub content_type: &'static str,
    /// One line of JSON.
    pub body: Vec<u8>,
}

impl Answer {
    /// The refusal of a whole request, in the form that the clients of InfluxDB show.
    pub fn error(status: u16, message: &str) -> Self {
        Self::new(status, format!("{}\n", serde_json::json!({ "error": message })).into_bytes())
    }

    const fn new(status: u16, body: Vec<u8>) -> Self {
        Self { status, content_type: "application/json", body }
    }
}

/// Runs the statements of a request, until one fails. `now` is in ms since the Unix epoch.
pub fn answer(request: &Request, now: u64, source: &impl Source) -> Answer {
    if request.wants_csv() {
        return Answer::error(406, "answers in CSV are not supported; accept application/json");
    }
    let (statements, epoch) = match request.parse() {
        Ok(parsed) => parsed,
        Err(error) => return Answer::error(400, &format!("error parsing query: {error}")),
    };
    let now = time::of_millis(now);
    let database = Database::new(&request.db, &request.rp);
    run_each(&statements, |statement, output| match statement {
        Statement::Select(select) => select::run(select, now, epoch, database, source, output),
        Statement::Show(show) => show::run(show, now, database, source, output),
        Statement::CreateDatabase => Ok(()),
    })
}

/// Answers the statements with which a writer prepares its database. Refuses all others, because
/// the token of a `device` reads nothing.
pub fn answer_writer(request: &Request, device: &str) -> Answer {
    let is_allowed = |statement: &Statement| {
        matches!(
            statement,
            Statement::CreateDatabase | Statement::Show(Show { subject: Subject::Databases, .. })
        )
    };
    match request.parse() {
        Ok((statements, _)) if statements.iter().all(is_allowed) => {
            run_each(&statements, |statement, output| match statement {
                Statement::CreateDatabase => Ok(()),
                _ => show::list_databases([device], output),
            })
        }
        _ => Answer::error(
            401,
            "a device token allows only SHOW DATABASES and CREATE DATABASE without a duration; to \
             read, get a token with `weft token new`, or at a gateway with `weft grant token \
             --private`",
        ),
    }
}

fn run_each(
    statements: &[Statement],
    run: impl Fn(&Statement, &mut Output) -> Result<()>,
) -> Answer {
    let mut body = Body::default();
    let mut has_failed = false;
    for statement in statements {
        let mut output = body.output();
        let result =
            if has_failed { Err("not executed".into()) } else { run(statement, &mut output) };
        has_failed = result.is_err();
        body.push(result.map(|()| output));
    }
    Answer::new(200, body.finish())
}

#[cfg(test)]
mod tests;
