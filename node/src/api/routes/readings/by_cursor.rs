//! Query by cursor: the bodies of a stream in the order of their arrival at this node.

use tokio::time::sleep;
use weft_core::tx::{BodyReading, SealedBody, StreamName};

use super::{PAGE_BYTES, PageItem, ReadingPage, followed::FollowedSensor};
use crate::api::{
    context::Api,
    http::{
        params::{Cursor, Paging},
        problem::ApiResult,
    },
    services::{
        authenticity::{OUTCOME_POLL, Undecided, stored_body},
        pruned::pruned_before,
        resolution::NameRequest,
    },
    views::Reading,
};

impl Api {
    pub(super) async fn readings_by_cursor(
        &self,
        stream: &StreamName,
        request: &NameRequest,
        paging: &Paging,
    ) -> ApiResult<ReadingPage> {
        let (after, limit) = paging.read()?;
        let sensor =
            self.followed_sensor(Some(stream.as_str()), request, FollowedSensor::default()).await?;
        loop {
            let page = self.page_by_cursor(stream.clone(), sensor.clone(), after, limit);
            if let Ok(page) = page.await? {
                return Ok(page);
            }
            sleep(OUTCOME_POLL).await;
        }
    }

    /// Ends after a whole transaction, because the members of a bundle share a cursor.
    /// Ends before an undecided body. Fails at a first one: an unchanged cursor means the end.
    async fn page_by_cursor(
        &self,
        name: StreamName,
        sensor: FollowedSensor,
        after: Cursor,
        limit: usize,
    ) -> ApiResult<Result<ReadingPage, Undecided>> {
        let lists = self.lists.clone();
        let kind = self.genesis.kind;
        let status = self.status.borrow().clone();
        let stream = name.id();
        let page = self.read(move |store| {
            let is_of_stream = |reading: &BodyReading<'_>| reading.data.stream == name;
            let mut readings = Vec::new();
            let mut next = after;
            let mut bytes = 0;
            for entry in store.readings(&stream, after.position(), limit) {
                if bytes > PAGE_BYTES || readings.len() >= limit {
                    break;
                }
                let is_selected = |SealedBody { body, .. }: &SealedBody| {
                    sensor.admits(
                        name.as_str(),
                        body.issuer,
                        sensor.commit_time(store, &entry.body),
                    )
                };
                let sealed = stored_body(store, &entry).filter(is_selected);
                let checked =
                    sealed.as_ref().map(|it| lists.check(store, &status, &entry, &it.body));
                let body = match checked.unwrap_or(Ok(None)) {
                    Err(Undecided) if next != after => break,
                    checked => checked?,
                };
                next = Cursor::of(entry.position);
                let Some(body) = body else { continue };
                let found = Reading::stored(&entry, body, kind, is_of_stream);
                let decoded_bytes: usize = found.iter().map(Reading::decoded_bytes).sum();
                bytes += decoded_bytes.max(entry.bytes as usize);
                readings.extend(found.into_iter().map(PageItem::Attached));
            }
            let next = next.to_string();
            let pruned_before = pruned_before(store);
            Ok(ReadingPage { readings, next, pruned_before, ignored: Vec::new(), by_time: None })
        });
        page.await
    }
}
