//! The program at the other end of a call's socket: its request, and the replies to it.

use std::{fmt::Display, io, str::FromStr};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{UnixStream, unix::OwnedWriteHalf},
    sync::{Mutex, mpsc},
};
use weft_api::content::foreign;
use weft_sdk::{ChangeResult, Error, Note, Notes};
use weft_text::argument::parse_optional;

/// Size of a request: a group of the longest readings, with a margin. A longer one is refused.
const REQUEST_BYTES_MAX: u64 = 64 << 20;

/// Replies that wait for the program: a page of a node. A call with a full queue pauses.
const QUEUE_MAX: usize = 1_024;

/// Passes notes to the program of the current call.
pub(crate) const NOTES: Notes = Notes::to(&note);

tokio::task_local! {
    static REPLIES: mpsc::Sender<Vec<u8>>;
}

/// Receiver of the results of one call.
pub(crate) struct Caller {
    replies: mpsc::Sender<Vec<u8>>,
    /// The lines that the program sends after its request.
    messages: Mutex<mpsc::Receiver<Vec<u8>>>,
}

/// Bytes of a request, in hexadecimal.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct HexBytes(pub(crate) Vec<u8>);

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Reply<'a, T = ()> {
    Item(T),
    Note(&'a str),
    Confirm(()),
    End(()),
    Error {
        exit: u8,
        code: Option<&'a str>,
        message: String,
        result: Option<&'a str>,
        body: Option<String>,
    },
}

/// Answers the request on `socket` with `run`, until the program closes its end.
pub(crate) async fn answer<R: DeserializeOwned>(
    socket: UnixStream,
    run: impl AsyncFnOnce(R, &Caller) -> Result<(), Error>,
) {
    let (input, output) = socket.into_split();
    let (replies, queue) = mpsc::channel(QUEUE_MAX);
    // On another thread, so that a note arrives while this thread waits for the lock of a key.
    tokio::spawn(write_replies(queue, output));
    let mut input = BufReader::new(input);
    let (received, messages) = mpsc::channel(1);
    let caller = Caller { replies, messages: messages.into() };
    let request = read_line(&mut input).await.and_then(|line| parse_line(&line));
    let closed = async {
        while let Ok(line) = read_line(&mut input).await
            && received.send(line).await.is_ok()
        {}
    };
    let call = REPLIES.scope(caller.replies.clone(), async { run(request?, &caller).await });
    let result = tokio::select! {
        biased;
        () = closed => return,
        result = call => result,
    };
    let last = result.as_ref().map_or_else(Reply::error, |()| Reply::End(()));
    // The program may have left.
    let _ = caller.send(&last).await;
}

/// Parses the optional argument `name`.
pub(crate) fn parse_some<T: FromStr<Err: Display>>(
    name: &str,
    text: Option<&str>,
) -> Result<Option<T>, Error> {
    parse_optional(name, text, str::parse)
}

impl Caller {
    /// Passes one result to the program.
    pub(crate) async fn item(&self, item: impl Serialize) -> Result<(), Error> {
        self.send(&Reply::Item(item)).await
    }

    /// Waits until the program has processed all items, and asks for the next one.
    pub(crate) async fn confirm(&self) -> Result<(), Error> {
        self.send(&<Reply<'_>>::Confirm(())).await?;
        self.messages.lock().await.recv().await;
        Ok(())
    }

    /// Waits for the next message of the program.
    pub(crate) async fn message<M: DeserializeOwned>(&self) -> Result<M, Error> {
        parse_line(&self.messages.lock().await.recv().await.unwrap_or_default())
    }

    async fn send(&self, reply: &Reply<'_, impl Serialize>) -> Result<(), Error> {
        self.replies
            .send(reply.line())
            .await
            .map_err(|_| Error::failed("the program has ended the call"))
    }
}

impl<'a> Reply<'a> {
    fn error(error: &'a Error) -> Self {
        Self::Error {
            exit: error.kind() as u8,
            code: error.code(),
            message: error.to_string(),
            result: error.result().map(ChangeResult::name),
            body: error.body().map(|body| body.to_string()),
        }
    }
}

impl<T: Serialize> Reply<'_, T> {
    fn line(&self) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).expect("all keys of replies are texts");
        line.push(b'\n');
        line
    }
}

impl TryFrom<String> for HexBytes {
    type Error = data_encoding::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        HEXLOWER.decode(text.as_bytes()).map(Self)
    }
}

/// The sender of a note cannot wait for a full queue, and a task beside the call has no queue. Such
/// a note goes to standard error.
fn note(note: Note<'_>) {
    if note.is_progress {
        return;
    }
    let line = <Reply<'_>>::Note(&foreign::lines(note.text)).line();
    if !REPLIES.try_with(|replies| replies.try_send(line).is_ok()).unwrap_or(false) {
        Notes::STDERR.note(note.text);
    }
}

async fn read_line(input: impl AsyncBufRead + Unpin) -> Result<Vec<u8>, Error> {
    let mut line = Vec::new();
    input.take(REQUEST_BYTES_MAX).read_until(b'\n', &mut line).await.map_err(Error::failed)?;
    if !line.ends_with(b"\n") {
        return Err(Error::usage(format!("the arguments exceed {REQUEST_BYTES_MAX} bytes"))
            .next("pass smaller values"));
    }
    Ok(line)
}

fn parse_line<R: DeserializeOwned>(line: &[u8]) -> Result<R, Error> {
    // In two steps, so that an error names no column of a line that the user never wrote.
    let request = serde_json::from_slice(line).and_then(serde_json::from_value);
    request.map_err(|error| Error::usage(error).during("invalid argument"))
}

async fn write_replies(
    mut queue: mpsc::Receiver<Vec<u8>>,
    mut output: OwnedWriteHalf,
) -> io::Result<()> {
    let mut lines = Vec::new();
    while queue.recv_many(&mut lines, QUEUE_MAX).await > 0 {
        output.write_all(&lines.concat()).await?;
        lines.clear();
    }
    Ok(())
}
