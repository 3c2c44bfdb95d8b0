//! A proxy between the daemons and the relay that forwards every byte and records the text frames.
//! Spec: §11

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use messaging_core::ids::Ulid;
use messaging_core::json;
use serde_json::{Map, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

use super::websocket::WebSocketTextParser;

/// The maximum size of a text frame that is parsed, in bytes.
const TEXT_BYTES: usize = 8 * 1_048_576;

/// The tap, listening on loopback.
pub(super) struct RecordingProxy {
    listener: TcpListener,
    address: SocketAddr,
    seen: RecordedFrames,
}

/// The text frames that the tap recorded.
#[derive(Clone, Debug, Default)]
pub(super) struct RecordedFrames(Arc<Mutex<Vec<String>>>);

impl RecordingProxy {
    /// Listens on a free port.
    pub(super) async fn listen() -> std::io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address, seen: RecordedFrames::default() })
    }

    /// Returns the URL that the daemons connect to.
    pub(super) fn origin(&self) -> String {
        format!("ws://{}", self.address)
    }

    /// Forwards connections to the relay until the runtime shuts down.
    pub(super) fn forward_to(self, relay: SocketAddr) -> RecordedFrames {
        let seen = self.seen.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = self.listener.accept().await {
                let seen = self.seen.clone();
                tokio::spawn(async move {
                    let Ok(server) = TcpStream::connect(relay).await else { return };
                    let (from_client, to_client) = client.into_split();
                    let (from_server, to_server) = server.into_split();
                    tokio::join!(
                        copy_stream(from_client, to_server, seen.clone()),
                        copy_stream(from_server, to_client, seen),
                    );
                });
            }
        });
        seen
    }
}

/// Copies one direction until EOF, then shuts down the writer.
async fn copy_stream(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, seen: RecordedFrames) {
    let mut wire = WebSocketTextParser::default();
    let mut chunk = vec![0; 16 * 1_024];
    while let Ok(read @ 1..) = from.read(&mut chunk).await {
        let bytes = chunk.get(..read).unwrap_or_default();
        let texts = wire.push(bytes);
        seen.0.lock().unwrap_or_else(PoisonError::into_inner).extend(texts);
        if to.write_all(bytes).await.is_err() {
            break;
        }
    }
    // The other side may be gone already.
    let _ = to.shutdown().await;
}

impl RecordedFrames {
    /// Returns the envelope with this id, as it was sent to the relay.
    pub(super) fn envelope(&self, id: &Ulid) -> Option<Map<String, Value>> {
        let texts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        texts.iter().find_map(|text| {
            let frame = json::parse(text.as_bytes(), TEXT_BYTES).ok()?;
            let envelope = frame.get("env")?.as_object()?;
            (envelope.get("id")?.as_str() == Some(id.as_str())).then(|| envelope.clone())
        })
    }

    /// Whether `text` appeared on the wire in plaintext.
    pub(super) fn contains(&self, text: &str) -> bool {
        let texts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        texts.iter().any(|seen| seen.contains(text))
    }

    /// Returns the number of recorded text frames.
    pub(super) fn count(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }
}
