//! SASL login at a Kafka broker, with PLAIN or SCRAM.

use std::fmt::Display;

use kafka_protocol::{
    ResponseError,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use rsasl::prelude::{Mechname, SASLClient, SASLConfig, Session};

use super::connection::BrokerConnection;
use crate::{
    failure::{Exit, Failure},
    forward::endpoint::{Endpoint, SendError},
    remote::{check_plain, variable},
};

/// Variable with the name of the mechanism.
const MECHANISM: &str = "WEFT_TARGET_SASL";

/// Connects to a broker, and logs in if the URL has a user.
pub(super) async fn connect(
    endpoint: &Endpoint<'_>,
    host: &str,
    port: u16,
) -> Result<BrokerConnection, SendError> {
    let session = start_session(endpoint)?;
    if session.is_some() && !endpoint.address.is_tls {
        // The cluster can name brokers that the URL lacks.
        check_plain(endpoint.remote, host)?;
    }
    let mut connection = BrokerConnection::open(endpoint, host, port).await?;
    if let Some(session) = session {
        select_mechanism(&mut connection, session.get_mechname().as_str()).await?;
        authenticate(&mut connection, session).await?;
    }
    Ok(connection)
}

fn start_session(endpoint: &Endpoint<'_>) -> Result<Option<Session>, Failure> {
    let (user, password, name) = match (endpoint.login(), variable(endpoint.remote, MECHANISM)) {
        ((None, _), None) => return Ok(None),
        ((Some(user), Some(password)), name) => (user, password, name.unwrap_or("PLAIN".into())),
        _ => {
            return Err(Failure::usage("the login needs a user and a password")
                .next("write USER@HOST in the URL, and set WEFT_TARGET_PASSWORD"));
        }
    };
    let config = SASLConfig::with_credentials(None, user, password).map_err(Failure::usage)?;
    let name = name.to_uppercase().replace('_', "-");
    let mechanism = Mechname::parse(name.as_bytes()).ok();
    let session = mechanism.and_then(|it| SASLClient::new(config).start_suggested(&[it]).ok());
    session.map(Some).ok_or_else(|| {
        Failure::usage(format!("unsupported SASL mechanism {name}"))
            .next(format!("set {MECHANISM} to PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"))
    })
}

async fn select_mechanism(connection: &mut BrokerConnection, name: &str) -> Result<(), SendError> {
    let request = SaslHandshakeRequest::default().with_mechanism(name.to_owned().into());
    let response = connection.request(&request, 1..=1).await?;
    if response.error_code == 0 {
        return Ok(());
    }
    let next = match Vec::from_iter(response.mechanisms.iter().map(|it| it.as_str())).as_slice() {
        [] => "select a port with SASL, or omit the user".to_owned(),
        offered => format!("set {MECHANISM}; the broker offers {}", offered.join(", ")),
    };
    Err(Failure::new(Exit::Refused, format!("the broker has no login with {name}"))
        .next(next)
        .into())
}

/// With SCRAM, the last step verifies that the broker knows the password too.
async fn authenticate(
    connection: &mut BrokerConnection,
    mut session: Session,
) -> Result<(), SendError> {
    let mut challenge = None;
    loop {
        let mut message = Vec::new();
        let state = session.step(challenge.as_deref(), &mut message).map_err(refused)?;
        if state.has_sent_message() {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            let response = connection.request(&request, 0..=1).await?;
            if let Some(error) = ResponseError::try_from_code(response.error_code) {
                return Err(response.error_message.map_or_else(|| refused(error), refused));
            }
            challenge = Some(response.auth_bytes);
        }
        if state.is_finished() {
            return Ok(());
        }
    }
}

fn refused(cause: impl Display) -> SendError {
    Failure::new(Exit::Refused, format!("the login at the broker failed: {cause}"))
        .next(format!("check the user, WEFT_TARGET_PASSWORD and {MECHANISM}"))
        .into()
}
