//! MQTT over WebSocket (MQTT 5.0 section 6): binary frames with any alignment of packets.
//!
//! Invariant: a WebSocket connection occupies an MQTT connection slot until it ends.

use std::{io, net::Ipv4Addr, sync::Arc};

use axum::{
    Extension,
    body::Bytes,
    extract::{State, WebSocketUpgrade, ws::Message},
    response::Response,
};
use futures_util::{SinkExt as _, StreamExt as _, future::ready};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};
use weft_durable::OpenFiles;
use weft_routes::{audiences::MQTT, routes};
use weft_tls::{Accepted, Client, admit_device};

use super::{Http, Routes, no_connection};
use crate::hosted::plain::Transport;

/// Maximum length of a WebSocket message, in bytes. A longer one ends the connection, and the owner
/// learns of it. It is far above the limit of a reading, so that a long reading blocks no others.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

pub(super) fn routes() -> Routes {
    routes! {
        tag "readings";

        /// Opens a WebSocket for MQTT 3.1.1 or 5. The credentials are those of its CONNECT.
        get "/mqtt" => upgrade, &MQTT, (
            responses(
                (status = 101),
                (status = "4XX", description = "No handshake of WebSocket", body = String),
            ),
        );
    }
}

async fn upgrade(
    State(http): State<Arc<Http>>,
    Extension(mut accepted): Extension<Accepted>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Some(slot) = http.mqtt_slots.try_acquire() else {
        return no_connection("connection limit reached (mqtt.connections_max); retry later");
    };
    // The listener returns its file to the budget at the upgrade.
    let Some(file) = admit_device() else {
        return no_connection(&OpenFiles::of_process().shortage_text());
    };
    let upgrade = upgrade.protocols(["mqtt"]).max_message_size(MESSAGE_BYTES_MAX);
    let upgrade = upgrade.max_frame_size(MESSAGE_BYTES_MAX);
    upgrade.on_upgrade(async move |socket| {
        let (sink, stream) = socket.split();
        let stream = stream.filter_map(|message| {
            ready(match message {
                Ok(Message::Binary(bytes)) => Some(Ok::<_, io::Error>(bytes)),
                Ok(Message::Close(_)) => Some(Err(io::ErrorKind::ConnectionAborted.into())),
                Err(error) => Some(Err(read_error(error))),
                // The library answers pings. MQTT uses only binary frames.
                Ok(_) => None,
            })
        });
        let sink = sink
            .sink_map_err(|error: axum::Error| io::Error::other(error))
            .with::<Bytes, _, _, io::Error>(|bytes| ready(Ok(Message::Binary(bytes))));
        let reader = StreamReader::new(Box::pin(stream));
        let writer = SinkWriter::new(CopyToBytes::new(Box::pin(sink)));
        let transport = Transport::of(&accepted);
        // Reverse proxies, and any web page in a browser on this machine, have a loopback address.
        accepted.client = Client::of(Ipv4Addr::UNSPECIFIED.into());
        let io = tokio::io::join(reader, writer);
        http.mqtt.serve(io, accepted, transport, http.stop.clone()).await;
        drop((slot, file));
    })
}

fn read_error(error: axum::Error) -> io::Error {
    match error.into_inner().downcast_ref::<tungstenite::Error>() {
        Some(tungstenite::Error::Capacity(_)) => io::ErrorKind::FileTooLarge.into(),
        _ => io::ErrorKind::ConnectionAborted.into(),
    }
}
