//! A TCP proxy between daemon and relay that can drop traffic starting at a given string.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

/// A local port that forwards to a relay.
pub(crate) struct LossyTcpProxy {
    port: u16,
    inner: Arc<LossyTcpProxyState>,
}

struct LossyTcpProxyState {
    relay: AtomicU16,
    /// Once a chunk of the relay's output contains this string, that chunk and all later ones are
    /// dropped.
    held: Mutex<Option<String>>,
    holds: AtomicUsize,
}

impl LossyTcpProxy {
    /// Listens on a free port, with no relay to forward to yet.
    pub(crate) fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let inner = Arc::new(LossyTcpProxyState {
            relay: AtomicU16::new(0),
            held: Mutex::new(None),
            holds: AtomicUsize::new(0),
        });
        let shared = Arc::clone(&inner);
        // The proxy's threads run until the test process exits.
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(relay) =
                    TcpStream::connect(("127.0.0.1", shared.relay.load(Ordering::SeqCst)))
                else {
                    continue;
                };
                let from_client = client.try_clone().unwrap();
                let to_client = client;
                let from_relay = relay.try_clone().unwrap();
                let to_relay = relay;
                thread::spawn(move || pass(from_client, to_relay, None));
                let shared = Arc::clone(&shared);
                thread::spawn(move || pass(from_relay, to_client, Some(&shared)));
            }
        });
        Self { port, inner }
    }

    /// The origin that clients know the relay by.
    pub(crate) fn origin(&self) -> String {
        format!("ws://127.0.0.1:{}", self.port)
    }

    /// Returns the URL that clients connect to.
    pub(crate) fn url(&self) -> String {
        format!("{}/v1/connect", self.origin())
    }

    /// Forwards new connections to the relay on `port`.
    pub(crate) fn lead_to(&self, port: u16) {
        self.inner.relay.store(port, Ordering::SeqCst);
    }

    /// Drops the relay's output from `word` onward, on every connection. `None` restores forwarding
    /// for new connections.
    pub(crate) fn hold(&self, word: Option<&str>) {
        *self.inner.held.lock().unwrap() = word.map(ToOwned::to_owned);
    }

    /// Returns the number of times that output was dropped.
    pub(crate) fn holds(&self) -> usize {
        self.inner.holds.load(Ordering::SeqCst)
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, held_by: Option<&LossyTcpProxyState>) {
    let mut chunk = vec![0; 65_536];
    let mut holding = false;
    while let Ok(read @ 1..) = from.read(&mut chunk) {
        let bytes = &chunk[..read];
        if let Some(inner) = held_by
            && !holding
            && let Some(word) = &*inner.held.lock().unwrap()
            && String::from_utf8_lossy(bytes).contains(word.as_str())
        {
            inner.holds.fetch_add(1, Ordering::SeqCst);
            holding = true;
        }
        if !holding && to.write_all(bytes).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
