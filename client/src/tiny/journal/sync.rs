//! Sync: delivers the journal in steps, over a link that makes one request at a time.
//!
//! ```text
//! GET  /time/DEVICE                         before a round, for a device without a clock
//! POST /up/DEVICE/sealed?wait_final=S       the registration or a batch
//! GET  /receipts/DEVICE/NUMBER?wait_final=S while that message has no outcome
//! ```
//!
//! Invariants: a step makes at most one signature and one request. A bounded number of steps
//! delivers a message or ends with an error. The loss of [`SyncState`] costs only a repeated post.

use core::ffi::CStr;

use weft_core::{
    codec::{Sink as _, SliceSink},
    keys::Signer,
    time::{Span, Time},
};

use super::{
    Journal, JournalError, JournalFlash, Progress, Refusal, Sender, http_date,
    receipt::{decimal, member},
};

/// Room for the body of a response, in bytes. Each receipt of a signed body is shorter.
pub const ANSWER_BYTES: usize = 1024;
/// Room for the value of the header Date, in bytes.
pub const DATE_BYTES: usize = 32;

/// Longest wait that a gateway grants, in seconds.
const WAIT_SECONDS_MAX: u8 = 60;
/// Room for a path with the longest device name, in bytes. A longer path is an error.
const PATH_BYTES: usize = 112;
/// Pending answers without an applied message, after which a sync ends with a timeout.
const PENDING_MAX: u8 = 20;
/// Further posts without an applied batch, after which a sync ends with the last refusal.
const RETRIES_MAX: u8 = 3;

/// Link to a gateway, over HTTP or CoAP.
pub trait GatewayLink {
    /// Name of the device at the gateway.
    fn device(&self) -> &[u8];

    /// Longest wait of the gateway for a final receipt, in seconds: 0 to 60.
    fn wait_seconds(&self) -> u32;

    /// Reads the counter whose values the firmware records; `None` if it records real times.
    fn counter(&mut self) -> Option<Span>;

    /// Sends a POST with `body`, or else a GET, with the device token. Fills `response`, and
    /// returns its status, such as 401 for 4.01 of CoAP. Returns `None` without a response.
    fn request(&mut self, path: &CStr, body: Option<&[u8]>, response: &mut Response)
    -> Option<u16>;
}

/// Room for a response of the gateway.
#[derive(Debug)]
#[non_exhaustive]
pub struct Response {
    /// The body, or its start.
    pub answer: [u8; ANSWER_BYTES],
    /// Used bytes of `answer`.
    pub answer_bytes: usize,
    /// Value of the header Date, if there is one.
    pub date: [u8; DATE_BYTES],
}

impl Response {
    const EMPTY: Self = Self { answer: [0; ANSWER_BYTES], answer_bytes: 0, date: [0; DATE_BYTES] };

    fn body(&self) -> &[u8] {
        self.answer.get(..self.answer_bytes).unwrap_or(&self.answer)
    }
}

/// Result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncStep {
    /// All readings are delivered.
    Delivered,
    /// The next step can follow at once.
    Again,
    /// The gateway has a message without an outcome. The next step follows after about 200 ms.
    Pending,
}

/// End of a sync that has left readings in flash. The next step begins a new sync.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SyncError {
    /// The link has returned no response.
    #[error("no response from the gateway: check the link, the host and the port")]
    NoResponse,
    /// The status 401 or 403.
    #[error("the gateway refuses the login: check name and token, and enable the device")]
    Login,
    /// The status 400.
    #[error("the gateway refuses the message: check the network")]
    Denied,
    /// The status 429, or one from 500 on.
    #[error("the gateway is unavailable, or the quota of the day is used: sync again later")]
    Busy,
    /// The message is still pending. The next sync fetches its receipt.
    #[error("the gateway has the message, but no outcome yet: sync again later")]
    Timeout,
    /// The readings need a time, and the response has none.
    #[error("the gateway has not stated the time: pass its header Date, or upgrade it")]
    NoTime,
    /// The device name or the wait of the link is invalid.
    #[error("invalid link: pass the device's name at the gateway, and a wait of at most 60 s")]
    Link,
    /// The message took no effect, and another try would not help now.
    #[error("the message was refused ({0:?}): check the device's key and membership")]
    Refused(Refusal),
    /// The journal has failed, or the response is no delivery receipt.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// Progress of a sync, in memory.
#[derive(Debug, Default)]
pub(super) struct SyncState {
    /// Number of the message whose receipt the next step fetches, big-endian.
    pending: Option<[u8; 8]>,
    pending_answers: u8,
    retries: u8,
}

#[derive(Clone, Copy)]
enum Request<'a> {
    Time,
    Post(&'a [u8]),
    Receipt([u8; 8]),
}

impl<F: JournalFlash> Journal<F> {
    /// Takes one step of the delivery: learns the time, registers the device, posts a batch or
    /// fetches a receipt. Call it until the result is [`SyncStep::Delivered`] or an error.
    ///
    /// `buffer` is that of [`Self::next_message`]. The firmware may record, sleep or restart
    /// between two steps.
    pub fn sync(
        &mut self,
        sender: &Sender<impl Signer>,
        link: &mut dyn GatewayLink,
        buffer: &mut [u8],
    ) -> Result<SyncStep, SyncError> {
        let result = self.take_step(sender, link, buffer);
        if matches!(result, Ok(SyncStep::Delivered) | Err(_)) {
            self.sync = SyncState { pending: self.sync.pending, ..SyncState::default() };
            self.is_time_fresh = false;
        }
        result
    }

