//! WebAssembly of the TypeScript client: all rules of the protocol that the client needs.
//!
//! ```text
//! at = weft_buffer(length)    the caller writes a request there: {"name": NAME, "argument": ..}
//! length = weft_call()
//! at = weft_buffer(length)    the caller reads {"ok": RESULT} or {"error": CAUSE} there
//! ```
//! Bytes are hexadecimal text. `client/js/src/wasm.ts` has the types of requests and results.
//!
//! Invariant: a result depends on its request alone, and for a state machine on its earlier
//! steps. Keys, times and random numbers are arguments.

mod attach;
mod delivery;
mod filter;
mod json;
mod key;
#[path = "../../../../api/keys/src/key_file/content.rs"]
mod key_file;
#[cfg(feature = "market")]
mod market;
mod proof;
mod range;
mod reading;
mod seal;

use std::{cell::RefCell, fmt::Display};

use serde_json::Value;

use crate::json::{Argument, object};

type Answer<T = Value> = Result<T, Refusal>;

/// Cause why the arguments of a request are invalid.
struct Refusal(String);

impl<Cause: Display> From<Cause> for Refusal {
    fn from(cause: Cause) -> Self {
        Self(cause.to_string())
    }
}

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Sets the length of the buffer, and returns its address.
#[expect(unsafe_code, reason = "JavaScript finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_buffer(length: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(length, 0);
        buffer.as_mut_ptr()
    })
}

/// Replaces the request in the buffer by its result, and returns the length in bytes.
#[expect(unsafe_code, reason = "JavaScript finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_call() -> usize {
    let result = match handle_request(&BUFFER.take()) {
        Ok(value) => ("ok", value),
        Err(Refusal(cause)) => ("error", cause.into()),
    };
    BUFFER.set(serde_json::to_vec(&object(vec![result])).unwrap_or_default());
    BUFFER.with_borrow(Vec::len)
}

fn handle_request(request: &[u8]) -> Answer {
    let request = serde_json::from_str(str::from_utf8(request)?)?;
    let request = Argument::new(&request);
    let argument = request.field("argument");
    match request.field("name").text()? {
        "address" => key::address(argument),
        "attach" => attach::step(argument),
        "batches" => reading::pack(argument),
        "callDigest" => delivery::digest_call(argument),
        "claimedIds" => proof::claimed_ids(argument),
        "claimedSpan" => range::claimed_span(argument),
        "decode" => reading::decode(argument),
        "examine" => delivery::examine(argument),
        "filter" => filter::describe(argument),
        "joinRanges" => range::join(argument),
        "key" => key::describe(&argument.bytes()?),
        "nextSequence" => delivery::next_sequence(argument),
        "reading" => reading::draft(argument),
        "register" => seal::register(argument),
        "seal" => seal::sign(argument),
        "selects" => filter::selects(argument),
        "status" => delivery::describe(argument),
        "transfer" => seal::draft_transfer(argument),
        "trust" => proof::read_trust(&argument.bytes()?).map(|_| Value::Null),
        "verify" => proof::verify(argument),
        "verifyRange" => range::verify(argument),
        #[cfg(feature = "market")]
        name => market::handle_request(name, argument),
        #[cfg(not(feature = "market"))]
        name => Err(unknown(name)),
    }
}

fn unknown(name: &str) -> Refusal {
    format!("unknown function {name}; use the files of one archive").into()
}
