//! Management routes of a gateway: requests with the operator token, repeated after a lost answer.
//!
//! Invariant: the operator token crosses a network without TLS only if the URL says `insecure`. A
//! saved token goes only to the URL with which it was saved.

use std::{env, path::Path, time::Duration};

use serde::de::DeserializeOwned;
use tokio::time::sleep;
use weft_api::{Authorities, ClientError, GatewayClient, GatewayDescription, codes};
use weft_core::{address::Address, message::PeerAddress};
use weft_registry::{
    ChangeError, DeviceName, DevicePage, DeviceRecord, OperatorToken, QuotaRequest,
};
use weft_text::argument::{DEVICES, OPERATOR_TOKEN};

use super::{Request, refusal, running};
use crate::{Error, ErrorKind, Settings, files::contexts};

/// Scheme by which the user accepts plain HTTP to another host.
pub(crate) const INSECURE: &str = "http+insecure://";

/// Pauses before the repeats of a request that got no answer.
const PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// Maximum records of a list: ten times the entries of a gateway. More are an error.
const RECORDS_MAX: usize = 1_000_000;

/// A gateway with its operator token.
#[derive(Clone)]
pub(super) struct Remote {
    client: GatewayClient,
    token: String,
}

/// A client without a token, for a URL that protects the token or is marked as insecure.
pub(crate) fn client(url: &Path, settings: &Settings) -> Result<GatewayClient, Error> {
    let text = url.to_string_lossy();
    if text.contains(',') {
        return Err(Error::usage(format!("{text} is a list")).next("write the URL of one gateway"));
    }
    let insecure = text.strip_prefix(INSECURE).map(|rest| format!("http://{rest}"));
    let url = insecure.as_deref().unwrap_or(&text);
    let client = GatewayClient::new(url, settings.authorities()?).map_err(|it| failure(url, it))?;
    if insecure.is_some() || client.is_confidential() {
        return Ok(client);
    }
    let place = client.url().trim_start_matches("http://");
    Err(Error::usage(format!("{url} would send the operator token without encryption")).next(
        format!("use the HTTPS port of the gateway; in a trusted network, write {INSECURE}{place}"),
    ))
}

impl Remote {
    /// The gateway at `url`, with the token of `settings` or of the context.
    pub(super) fn open(url: &Path, settings: &Settings) -> Result<Self, Error> {
        let client = client(url, settings)?;
        let context = contexts::active()?;
        let saved = context.operator_token.as_ref();
        let saved = saved.filter(|_| context.devices.as_deref() == Some(url));
        let given = settings.operator_token.as_ref().filter(|token| !token.is_empty());
        let token = given.or(saved).ok_or_else(|| {
            Error::usage(format!("no operator token is known for {}", client.url()))
                .next(token_step())
        })?;
        Ok(Self::new(client, token.trim()))
    }

    /// The gateway that runs with `registry`; `None` if this user cannot reach it safely.
    pub(super) fn beside(registry: &Path) -> Option<Self> {
        let client =
            GatewayClient::new(&running::url_of(registry)?, Authorities::default()).ok()?;
        // The address is one of this machine, but a proxy would see the token.
        let proxies = ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"];
        if !client.is_confidential() && proxies.iter().any(|name| env::var_os(name).is_some()) {
            return None;
        }
        Some(Self::new(client, &OperatorToken::beside(registry).load_or_create().ok()?))
    }

    fn new(client: GatewayClient, token: &str) -> Self {
        Self { client: client.with_token(token), token: token.to_owned() }
    }

    pub(super) fn url(&self) -> &str {
        self.client.url()
    }

    pub(super) fn host(&self) -> &str {
        self.client.host()
    }

    pub(super) fn token(&self) -> &str {
        &self.token
    }

    pub(super) async fn account(&self) -> Result<Address, Error> {
        let description: GatewayDescription = self.get(&["admin"], &[]).await?;
        Ok(Address::of(description.account))
    }

    /// Id and socket of the reader endpoint; `None` before the first private device.
    pub(super) async fn socket(&self) -> Result<Option<PeerAddress>, Error> {
        let description: GatewayDescription = self.get(&["admin"], &[]).await?;
        let Some(text) = description.endpoint else { return Ok(None) };
        let socket = text.split_once('@').and_then(|(id, address)| {
            Some(PeerAddress { id: id.parse().ok()?, address: address.parse().ok()? })
        });
        let invalid = || Error::failed(format!("{} states the endpoint {text:?}", self.url()));
        socket.map(Some).ok_or_else(invalid)
    }

    pub(super) async fn record(&self, name: &DeviceName) -> Result<Option<DeviceRecord>, Error> {
        match self.get(&["admin", "devices", segment(name)?], &[]).await {
            Err(error) if error.code() == Some(ChangeError::UNKNOWN) => Ok(None),
            record => record.map(Some),
        }
    }

