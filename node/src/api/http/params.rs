//! Parameters of requests: parsed values from path, query and body.

use std::{fmt, str::FromStr};

use axum::{
    extract::{
        FromRequest, FromRequestParts, Path, Query, Request,
        rejection::{PathRejection, QueryRejection},
    },
    http::{StatusCode, request::Parts},
};
use bytes::{Bytes, BytesMut};
use data_encoding::HEXLOWER;
use futures_util::StreamExt as _;
use serde::{Deserialize, Serialize, Serializer, de::DeserializeOwned};
use weft_api as host;
use weft_core::{admit::Refusal, params::TRANSACTION_BYTES_MAX, tx::StreamName, units::Position};

use super::problem::Problem;

/// Maximum number of items per page.
pub(crate) const LIMIT_MAX: usize = 1_000;
/// Default number of items per page.
pub(crate) const LIMIT_DEFAULT: usize = 100;

/// Bytes that are read of a body that is too long. The client then receives the error; closing the
/// connection early would lose it.
const DRAINED_MAX: usize = 2 << 20;

/// Cursor: the number of transactions up to and including one in the log of this node. 0 stands
/// before the first transaction, and the page after a cursor starts at the position of the same
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor(u64);

impl Cursor {
    /// Before the first item.
    pub(crate) const START: Self = Self(0);

    /// The cursor of the transaction at `position`.
    pub(crate) const fn of(position: Position) -> Self {
        Self(position.0.saturating_add(1))
    }

    /// The cursor of item `number` in a list with another numbering.
    pub(crate) const fn behind(number: u64) -> Self {
        Self(number.saturating_add(1))
    }

    /// The cursor of the newest of `next` transactions.
    pub(crate) const fn newest(next: Position) -> Self {
        Self(next.0)
    }

    /// The first position after the cursor.
    pub(crate) const fn begin(self) -> Position {
        Position(self.0)
    }

    /// The position that the cursor names; `None` before the first item.
    pub(crate) const fn position(self) -> Option<Position> {
        match self.0.checked_sub(1) {
            Some(position) => Some(Position(position)),
            None => None,
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Cursor {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = if digits { text.parse().ok() } else { None };
        number.map(Self).ok_or_else(|| {
            Problem::parameter("a cursor is an integer that this node returned; 0 is the start")
        })
    }
}

impl Serialize for Cursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl From<Cursor> for host::Cursor {
    fn from(cursor: Cursor) -> Self {
        Self(cursor.0)
    }
}

/// Page of a list.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(crate) struct Paging {
    /// Cursor of the previous page (`next`); missing for the first page.
    after: Option<String>,
    /// Maximum number of items, 1 to 1,000. Default 100.
    limit: Option<String>,
}

impl Paging {
    /// Returns cursor and maximum number of items.
    pub(crate) fn read(&self) -> Result<(Cursor, usize), Problem> {
        Ok((after(self.after.as_deref())?, limit(self.limit.as_deref())?))
    }

    /// Returns cursor and limit as given, for lists with their own cursors and defaults.
    pub(crate) fn read_text(&self) -> Result<(Option<&str>, Option<usize>), Problem> {
        Ok((self.after.as_deref(), positive("limit", self.limit.as_deref(), LIMIT_MAX)?))
    }

