//! Extracts the text messages from either direction of a WebSocket connection, as an eavesdropper
//! would.
//! Spec: §11

use std::collections::VecDeque;
use std::io::{self, Read, Write};

use tungstenite::protocol::{Role, WebSocketConfig};
use tungstenite::{Error, Message, WebSocket};

/// The parser state for one direction of a connection.
#[derive(Debug)]
pub(super) struct WebSocketTextParser {
    /// The end of the HTTP handshake that has not arrived yet.
    missing_head_end: &'static [u8],
    /// `None` once the stream has ended or could not be parsed. All further bytes are ignored.
    socket: Option<WebSocket<CapturedBytes>>,
}

impl Default for WebSocketTextParser {
    fn default() -> Self {
        // With this setting, a server reads the frames of both directions.
        let config = WebSocketConfig::default().accept_unmasked_frames(true);
        let socket =
            WebSocket::from_raw_socket(CapturedBytes::default(), Role::Server, Some(config));
        Self { missing_head_end: HEAD_END, socket: Some(socket) }
    }
}

impl WebSocketTextParser {
    /// Consumes bytes and returns the text messages that they complete.
    pub(super) fn push(&mut self, mut bytes: &[u8]) -> Vec<String> {
        while let ([expected, missing @ ..], [byte, rest @ ..]) = (self.missing_head_end, bytes) {
            self.missing_head_end = if byte == expected { missing } else { HEAD_END };
            bytes = rest;
        }

        let mut texts = Vec::new();
        let Some(socket) = &mut self.socket else { return texts };
        socket.get_mut().0.extend(bytes);
        loop {
            match socket.read() {
                Ok(Message::Text(text)) => texts.push(text.as_str().to_owned()),
                Ok(_) => {}
                Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => return texts,
                Err(_) => break,
            }
        }
        self.socket = None;
        texts
    }
}

/// A stream that has only the bytes which were captured so far, and drops the answers to pings.
#[derive(Debug, Default)]
struct CapturedBytes(VecDeque<u8>);

impl Read for CapturedBytes {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() { Err(io::ErrorKind::WouldBlock.into()) } else { self.0.read(buffer) }
    }
}

impl Write for CapturedBytes {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

const HEAD_END: &[u8] = b"\r\n\r\n";

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &[u8] = b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n";

    fn frame(first: u8, mask: Option<[u8; 4]>, payload: &[u8]) -> Vec<u8> {
        let masked = if mask.is_some() { 0x80 } else { 0 };
        let mut bytes = vec![first];
        match payload.len() {
            len @ 0..126 => bytes.push(masked | u8::try_from(len).unwrap()),
            len => {
                bytes.push(masked | 126);
                bytes.extend(u16::try_from(len).unwrap().to_be_bytes());
            }
        }
        bytes.extend(mask.iter().flatten());
        let mask = mask.unwrap_or([0; 4]);
        bytes.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
        bytes
    }

    #[test]
    fn texts_are_read_however_the_bytes_arrive() {
        let long = "x".repeat(300);
        let mut bytes = HEAD.to_vec();
        bytes.extend(frame(0x81, Some([1, 2, 3, 4]), "hé".as_bytes()));
        bytes.extend(frame(0x89, None, b"ping"));
        bytes.extend(frame(0x01, None, b"two "));
        bytes.extend(frame(0x8A, None, b""));
        bytes.extend(frame(0x80, None, b"pieces"));
        bytes.extend(frame(0x82, None, b"\xff"));
        bytes.extend(frame(0x81, Some([9; 4]), long.as_bytes()));
        for size in [1, 2, 7, bytes.len()] {
            let mut wire = WebSocketTextParser::default();
            let texts: Vec<String> =
                bytes.chunks(size).flat_map(|chunk| wire.push(chunk)).collect();
            assert_eq!(texts, ["hé", "two pieces", &long], "{size}");
        }
    }

    #[test]
    fn nonsense_is_dropped_without_a_panic() {
        let mut wire = WebSocketTextParser::default();
        assert!(wire.push(&[0xFF; 4_096]).is_empty());
        let mut wire = WebSocketTextParser::default();
        wire.push(HEAD);
        assert!(
            wire.push(&[0x81, 0x7F, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 1]).is_empty()
        );
    }
}
