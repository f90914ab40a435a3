//! NATS JetStream: one subject per stream. The server drops a repeated `Nats-Msg-Id`.

use async_nats::{
    ConnectOptions, HeaderMap,
    jetstream::{
        self, Context,
        context::{PublishError, PublishErrorKind},
    },
};
use percent_encoding::{AsciiSet, CONTROLS};

use super::{
    endpoint::{Endpoint, SendError},
    message::Message,
};
use crate::{
    failure::{Exit, Failure},
    remote::tls_config,
};

/// Characters with a meaning in subjects.
const SPECIAL: &AsciiSet = &CONTROLS.add(b' ').add(b'.').add(b'*').add(b'>').add(b'%');

/// HTTP-like status with which JetStream refuses a message.
const BAD_REQUEST: usize = 400;

pub(super) struct Nats {
    context: Context,
    prefix: String,
}

impl Nats {
    pub(super) async fn connect(endpoint: &Endpoint<'_>) -> Result<Self, SendError> {
        let options = match endpoint.login() {
            (Some(user), password) => {
                ConnectOptions::with_user_and_password(user, password.unwrap_or_default())
            }
            (None, Some(token)) => ConnectOptions::with_token(token),
            (None, None) => ConnectOptions::new(),
        };
        // Other servers of the cluster would get the credentials without the check of the URL.
        let mut options = options.name("weft").ignore_discovered_servers();
        if endpoint.is_tls {
            options = options.require_tls(true).tls_client_config(tls_config(endpoint.remote)?);
        }
        let address = format!("{}:{}", endpoint.host(), endpoint.url.port().unwrap_or(4222));
        let client = options.connect(address).await.map_err(SendError::transient)?;
        Ok(Self { context: jetstream::new(client), prefix: endpoint.topic().replace('/', ".") })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let mut acknowledgements = Vec::new();
        for message in messages {
            // A subject has no empty token.
            let levels =
                message.levels(SPECIAL).map(|it| if it.is_empty() { "%".into() } else { it });
            let subject = Vec::from_iter([self.prefix.clone()].into_iter().chain(levels)).join(".");
            let mut headers = HeaderMap::new();
            headers.insert("Nats-Msg-Id", message.id.as_str());
            let sent =
                self.context.publish_with_headers(subject, headers, message.json.clone().into());
            acknowledgements.push(sent.await.map_err(|error| self.classify(message, &error))?);
        }
        for (message, acknowledgement) in messages.iter().zip(acknowledgements) {
            acknowledgement.await.map_err(|error| self.classify(message, &error))?;
        }
        Ok(())
    }

    fn classify(&self, message: &Message, error: &PublishError) -> SendError {
        let answer = std::error::Error::source(error).and_then(|it| it.downcast_ref());
        let is_refused = answer.is_some_and(|it: &jetstream::Error| it.code() == BAD_REQUEST);
        match error.kind() {
            PublishErrorKind::StreamNotFound => {
                let subjects = format!("{}.>", self.prefix);
                Failure::new(Exit::NotFound, format!("no JetStream stream stores {subjects}"))
                    .next(format!("run `nats stream add weft --subjects '{subjects}'`"))
                    .into()
            }
            PublishErrorKind::MaxPayloadExceeded => SendError::refused(message, error),
            _ if is_refused => SendError::refused(message, error),
            _ => SendError::transient(error),
        }
    }
}