    /// Returns cursor and maximum number of items, for lists that are ordered by ids. `None` is the
    /// start.
    pub(crate) fn read_ids<const N: usize>(&self) -> Result<(Option<[u8; N]>, usize), Problem> {
        Ok((id_cursor(self.after.as_deref())?, limit(self.limit.as_deref())?))
    }
}

/// Shows the `found` items of a page, and returns them with the cursor of the next page: after the
/// last found item, or `after` if there is none.
pub(crate) fn page<F, T, C>(
    found: &[F],
    after: C,
    cursor: impl FnOnce(&F) -> C,
    show: impl FnMut(&F) -> Option<T>,
) -> (Vec<T>, C) {
    let next = found.last().map_or(after, cursor);
    (found.iter().filter_map(show).collect(), next)
}

/// Parses the maximum number of items.
fn limit(text: Option<&str>) -> Result<usize, Problem> {
    Ok(positive("limit", text, LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT))
}

/// Parses the optional parameter `name`, an integer from 1 to `max`.
pub(crate) fn positive<T>(name: &str, text: Option<&str>, max: T) -> Result<Option<T>, Problem>
where
    T: Copy + PartialOrd + From<u8> + FromStr + fmt::Display,
{
    let Some(text) = text else { return Ok(None) };
    let number = text.parse().ok().filter(|number| (T::from(1)..=max).contains(number));
    number.map(Some).ok_or_else(|| Problem::parameter(format!("{name} must be 1 to {max}")))
}

/// Parses an optional cursor.
fn after(text: Option<&str>) -> Result<Cursor, Problem> {
    text.map_or(Ok(Cursor::START), str::parse)
}

/// Parses a cursor of a list that is ordered by ids: 0, or ids in hexadecimal.
fn id_cursor<const N: usize>(text: Option<&str>) -> Result<Option<[u8; N]>, Problem> {
    let Some(text) = text.filter(|text| *text != "0") else { return Ok(None) };
    let ids = HEXLOWER.decode(text.as_bytes()).ok().and_then(|ids| ids.try_into().ok());
    ids.map(Some).ok_or_else(|| {
        Problem::parameter(
            "invalid cursor: use the `next` of the previous page, or 0 for the first",
        )
    })
}

/// Parses a stream name.
pub(crate) fn stream_name(text: &str) -> Result<StreamName, Problem> {
    StreamName::parse(text).map_err(|error| Problem::parameter(error.to_string()))
}

/// The variable segment of a path.
pub(crate) struct Segment<T>(pub(crate) T);

impl<S: Send + Sync, T: FromStr<Err: fmt::Display>> FromRequestParts<S> for Segment<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let segment = Path::<String>::from_request_parts(parts, state).await;
        let Path(text) =
            segment.map_err(|error: PathRejection| Problem::parameter(error.body_text()))?;
        text.parse().map(Self).map_err(|error: T::Err| Problem::parameter(error.to_string()))
    }
}

/// The parameters of the query.
pub(crate) struct Params<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Params<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let query = Query::<T>::from_request_parts(parts, state).await;
        let Query(params) =
            query.map_err(|error: QueryRejection| Problem::parameter(error.body_text()))?;
        Ok(Self(params))
    }
}

/// A request body of at most `MAX` bytes, with any content type.
pub(crate) struct Octets<const MAX: usize = TRANSACTION_BYTES_MAX>(pub(crate) Bytes);

impl<S: Send + Sync, const MAX: usize> FromRequest<S> for Octets<MAX> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let mut chunks = request.into_body().into_data_stream();
        let mut body = BytesMut::new();
        let mut length = 0_usize;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|_| {
                Problem::new(
                    StatusCode::BAD_REQUEST,
                    "body",
                    "request body incomplete; send it again",
                )
            })?;
            length = length.saturating_add(chunk.len());
            if length <= MAX {
                body.extend_from_slice(&chunk);
            } else if length > DRAINED_MAX {
                break;
            }
        }
        if length <= MAX {
            return Ok(Self(body.freeze()));
        }
        if MAX == TRANSACTION_BYTES_MAX {
            return Err(Refusal::TooLong { actual: length }.into());
        }
        let detail = format!("request too long: at most {MAX} bytes; split it");
        Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_long", detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_counts_the_transactions_up_to_its_own() {
        assert_eq!(Cursor::of(Position(0)).to_string(), "1");
        assert_eq!(Cursor::of(Position(0)).begin(), Position(1));
        assert_eq!(Cursor::START.begin(), Position(0));
        assert_eq!(Cursor::START.position(), None);
        assert_eq!(Cursor::of(Position(7)).position(), Some(Position(7)));
        assert_eq!(Cursor::newest(Position(8)), Cursor::of(Position(7)));
    }

    #[test]
    fn invalid_numbers_are_rejected() {
        for text in ["", "-1", "+1", "1.0", "x", " 1", "99999999999999999999"] {
            assert!(text.parse::<Cursor>().is_err(), "{text:?}");
        }
        for text in ["", "0", "-1", "1001", "9e9", "99999999999999999999999"] {
            assert!(limit(Some(text)).is_err(), "{text:?}");
        }
        assert_eq!(limit(None), Ok(100));
        assert_eq!(limit(Some("1000")), Ok(1_000));
        assert_eq!("18446744073709551615".parse::<Cursor>().unwrap().begin(), Position(u64::MAX));
    }

    #[test]
    fn an_id_cursor_is_the_next_of_the_previous_page() {
        assert_eq!(id_cursor::<2>(None), Ok(None));
        assert_eq!(id_cursor::<2>(Some("0")), Ok(None));
        assert_eq!(id_cursor::<2>(Some("00ff")), Ok(Some([0, 255])));
        for text in ["", "00", "00f", "00FF", "00fg", "00ff0", "00ff00", "+0ff"] {
            assert!(id_cursor::<2>(Some(text)).is_err(), "{text:?}");
        }
    }
}
