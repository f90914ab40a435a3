//! Parameters of `/v1/series` that a node and a gateway read in the same way.

use std::{collections::BTreeMap, fmt::Display};

use serde::Deserialize;
use weft_core::time::Time;
use weft_formats::table;
use weft_series::{Intervals, Selector, SeriesQuery};

use super::time_text::{self, TimeZone};

/// The parameters as texts.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[non_exhaustive]
pub struct SeriesParams {
    /// Stream name, or a pattern with `*`, or with the levels `+` and `#` (`%23`) of MQTT.
    pub stream: String,
    /// Tags that a series must have, such as `room=freezer,floor=1`.
    pub tags: Option<String>,
    /// Names of fields, separated by commas. Default: all.
    pub fields: Option<String>,
    /// Start of the range, inclusive: a date, RFC 3339, a Unix time in s or ms, `now`, or a span
    /// before now such as `2h`.
    pub since: Option<String>,
    /// End of the range, exclusive.
    pub until: Option<String>,
    /// Length of an interval, in ms or as `15m`, `1h`, `1d`, `1w`, `1mo`. Default: the whole range.
    pub every: Option<String>,
    /// Time zone of the intervals and of times without an offset, such as `Europe/Berlin`. Default
    /// UTC.
    pub zone: Option<String>,
    /// The value of `next` of the previous page.
    pub after: Option<String>,
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", param(ignore))]
    others: BTreeMap<String, String>,
}

/// An invalid parameter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}: {cause}")]
pub struct SeriesParamsError {
    name: String,
    cause: String,
}

impl SeriesParams {
    /// Reads all parameters but `stream` and `after`. Refuses further parameters that are not
    /// `known`, because a misspelt filter would mix sensors.
    pub fn query(&self, now: Time, known: &[&str]) -> Result<SeriesQuery, SeriesParamsError> {
        if let Some(name) = self.others.keys().find(|name| !known.contains(&name.as_str())) {
            let cause = "unknown parameter; use tags, fields, since, until, every and zone";
            return Err(invalid(name, cause));
        }
        let zone = self.zone.as_deref().map_or(Ok(TimeZone::UTC), Intervals::parse_zone);
        let zone = zone.map_err(|error| invalid("zone", error))?;
        let since = Self::time("since", self.since.as_deref(), now, &zone)?;
        let until = Self::time("until", self.until.as_deref(), now, &zone)?;
        let times = since.map_or(0, Time::as_millis)..until.map_or(u64::MAX, Time::as_millis);
        if times.end < times.start {
            return Err(invalid("until", "the range ends before its start; set an earlier since"));
        }
        let every = self.every.as_deref().map(str::parse).transpose();
        let every = every.map_err(|error| invalid("every", error))?;
        let selector = Self::selector(self.tags.as_deref(), self.fields.as_deref())?;
        Ok(SeriesQuery::new(selector, times, every.map(|every| Intervals::new(every, zone))))
    }

    /// Reads the parameters `tags` and `fields`.
    pub fn selector(
        tags: Option<&str>,
        fields: Option<&str>,
    ) -> Result<Selector, SeriesParamsError> {
        let tags = tags.unwrap_or_default().parse().map_err(|error| invalid("tags", error))?;
        let fields = fields.filter(|text| !text.is_empty()).map(table::parse_columns);
        Ok(Selector::new(tags, fields.unwrap_or_default()))
    }

    /// Reads the time in the parameter `name`.
    pub fn time(
        name: &str,
        text: Option<&str>,
        now: Time,
        zone: &TimeZone,
    ) -> Result<Option<Time>, SeriesParamsError> {
        let Some(text) = text else { return Ok(None) };
        // A query decodes the unescaped `+` of an offset as a space.
        let text = match text.rsplit_once(' ') {
            Some((time, offset)) if time.contains(':') && offset.starts_with(['0', '1']) => {
                format!("{time}+{offset}")
            }
            _ => text.to_owned(),
        };
        time_text::parse_past(&text, now, zone).map(Some).map_err(|error| invalid(name, error))
    }
}

fn invalid(name: &str, cause: impl Display) -> SeriesParamsError {
    SeriesParamsError { name: name.to_owned(), cause: cause.to_string() }
}
