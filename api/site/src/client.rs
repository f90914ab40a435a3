//! Client of the routes below `/site/v1`.
//!
//! Invariant: a login crosses a network only inside of TLS, and only to the URL of its context.

use std::{pin::pin, time::Duration};

use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{sleep, timeout};
use weft_api::{
    ClientError, GatewayClient, SiteAnswer, SiteRequest,
    bill::Bill,
    content::signed::{MessageCopy, Route, SeenReadings},
};
use weft_core::{epoch::Trust, tx::NetworkId};
use weft_text::{Error, ErrorKind, Notes};

use crate::{
    api::{Changed, FeedLine, ListedPartner, MemberChange, SiteProblem, SiteReading, SiteStatus},
    credentials::{LoginRole, Session},
    rights::DeviceRights,
};

/// The next step if a site does not answer, or has another authority than its login names.
pub const UNREACHABLE_STEP: &str = "run `weft doctor` on its machine, with sudo for a service; \
    after a new address or a renewal of its secrets, run `weft login` again, because a login needs \
    the authority that it has saved";

/// Limit of a request. A change waits up to a minute for each of its transactions.
const REQUEST_TIME: Duration = Duration::from_secs(200);

/// Time after which a note explains the wait of a confirmation.
const NOTE_TIME: Duration = Duration::from_secs(3);

/// Silence after which a feed counts as lost. A site sends a line every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Pause before a feed connects again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Maximum length of a line of a feed, in bytes.
const LINE_BYTES_MAX: usize = 64 << 20;

/// A site, with the login of its owner or without one.
#[derive(Clone, Debug)]
pub struct SiteClient(GatewayClient);

/// The new private readings of a site. Each one arrives once, also across lost connections.
pub struct SiteFeed {
    /// For a follower of the ledger that runs beside this feed.
    pub seen: SeenReadings,
    site: SiteClient,
    stream: String,
    position: Option<String>,
    answer: Option<SiteAnswer>,
    buffer: Vec<u8>,
    notes: Notes,
}

impl SiteClient {
    pub const fn new(client: GatewayClient) -> Self {
        Self(client)
    }

    pub fn url(&self) -> &str {
        self.0.url()
    }

    /// The node of the site, with the same login.
    pub const fn node(&self) -> &weft_api::NodeClient {
        self.0.site_node()
    }

    /// The gateway of the site, with the same login.
    pub const fn gateway(&self) -> &GatewayClient {
        &self.0
    }

    pub fn host(&self) -> &str {
        self.0.host()
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, Error> {
        self.call("GET", path, &[], None).await
    }

    pub async fn get_with<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, Error> {
        self.call("GET", path, query, None).await
    }

    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: &(impl Serialize + Sync),
    ) -> Result<T, Error> {
        let body = serde_json::to_vec(body).map_err(Error::usage)?;
        self.call("POST", path, &[], Some(body)).await
    }

