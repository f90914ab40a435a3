//! NATS JetStream: one subject per stream. The server drops a repeated `Nats-Msg-Id`.
//!
//! Invariant: each stream has one message in flight. After a reconnection or a leader change, the
//! server would otherwise store the successors of a lost message before its repeat.

use std::collections::BTreeMap;

use async_nats::{
    ConnectOptions, HeaderMap,
    jetstream::{
        self, Context,
        context::{GetStreamByNameErrorKind, PublishError, PublishErrorKind},
    },
};
use futures_util::future::try_join_all;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::{
    failure::{Exit, Failure},
    remote::{named_file, tls_config},
};

/// Characters with a meaning in subjects.
const SPECIAL: &AsciiSet = &CONTROLS.add(b' ').add(b'.').add(b'*').add(b'>').add(b'%');

/// HTTP-like status with which JetStream refuses a message.
const BAD_REQUEST: usize = 400;

/// Variable with the path of a credentials file or an NKey seed.
const CREDS: &str = "WEFT_TARGET_CREDS";

pub(super) struct Nats {
    context: Context,
    prefix: String,
    network: String,
}

impl Nats {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        // Other servers of the cluster would get the credentials without the check of the URL.
        let mut options = login(endpoint)?.name("weft").ignore_discovered_servers();
        if endpoint.address.is_tls {
            options = options.require_tls(true).tls_client_config(tls_config(endpoint.remote)?);
        }
        let servers = endpoint.address.hosts().map(|(host, port)| format!("{host}:{port}"));
        let client =
            options.connect(Vec::from_iter(servers)).await.map_err(SendError::transient)?;
        let prefix = endpoint.topic().replace('/', ".");
        let network = endpoint.network.clone();
        Ok(Self { context: jetstream::new(client), prefix, network })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let mut streams = BTreeMap::<_, Vec<_>>::new();
        for message in messages {
            streams.entry(&message.stream).or_default().push(message);
        }
        let send_stream = async |messages: Vec<_>| {
            for message in messages {
                self.publish(message).await.map_err(|error| (message, error))?;
            }
            Ok(())
        };
        match try_join_all(streams.into_values().map(send_stream)).await {
            Ok(_) => Ok(()),
            Err((message, error)) => Err(self.classify(message, &error).await),
        }
    }

    async fn publish(&self, message: &Message) -> Result<(), PublishError> {
        // The server compares the ids of all subjects of a JetStream stream.
        let prefix = utf8_percent_encode(&self.prefix, CONTROLS);
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Msg-Id", format!("{}.{prefix}.{}", self.network, message.id));
        let subject = self.subject(message);
        let json = message.json.clone();
        self.context.publish_with_headers(subject, headers, json.into()).await?.await.map(drop)
    }

    fn subject(&self, message: &Message) -> String {
        // A subject has no empty token.
        let levels = message.levels(SPECIAL).map(|it| if it.is_empty() { "%".into() } else { it });
        Vec::from_iter([self.prefix.clone()].into_iter().chain(levels)).join(".")
    }

    async fn classify(&self, message: &Message, error: &PublishError) -> SendError {
        let answer = std::error::Error::source(error).and_then(|it| it.downcast_ref());
        let is_refused = answer.is_some_and(|it: &jetstream::Error| it.code() == BAD_REQUEST);
        match error.kind() {
            PublishErrorKind::StreamNotFound => self.classify_unanswered(message).await,
            PublishErrorKind::MaxPayloadExceeded => SendError::refused(message, error),
            _ if is_refused => SendError::refused(message, error),
            _ => SendError::transient(error),
        }
    }

    /// A subject has no responder without a stream, but also during the election of a leader.
    async fn classify_unanswered(&self, message: &Message) -> SendError {
        let is_missing = match self.context.stream_by_subject(self.subject(message)).await {
            Ok(_) => false,
            Err(error) if error.kind() == GetStreamByNameErrorKind::NotFound => true,
            Err(_) => self.context.client().server_info().cluster.is_none(),
        };
        let subjects = format!("{}.>", self.prefix);
        if !is_missing {
            return SendError::Transient(format!("no leader of a stream answers for {subjects}"));
        }
        Failure::new(Exit::NotFound, format!("no JetStream stream stores {subjects}"))
            .next(format!("run `nats stream add weft --subjects '{subjects}'`"))
            .into()
    }
}

fn login(endpoint: &Endpoint<'_>) -> Result<ConnectOptions, Failure> {
    let options = match endpoint.login() {
        (Some(user), password) => {
            ConnectOptions::with_user_and_password(user, password.unwrap_or_default())
        }
        (None, Some(token)) => ConnectOptions::with_token(token),
        (None, None) => ConnectOptions::new(),
    };
    let Some(text) = named_file(endpoint.remote, CREDS)? else { return Ok(options) };
    // The seed of a user begins with SU. `nk` can print the public key after the seed.
    if let Some(seed) = text.split_whitespace().next().filter(|word| word.starts_with("SU")) {
        return Ok(options.nkey(seed.to_owned()));
    }
    // The library needs a line end after the last marker.
    options.credentials(&(text + "\n")).map_err(|error| {
        Failure::usage(format!("the file of {CREDS} is invalid: {error}"))
            .next("use the output of `nsc generate creds`, or the NKey seed of a user")
    })
}
