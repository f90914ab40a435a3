//! A proxy before a node, which lets a test change or lose answers.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

/// Answers of a proxy that has lost its node.
pub(crate) const CUT: &str = "";
pub(crate) const TIMEOUT: &str = "HTTP/1.1 504 Gateway Timeout\r\nconnection: close\r\n\r\n";

/// Returns the URL of a new proxy. `answer` gets each request line, and a function that forwards
/// it to the URL `node`.
pub(crate) fn proxy(
    node: &str,
    answer: impl Fn(&str, &dyn Fn() -> Vec<u8>) -> Vec<u8> + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let target = node.trim_start_matches("http://").to_owned();
    let serve = move |mut client: TcpStream| {
        let mut input = BufReader::new(&client);
        let lines = input.by_ref().lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        input.read_exact(&mut body).ok()?;
        let forward = || {
            let mut node = TcpStream::connect(&target).unwrap();
            let head = format!("{}\r\nconnection: close\r\n\r\n", head.join("\r\n"));
            node.write_all(&[head.as_bytes(), &body].concat()).unwrap();
            let mut response = Vec::new();
            node.read_to_end(&mut response).unwrap();
            response
        };
        client.write_all(&answer(head.first()?, &forward)).ok()
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            serve(client);
        }
    });
    url
}
