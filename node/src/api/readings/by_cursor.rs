//! Query by cursor: the bodies of a stream in the order of their arrival at this node.

use weft_core::digest::StreamId;

use super::{PAGE_BYTES, PageItem, ReadingPage, selection::Issuers};
use crate::api::{
    Api,
    params::{Cursor, Paging},
    problem::ApiResult,
    pruned::pruned_before,
    query::stored_body,
    views::Reading,
};

impl Api {
    pub(super) async fn readings_by_cursor(
        &self,
        stream: StreamId,
        issuers: Issuers,
        paging: &Paging,
    ) -> ApiResult<ReadingPage> {
        let ((after, limit), kind) = (paging.read()?, self.genesis.kind);
        let page = self.read(move |store| {
            let (mut readings, mut next, mut bytes) = (Vec::new(), after, 0);
            for entry in store.readings(&stream, after.position(), limit) {
                if bytes > PAGE_BYTES {
                    break;
                }
                next = Cursor::of(entry.position);
                let Some(sealed) = stored_body(store, &entry) else { continue };
                if !matches!(issuers, Issuers::One(issuer) if issuer != sealed.body.issuer)
                    && let Some(reading) = Reading::stored(&entry, &sealed, kind)
                {
                    bytes += reading.decoded_bytes().max(entry.bytes as usize);
                    readings.push(PageItem::Attached(reading));
                }
            }
            let (next, pruned_before) = (next.to_string(), pruned_before(store));
            ReadingPage { readings, next, pruned_before, ignored: Vec::new(), by_time: None }
        });
        page.await
    }
}
