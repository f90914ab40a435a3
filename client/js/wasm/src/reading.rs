//! Readings: the checks before a post, and the values of bought content.

use weft_core::{
    market::batch::Reading,
    tx::{Body, ContentType},
    units::Sequence,
};
use weft_formats::{
    batch::{self, Packed},
    check::{TimeUnit, check_content},
};

use crate::{
    Answer,
    json::{Argument, hex, object},
    seal::UNASSIGNED,
};

/// Returns the draft of a reading.
pub(crate) fn draft(request: Argument<'_>) -> Answer {
    let stream = request.field("stream").text()?;
    let content = request.field("content").bytes()?;
    let name = request.field("contentType").text()?;
    let now = request.field("now").time()?;
    let content_type = ContentType::from_name(name)
        .ok_or_else(|| format!("unknown content type {name:?}; pass one such as json or raw"))?;
    let draft = UNASSIGNED.reading(Sequence::ZERO, stream, content_type, content.as_slice())?;
    check_content(content_type, &content, now)?;
    let time = TimeUnit::Milliseconds.check(request.field("time").number()?.into(), now)?;
    Ok(hex(draft.time(time).body()))
}

/// Packs the drafts of readings of one stream. Returns each new draft with its number of readings.
pub(crate) fn pack(request: Argument<'_>) -> Answer {
    let stream = request.field("stream").text()?;
    let mut readings = Vec::new();
    for draft in request.field("drafts").items()? {
        let body: Body = draft.decode()?;
        let data = body.payload.reading().ok_or("a draft is no reading")?;
        let bytes = data.bytes.to_vec();
        readings.push(Reading { time: body.time, content_type: data.content_type, bytes });
    }
    let mut batches = Vec::new();
    for Packed { content, count, .. } in batch::pack(readings) {
        let Reading { time, content_type, bytes } = content;
        let draft = UNASSIGNED.reading(Sequence::ZERO, stream, content_type, bytes.as_slice())?;
        batches
            .push(object(vec![("draft", hex(draft.time(time).body())), ("count", count.into())]));
    }
    Ok(batches.into())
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
