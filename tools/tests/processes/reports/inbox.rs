//! A receiver of webhooks, which checks their signatures and lets the test answer.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::mpsc::{Receiver, sync_channel},
    thread,
};

use aws_lc_rs::hmac;
use data_encoding::BASE64;
use serde_json::Value;

use crate::support::{DEADLINE, json};

const SECRET: [u8; 24] = [7; 24];

/// The text of the secret, as a file of Windows has it.
pub(super) fn secret() -> String {
    format!("whsec_{}\r\n", BASE64.encode(&SECRET))
}

/// A webhook with a valid signature, which waits for its answer.
pub(super) struct Request {
    stream: TcpStream,
    pub(super) id: String,
    pub(super) kind: Value,
    pub(super) data: Value,
}

impl Request {
    fn read(stream: TcpStream) -> Self {
        let mut reader = BufReader::new(&stream);
        let mut head = reader.by_ref().lines().map(Result::unwrap).take_while(|it| !it.is_empty());
        assert_eq!(head.next().unwrap(), "POST /hook HTTP/1.1");
        let header =
            |line: String| line.split_once(": ").map(|(name, it)| (name.into(), it.into()));
        let headers: BTreeMap<String, String> = head.filter_map(header).collect();
        let mut body = vec![0; headers["content-length"].parse().unwrap()];
        reader.read_exact(&mut body).unwrap();
        let (id, body) = (headers["webhook-id"].clone(), String::from_utf8(body).unwrap());
        let signed = format!("{id}.{}.{body}", headers["webhook-timestamp"]);
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), signed.as_bytes());
        assert_eq!(headers["webhook-signature"], format!("v1,{}", BASE64.encode(tag.as_ref())));
        let body = json(&body);
        Self { stream, id, kind: body["type"].clone(), data: body["data"].clone() }
    }

    pub(super) fn answer(mut self, status: u16) -> Value {
        let head = "Location: /other\r\nContent-Length: 0\r\nConnection: close";
        write!(self.stream, "HTTP/1.1 {status} X\r\n{head}\r\n\r\n").unwrap();
        self.data
    }
}

/// A receiver on this machine.
pub(super) struct Inbox {
    pub(super) url: String,
    streams: Receiver<TcpStream>,
}

impl Inbox {
    pub(super) fn open() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hook", listener.local_addr().unwrap());
        let (sender, streams) = sync_channel(0);
        thread::spawn(move || listener.incoming().try_for_each(|it| sender.send(it.unwrap())));
        Self { url, streams }
    }

    pub(super) fn next(&self) -> Request {
        Request::read(self.streams.recv_timeout(DEADLINE).unwrap())
    }
}