    fn take_step(
        &mut self,
        sender: &Sender<impl Signer>,
        link: &mut dyn GatewayLink,
        buffer: &mut [u8],
    ) -> Result<SyncStep, SyncError> {
        if let Some(number) = self.sync.pending {
            return self.exchange(sender, link, Request::Receipt(number));
        }
        if link.counter().is_some() && self.needs_time()? {
            return self.learn_time(link).map(|()| SyncStep::Again);
        }
        let Some(message) = self.next_message(sender, buffer)? else {
            return Ok(SyncStep::Delivered);
        };
        self.exchange(sender, link, Request::Post(buffer.get(..message.bytes).unwrap_or_default()))
    }

    /// Dated readings leave first, so that a new time finds room for all its datings.
    fn needs_time(&mut self) -> Result<bool, JournalError> {
        if self.is_time_fresh || self.has_readings_before(self.state.fixed_end())? {
            return Ok(false);
        }
        Ok(!self.state.known_time.is_set() || self.has_readings_before(self.readings.end())?)
    }

    /// Not inlined, so that the response is not on the stack during a signature.
    #[inline(never)]
    fn learn_time(&mut self, link: &mut dyn GatewayLink) -> Result<(), SyncError> {
        let mut response = Response::EMPTY;
        let now_ms = match send(link, Request::Time, &mut response)? {
            200..300 => member(response.body(), b"time").and_then(decimal),
            // Another server at the gateway's address, such as a router, can have any date.
            404 if member(response.body(), b"code") == Some(b"not_found") => {
                http_date::parse(&response.date)
            }
            _ => None,
        };
        // The counter is read last, because a radio can take many seconds to connect.
        let (now_ms, counter) = now_ms.zip(link.counter()).ok_or(SyncError::NoTime)?;
        match self.set_time(counter, Time::from_millis(now_ms)) {
            // Damage has taken the readings of all datings, which the next round frees.
            Err(JournalError::Full) => self.is_time_fresh = true,
            result => result?,
        }
        Ok(())
    }

    /// Not inlined, as [`Self::learn_time`].
    #[inline(never)]
    fn exchange(
        &mut self,
        sender: &Sender<impl Signer>,
        link: &mut dyn GatewayLink,
        request: Request<'_>,
    ) -> Result<SyncStep, SyncError> {
        let mut response = Response::EMPTY;
        let status = send(link, request, &mut response)?;
        let was_pending = self.sync.pending.take().is_some();
        let was_registered = self.state.is_registered;
        let progress = match status {
            400 => return Err(SyncError::Denied),
            // The receipt has expired, or the gateway has lost its queue.
            404 if was_pending => Progress::Unrelated,
            _ => self.handle_answer(sender, response.body())?,
        };
        let sync = &mut self.sync;
        match progress {
            // A registration keeps the counts, because it can alternate with a refused batch.
            Progress::Applied if was_registered != self.state.is_registered => {}
            Progress::Applied => *sync = SyncState::default(),
            Progress::Pending(number) => {
                sync.pending = Some(number.to_be_bytes());
                sync.pending_answers += 1;
                let is_patient = sync.pending_answers < PENDING_MAX;
                return if is_patient { Ok(SyncStep::Pending) } else { Err(SyncError::Timeout) };
            }
            Progress::Refused(Refusal::SequenceUsed | Refusal::Rejected | Refusal::Fuel)
            | Progress::Unrelated
                if sync.retries < RETRIES_MAX =>
            {
                sync.retries += 1;
            }
            Progress::Refused(refusal) => return Err(SyncError::Refused(refusal)),
            Progress::Unrelated => return Err(JournalError::Answer.into()),
        }
        Ok(SyncStep::Again)
    }
}

/// Makes a request. Returns its status, unless that status is an error for each kind of request.
fn send(
    link: &mut dyn GatewayLink,
    request: Request<'_>,
    response: &mut Response,
) -> Result<u16, SyncError> {
    let mut path = [0; PATH_BYTES];
    let path = write_path(link, request, &mut path).ok_or(SyncError::Link)?;
    let body = if let Request::Post(body) = request { Some(body) } else { None };
    match link.request(path, body, response).ok_or(SyncError::NoResponse)? {
        401 | 403 => Err(SyncError::Login),
        429 | 500.. => Err(SyncError::Busy),
        status => Ok(status),
    }
}

fn write_path<'a>(
    link: &dyn GatewayLink,
    request: Request<'_>,
    path: &'a mut [u8],
) -> Option<&'a CStr> {
    let device = link.device();
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !matches!(byte, b'/' | b'?' | b'#');
    let seconds = u8::try_from(link.wait_seconds()).ok()?;
    if device.is_empty() || !device.iter().all(is_plain) || seconds > WAIT_SECONDS_MAX {
        return None;
    }
    let digit = |value: u8| if value < 10 { b'0' + value } else { b'a' + value - 10 };
    let (before, after): (&[u8], &[u8]) = match request {
        Request::Time => (b"/time/", b""),
        Request::Post(_) => (b"/up/", b"/sealed"),
        Request::Receipt(_) => (b"/receipts/", b"/"),
    };
    let mut out = SliceSink::new(path);
    out.put(before);
    out.put(device);
    out.put(after);
    if let Request::Receipt(number) = request {
        for byte in number {
            out.put(&[digit(byte >> 4), digit(byte & 15)]);
        }
    }
    if !matches!(request, Request::Time) {
        out.put(b"?wait_final=");
        if seconds >= 10 {
            out.put(&[digit(seconds / 10)]);
        }
        out.put(&[digit(seconds % 10)]);
    }
    out.finish().ok()?;
    CStr::from_bytes_until_nul(path).ok()
}