    pub async fn patch<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: &(impl Serialize + Sync),
    ) -> Result<T, Error> {
        let body = serde_json::to_vec(body).map_err(Error::usage)?;
        self.call("PATCH", path, &[], Some(body)).await
    }

    pub async fn status(&self) -> Result<SiteStatus, Error> {
        self.get(&["status"]).await
    }

    pub async fn device_rights(&self, name: &str) -> Result<DeviceRights, Error> {
        self.get(&["devices", name, "rights"]).await
    }

    /// Confirms the shares or the sales after a restore. The site waits within this one request,
    /// so that it notices each share that arrives meanwhile.
    pub async fn confirm_restored<T: DeserializeOwned>(
        &self,
        kind: &str,
        notes: Notes,
    ) -> Result<T, Error> {
        let path = [kind, "confirmation"];
        let mut request = pin!(self.post(&path, &()));
        if let Ok(answer) = timeout(NOTE_TIME, &mut request).await {
            return answer;
        }
        notes.note("note: a restored site must catch up with the ledger; waiting up to 2 min");
        request.await
    }

    /// The role of the login.
    pub async fn role(&self) -> Result<LoginRole, Error> {
        Ok(self.get::<Session>(&["session"]).await?.role)
    }

    /// All other sites of the network, and the open tickets.
    pub async fn members(&self) -> Result<Vec<ListedPartner>, Error> {
        self.get(&["members"]).await
    }

    /// `member` is a name or an account.
    pub async fn change_member(
        &self,
        member: &str,
        change: &MemberChange,
    ) -> Result<Changed<ListedPartner>, Error> {
        self.patch(&["members", member], change).await
    }

    pub async fn delete<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, Error> {
        self.call("DELETE", path, query, None).await
    }

    /// Starts a download without a limit of time.
    pub async fn download(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<SiteAnswer, Error> {
        self.send(SiteRequest { method: "GET", path, query, body: None, timeout: None }).await
    }

    /// As [`Self::download`], for a request with a body.
    pub(crate) async fn post_for_stream(
        &self,
        path: &[&str],
        body: &(impl Serialize + Sync),
    ) -> Result<SiteAnswer, Error> {
        let body = Some(serde_json::to_vec(body).map_err(Error::usage)?);
        self.send(SiteRequest { method: "POST", path, query: &[], body, timeout: None }).await
    }

    /// Follows the private streams that match `stream`, from the return of this call on.
    pub async fn feed(&self, stream: &str, notes: Notes) -> Result<SiteFeed, Error> {
        self.feed_after(stream, None, notes).await
    }

    /// As [`Self::feed`], but continues after a [position](SiteFeed::position) if there is one.
    pub async fn feed_after(
        &self,
        stream: &str,
        position: Option<String>,
        notes: Notes,
    ) -> Result<SiteFeed, Error> {
        let site = self.clone();
        let stream = stream.to_owned();
        let seen = SeenReadings::default();
        let mut feed =
            SiteFeed { seen, site, stream, position, answer: None, buffer: Vec::new(), notes };
        // The first line has only the position.
        feed.next_line().await?;
        Ok(feed)
    }

    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        method: &'static str,
        path: &[&str],
        query: &[(&'static str, String)],
        body: Option<Vec<u8>>,
    ) -> Result<T, Error> {
        let request = SiteRequest { method, path, query, body, timeout: Some(REQUEST_TIME) };
        let bytes = self.fetch(request).await?;
        let cause = match serde_json::from_slice(&bytes) {
            Ok(answer) => return Ok(answer),
            Err(cause) => cause,
        };
        Err(self.unless_outdated(self.not_a_site(cause)).await)
    }

    /// Returns `error`, unless the version of the site explains it. Boxed like [`Self::fetch`].
    fn unless_outdated(&self, error: Error) -> BoxFuture<'_, Error> {
        Box::pin(async move {
            match self.node().refuse_outdated().await {
                Ok(()) => error,
                Err(outdated) => outdated.into(),
            }
        })
    }

    /// Returns the body of the answer. Not generic and boxed, so that it is compiled only once.
    fn fetch<'a>(&'a self, request: SiteRequest<'a>) -> BoxFuture<'a, Result<Vec<u8>, Error>> {
        Box::pin(async move {
            let answer = self.send(request).await?;
            answer.bytes().await.map(Vec::from).map_err(|error| self.failure(error))
        })
    }

    async fn send(&self, request: SiteRequest<'_>) -> Result<SiteAnswer, Error> {
        let answer = self.0.site_request(request).await.map_err(|error| self.failure(error))?;
        let status = answer.status();
        if (200..300).contains(&status) {
            return Ok(answer);
        }
        let bytes = answer.bytes().await.map_err(|error| self.failure(error))?;
        let error = match serde_json::from_slice::<SiteProblem>(&bytes) {
            Ok(problem) => problem.into(),
            Err(_) => self.not_a_site(format!("status {status}")),
        };
        // An outdated site lacks routes.
        Err(if status == 404 { self.unless_outdated(error).await } else { error })
    }

    /// The sales of the site in one month, or in all. `None` before its first sale.
    pub async fn bill(&self, month: Option<&str>) -> Result<Option<Bill>, Error> {
        let query = month.map(|month| ("month", month.to_owned()));
        self.call("GET", &["bill"], query.as_slice(), None).await
    }

    /// The id of the site's network.
    pub async fn network(&self) -> Result<NetworkId, Error> {
        let constants = self.0.site_node().constants().await;
        Ok(constants.map_err(|error| self.failure(error))?.network)
    }

    /// The genesis of the site's network, as the committee that its owner trusts.
    pub async fn trust(&self) -> Result<Trust, Error> {
        let genesis = self.0.site_node().genesis().await;
        Ok(Trust::from(&genesis.map_err(|error| self.failure(error))?))
    }

    /// Converts the error of a request to this site.
    pub fn failure(&self, error: ClientError) -> Error {
        let ClientError::Unreachable { reason, .. } = error else { return error.into() };
        let cause = format!("cannot reach the site at {}: {reason}", self.url());
        Error::new(ErrorKind::Unreachable, cause).next(UNREACHABLE_STEP)
    }

    fn not_a_site(&self, cause: impl std::fmt::Display) -> Error {
        Error::new(ErrorKind::Unreachable, format!("{} answers as no site: {cause}", self.url()))
            .next("check that `weft up` runs there, in this or a later version")
    }
}

impl SiteFeed {
    /// The place after the readings that the feed has returned.
    pub fn position(&self) -> &str {
        self.position.as_deref().unwrap_or_default()
    }

    /// Returns the readings of the next message. Waits for a lost site. Cancel safe.
    pub async fn next(&mut self) -> Result<Vec<SiteReading>, Error> {
        loop {
            match self.next_line().await {
                Ok(readings) if readings.is_empty() => {}
                Err(error) if error.kind() == ErrorKind::Unreachable => {
                    self.answer = None;
                    self.buffer.clear();
                    self.notes.note(&format!("waiting: {}", error.cause()));
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    async fn next_line(&mut self) -> Result<Vec<SiteReading>, Error> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line = Vec::from_iter(self.buffer.drain(..=end));
                let line = serde_json::from_slice::<FeedLine>(&line);
                let line = line.map_err(|error| self.site.not_a_site(error))?;
                self.position = Some(line.position);
                let copy = line.signed.and_then(|it| {
                    let route = if it.changed { Route::Changed } else { Route::Private };
                    MessageCopy::parse(route, &it.issuer, it.sequence)
                });
                let mut readings = line.readings;
                readings.retain(|one| self.seen.admit(copy, &one.stream, &one.decoded));
                return Ok(readings);
            }
            let answer = match &mut self.answer {
                Some(answer) => answer,
                None => {
                    let mut query = vec![("stream", self.stream.clone())];
                    query.extend(self.position.clone().map(|position| ("after", position)));
                    self.answer.insert(self.site.download(&["readings", "feed"], &query).await?)
                }
            };
            match timeout(SILENCE_MAX, answer.next_bytes()).await {
                Ok(Ok(Some(bytes))) if self.buffer.len() < LINE_BYTES_MAX => {
                    self.buffer.extend(bytes);
                }
                _ => return Err(Error::new(ErrorKind::Unreachable, "the feed of the site ended")),
            }
        }
    }
}
