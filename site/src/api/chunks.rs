//! Chunks of the site's private streams, for `weft export --to` and `weft forward`.
//!
//! The number of a chunk never changes, and a late or imported reading gets a new chunk. So one
//! number per stream is a cursor that neither skips nor repeats a reading.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use data_encoding::BASE64;
use serde::Deserialize;
use weft_api::site_streams::{ChunkedStream, StreamList};
use weft_core::{address::Address, codec::Encode as _, device::AccountRef, digest::KeyId};
use weft_routes::routes;
use weft_sdk::Error;

use super::{Answer, Routes};
use crate::{access::audiences::VIEWING, journal::Effect, readings::failure, site::Site};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct ChunkParams {
    stream: String,
    device: String,
    generation: u32,
    next: u64,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "readings";

        /// Returns the private streams, each with the number of its next chunk.
        ///
        /// For history tables and connectors. `device` is the id of the device's first key.
        get "/site/v1/readings/streams" => list, (VIEWING, Effect::None), (
            operation_id = "listChunkedStreams", responses((status = 200, body = StreamList)),
        );

        /// Returns some final chunks of a private stream, from the number `next` on.
        ///
        /// Frames 23, 28, 30 and 31 of a session, in base64. The list is empty after the last final
        /// chunk, and once the name belongs to another device.
        get "/site/v1/readings/chunks" => read, (VIEWING, Effect::None), (
            operation_id = "readChunks", params(ChunkParams),
            responses((status = 200, body = Vec<String>)),
        );
    }
}

async fn list(State(site): State<Arc<Site>>) -> Answer<StreamList> {
    let counts = site.parts()?.live.chunk_counts().await.map_err(failure)?;
    let streams = counts.into_iter().map(|(stream, chunks)| ChunkedStream {
        name: stream.name.to_string(),
        device: stream.device.address.first_key(),
        generation: stream.device.generation,
        chunks,
    });
    Ok(Json(StreamList { issuer: site.gateway.clone(), streams: streams.collect() }))
}

async fn read(
    State(site): State<Arc<Site>>,
    params: Result<Query<ChunkParams>, QueryRejection>,
) -> Answer<Vec<String>> {
    let Query(ChunkParams { stream, device, generation, next }) = params.map_err(Error::usage)?;
    let address = Address::of(device.parse::<KeyId>().map_err(Error::usage)?);
    let device = AccountRef { address, generation };
    let frames = site.parts()?.live.chunk_frames(&stream, device, next).await.map_err(failure)?;
    Ok(Json(frames.iter().map(|frame| BASE64.encode(&frame.to_bytes())).collect()))
}