    pub(super) async fn records(&self) -> Result<Vec<DeviceRecord>, Error> {
        let mut records = Vec::new();
        let mut query = Vec::new();
        while records.len() <= RECORDS_MAX {
            let page: DevicePage = self.get(&["admin", "devices"], &query).await?;
            let next = page.next.filter(|_| !page.devices.is_empty());
            records.extend(page.devices);
            let Some(next) = next else { return Ok(records) };
            query = vec![("after", next.into())];
        }
        Err(Error::failed(format!("{} lists more than {RECORDS_MAX} devices", self.url())))
    }

    /// Sends a change, and again if its answer is lost. A repeat has no further effect.
    pub(super) async fn send(&self, name: &DeviceName, request: &Request) -> Result<(), Error> {
        repeated(|| self.send_once(name, request)).await.map_err(|error| {
            if error.kind() != ErrorKind::Unreachable {
                return error;
            }
            let step = error.next_step().unwrap_or_default().to_owned();
            error.next(format!(
                "{step}; the change of {name} may apply, so check with `weft device list`"
            ))
        })?
    }

    /// Returns the outcome that the gateway states, or an error if it states none.
    pub(super) async fn send_once(
        &self,
        name: &DeviceName,
        request: &Request,
    ) -> Result<Result<(), Error>, Error> {
        let client = &self.client;
        let device = segment(name)?;
        let sent = match request {
            Request::Add(entry) => client.admin_write(device, true, entry).await,
            Request::Change(change) => client.admin_write(device, false, change).await,
            Request::Commands(change) => client.admin_write(device, false, change).await,
            Request::Privacy(change) => client.admin_write(device, false, change).await,
            Request::Profile(change) => client.admin_write(device, false, change).await,
            Request::Quota(quota) => {
                client.admin_write(device, false, &QuotaRequest { quota: *quota }).await
            }
            Request::Retention(change) => client.admin_write(device, false, change).await,
        };
        let Err(error) = sent else { return Ok(Ok(())) };
        let refused = error.problem().and_then(|it| refusal(&it.code, &it.detail, name));
        refused.map(Err).ok_or_else(|| failure(self.url(), error))
    }

    async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, Error> {
        let request = || async move {
            self.client.admin_get(path, query).await.map_err(|error| failure(self.url(), error))
        };
        repeated(request).await
    }
}

/// Makes a request, and again while it gets no answer.
async fn repeated<T, F>(request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    for pause in PAUSES {
        match request().await {
            Err(error) if error.kind() == ErrorKind::Unreachable => {}
            answered => return answered,
        }
        sleep(pause).await;
    }
    request().await
}

/// The name as a part of a URL, which cannot be `.` or `..`.
fn segment(name: &DeviceName) -> Result<&str, Error> {
    if matches!(name.as_str(), "." | "..") {
        return Err(
            Error::usage(format!("no URL can name the device {name}")).next("select another name")
        );
    }
    Ok(name.as_str())
}

fn token_step() -> String {
    format!(
        "set WEFT_OPERATOR_TOKEN or {OPERATOR_TOKEN} to the content of operator.token, which lies \
         beside the registry of the gateway"
    )
}

/// Converts the error of a request to the gateway at `url`.
pub(crate) fn failure(url: &str, error: ClientError) -> Error {
    let select = format!("check that the gateway runs, and that {DEVICES} is its HTTP address");
    let unreachable = |reason: &str| {
        Error::new(ErrorKind::Unreachable, format!("cannot reach the gateway at {url}: {reason}"))
    };
    let step = error.next_step().unwrap_or_default();
    let is_tls = error.is_tls();
    match error {
        ClientError::Url { reason, .. } => {
            Error::usage(format!("invalid gateway URL {url:?}: {reason}")).next(step)
        }
        // Each error of TLS has a next step of its own, and the general one names a node.
        ClientError::Unreachable { reason, .. } if is_tls => unreachable(&reason).next(step),
        ClientError::Unreachable { reason, .. } | ClientError::NotANode { reason, .. } => {
            unreachable(&reason).next(select)
        }
        // A proxy or a limit of connections.
        ClientError::Refused(problem) if matches!(problem.status, 502..=504) => {
            unreachable(&problem.detail).next(select)
        }
        ClientError::Refused(problem) if problem.code == codes::NOT_FOUND => {
            Error::new(ErrorKind::Refused, format!("{url} has no routes that manage devices"))
                .next(select)
        }
        ClientError::Refused(problem) => {
            let cause = format!("the gateway at {url} refused: {}", problem.detail);
            let error = Error::new(ErrorKind::Refused, cause).with_code(&problem.code);
            if problem.status == 401 { error.next(token_step()) } else { error }
        }
        other => other.into(),
    }
}
