//! Readings: the checks before a post, and the values of bought content.

use weft_core::{tx::ContentType, units::Sequence};
use weft_formats::check::{TimeUnit, check_content};

use crate::{
    Answer,
    json::{Argument, hex},
    seal::UNASSIGNED,
};

/// Returns the draft of a reading.
pub(crate) fn draft(request: Argument<'_>) -> Answer {
    let (stream, content) = (request.field("stream").text()?, request.field("content").bytes()?);
    let (name, now) = (request.field("contentType").text()?, request.field("now").time()?);
    let content_type = ContentType::from_name(name)
        .ok_or_else(|| format!("unknown content type {name:?}; pass one such as json or raw"))?;
    let draft = UNASSIGNED.reading(Sequence::ZERO, stream, content_type, content.as_slice())?;
    check_content(content_type, &content, now)?;
    let time = TimeUnit::Milliseconds.check(request.field("time").number()?.into(), now)?;
    Ok(hex(draft.time(time).body()))
}

/// Returns the rows of content.
pub(crate) fn decode(request: Argument<'_>) -> Answer {
    let rows = weft_formats::decode(
        request.field("stream").text()?,
        ContentType(request.field("contentType").number()?.try_into()?),
        &request.field("content").bytes()?,
        request.field("time").number()?,
    );
    Ok(serde_json::to_value(rows)?)
}
