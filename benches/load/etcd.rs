//! Just enough of etcd's gRPC protocol to watch a key and put a value. Message and field numbers are from etcd's
//! `rpc.proto`.

use std::time::Instant;

use bytes::Bytes;
use http_body_util::BodyExt;
use http_body_util::channel::Sender as StreamSender;
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::http2::SendRequest;
use hyper::header::CONTENT_TYPE;
use serde_json::{Value, json};
use tokio::sync::mpsc::Sender;

use crate::clock::micros;
use crate::peer::{Failure, Peer, StreamBody};

const KEY: &[u8] = b"/config/default";
/// `WatchResponse.created` and `WatchResponse.events`.
const CREATED: u64 = 3;
const EVENTS: u64 = 11;

/// Watches the key on its own connection.
pub struct Watcher {
    body: Incoming,
    messages: Messages,
    /// Dropping this would cancel the watch.
    _request_stream: StreamSender<Bytes>,
    _connection: SendRequest<StreamBody>,
}

impl Watcher {
    /// Returns once etcd has confirmed the watch.
    pub async fn new(peer: &Peer) -> Result<Self, Failure> {
        let mut connection = peer.connect_http2().await?;
        let create = field(1, &field(1, KEY));
        let (request, request_stream) = call(peer, "/etcdserverpb.Watch/Watch", &create).await?;
        let body = connection.send_request(request).await?.into_body();
        let messages = Messages::default();
        let mut watcher =
            Self { body, messages, _request_stream: request_stream, _connection: connection };
        watcher.next(CREATED).await?;
        Ok(watcher)
    }

    /// Sends the arrival time of each event to the channel.
    pub async fn keep_watching(mut self, notifications: Sender<Result<Instant, Failure>>) {
        loop {
            let event = self.next(EVENTS).await.map(|()| Instant::now());
            let has_failed = event.is_err();
            if notifications.send(event).await.is_err() || has_failed {
                return;
            }
        }
    }

    /// Skips messages until one has the field `wanted`.
    async fn next(&mut self, wanted: u64) -> Result<(), Failure> {
        loop {
            while let Some(message) = self.messages.next() {
                if has_field(&message, wanted)? {
                    return Ok(());
                }
            }
            let frame = self.body.frame().await.ok_or("etcd closed the watch")??;
            if let Ok(data) = frame.into_data() {
                self.messages.bytes.extend_from_slice(&data);
            }
        }
    }
}

/// Puts `count` values of `bytes` bytes, each after the previous one has been acknowledged.
pub async fn sequential(peer: &Peer, count: usize, bytes: usize) -> Result<Value, Failure> {
    let connection = peer.connect_http2().await?;
    let mut puts = Vec::with_capacity(count);
    for number in 0..count {
        let value = format!("{number:0bytes$x}");
        let sent = Instant::now();
        put_value(peer, &connection, KEY, value.as_bytes()).await?;
        puts.push(json!({ "micros": micros(sent, Instant::now()) }));
    }
    Ok(json!(puts))
}

/// Puts a value the size of a commit ID, and returns once it is durable.
pub async fn put(
    peer: &Peer,
    connection: &SendRequest<StreamBody>,
    number: usize,
) -> Result<(), Failure> {
    put_value(peer, connection, KEY, format!("{number:040x}").as_bytes()).await
}

pub async fn put_value(
    peer: &Peer,
    connection: &SendRequest<StreamBody>,
    key: &[u8],
    value: &[u8],
) -> Result<(), Failure> {
    let message = [field(1, key), field(2, value)].concat();
    let (request, request_stream) = call(peer, "/etcdserverpb.KV/Put", &message).await?;
    drop(request_stream);
    let response = connection.clone().send_request(request).await?;
    let body = response.into_body().collect().await?;
    let status = body.trailers().and_then(|trailers| trailers.get("grpc-status"));
    if status.is_some_and(|status| status == "0") {
        Ok(())
    } else {
        Err(format!("etcd rejected a put: {:?}", body.trailers()).into())
    }
}

async fn call(
    peer: &Peer,
    path: &str,
    message: &[u8],
) -> Result<(Request<StreamBody>, StreamSender<Bytes>), Failure> {
    let (mut request_stream, body) = StreamBody::new(1);
    let request = peer.request_http2(path).method("POST");
    let request = request.header(CONTENT_TYPE, "application/grpc").header("te", "trailers");
    let mut framed = vec![0];
    framed.extend((message.len() as u32).to_be_bytes());
    framed.extend_from_slice(message);
    request_stream.send_data(framed.into()).await?;
    Ok((request.body(body)?, request_stream))
}

/// Reassembles gRPC messages: a flag byte, a four-byte length and the content.
#[derive(Default)]
struct Messages {
    bytes: Vec<u8>,
}

impl Messages {
    fn next(&mut self) -> Option<Vec<u8>> {
        let (head, rest) = self.bytes.split_first_chunk::<5>()?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
        let message = rest.get(..length)?.to_vec();
        self.bytes.drain(..5 + length);
        Some(message)
    }
}

/// Encodes a length-delimited protobuf field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut length = content.len();
    while length >= 0x80 {
        field.push(length as u8 | 0x80);
        length >>= 7;
    }
    field.push(length as u8);
    field.extend_from_slice(content);
    field
}

fn has_field(mut message: &[u8], wanted: u64) -> Result<bool, Failure> {
    while !message.is_empty() {
        let tag = varint(&mut message)?;
        match tag & 7 {
            _ if tag >> 3 == wanted => return Ok(true),
            0 => _ = varint(&mut message)?,
            2 => {
                let length = varint(&mut message)? as usize;
                message = message.get(length..).ok_or("truncated message from etcd")?;
            }
            kind => {
                return Err(format!("unexpected wire type {kind} in a message from etcd").into());
            }
        }
    }
    Ok(false)
}

fn varint(message: &mut &[u8]) -> Result<u64, Failure> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = message.split_first().ok_or("truncated message from etcd")?;
        *message = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err("overlong varint in a message from etcd".into())
}
