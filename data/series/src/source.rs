//! Source: the series that one reader may see, at a node or at a gateway.

use std::{fmt::Display, ops::Range};

use weft_formats::series::Tags;

use crate::{Block, INTERVALS_MAX, Row, TimeSpan};

/// Failure of a query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SeriesError {
    /// The bytes of a block do not decode.
    #[error("a block of the series index is damaged")]
    Damaged,
    /// The result for one stream is too large.
    #[error(
        "the series of {0:?} have more than {INTERVALS_MAX} intervals; select longer intervals, a \
         shorter range, or tags and fields"
    )]
    TooManyIntervals(String),
    /// One millisecond of a series has too many points to merge.
    #[error("a series has too many points at the time {0} ms; select a range without that time")]
    TooManyPoints(u64),
}

/// The field of a series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldKey {
    /// Name of the field.
    pub name: String,
    /// Whether any value is a number. Otherwise the values are texts or null.
    pub has_numbers: bool,
}

/// Series of one stream that have the same tags, and so share their rows.
///
/// Two groups of a stream can have equal tags, for example after a change of the signer. Their
/// rows belong to the same series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeriesGroup<K> {
    /// The tags.
    pub tags: Tags,
    /// The fields, sorted by name.
    pub fields: Vec<FieldKey>,
    /// Whether readings have further fields, which exceeded a limit.
    pub is_truncated: bool,
    /// Key by which the source finds the rows.
    pub key: K,
}

impl<K> SeriesGroup<K> {
    /// Whether the rows have lost their tags. Such rows can belong to any selection by tags.
    pub fn is_overflow(&self) -> bool {
        self.is_truncated && self.tags == overflow_tags()
    }
}

/// The tags of the rows that exceed a limit of an index.
pub fn overflow_tags() -> Tags {
    Tags::from_iter([("weft_overflow", "true")])
}

/// Blocks that do not overlap, in the order of a query.
pub type Blocks<'a, E> = Box<dyn Iterator<Item = Result<Block, E>> + 'a>;

/// Readings by stream, tags and time. A source ends a query that takes too long with an error.
pub trait Source {
    /// Identifies a group.
    type Key;
    /// Failure of a read, with a text for the reader.
    type Error: From<SeriesError> + Display;

    /// The names of the streams that begin with `prefix`, sorted by their bytes.
    fn streams(&self, prefix: &str) -> Result<Vec<String>, Self::Error>;

    /// Fails if a name that the reader has written out would be omitted from a pattern, for example
    /// because the name is ambiguous. Must not tell whether a closed stream exists.
    fn require_name(&self, _stream: &str) -> Result<(), Self::Error> {
        Ok(())
    }

    /// The groups of a stream; none for an unknown stream. Can omit groups without rows in `times`.
    fn groups(
        &self,
        stream: &str,
        times: &Range<u64>,
    ) -> Result<Vec<SeriesGroup<Self::Key>>, Self::Error>;

    /// The rows of a group in `times`, and no others. Each block is ascending in itself.
    fn blocks(
        &self,
        key: &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, Self::Error>;

    /// The spans within `times` whose readings the owner of a stream has erased.
    fn erased(&self, _stream: &str, _times: &Range<u64>) -> Result<Vec<TimeSpan>, Self::Error> {
        Ok(Vec::new())
    }

    /// Fails if the query has taken too long. For work that reads nothing.
    #[doc(hidden)]
    fn check_time(&self) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Whether the readings are those of a site, where each device has a database of its own.
    #[doc(hidden)]
    fn is_site(&self) -> bool {
        false
    }

    /// The names of devices whose streams the reader may see, even before their first reading.
    #[doc(hidden)]
    fn devices(&self) -> Vec<String> {
        Vec::new()
    }

    /// As [`Self::blocks`], row by row.
    fn rows<'a>(
        &'a self,
        key: &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Box<dyn Iterator<Item = Result<Row, Self::Error>> + 'a> {
        Box::new(self.blocks(key, times, descending).flat_map(move |block| {
            let (mut rows, failure) = match block.and_then(|block| Ok(block.into_rows()?)) {
                Ok(rows) => (rows, None),
                Err(error) => (Vec::new(), Some(Err(error))),
            };
            if descending {
                rows.reverse();
            }
            rows.into_iter().map(Ok).chain(failure)
        }))
    }
}
