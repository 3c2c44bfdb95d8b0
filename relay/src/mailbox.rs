//! A connection's outgoing queue: the owner adds frames, and the connection's task takes them out.
//! Spec: §7 "Limits" (bytes buffered for one socket)
//!
//! The engine limits the queue's size: it counts every byte added, learns of every byte written
//! through [`SocketWriteProgress`], and terminates a connection that exceeds its budget. The owner writes
//! small amounts to the socket itself, which is faster than waking the task. It leaves larger ones to the task,
//! because there is only one engine thread.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use messaging_wire::CloseCode;
use tokio::sync::Notify;

use crate::websocket::WebSocketSender;

/// One connection's outbox.
#[derive(Debug, Default)]
pub(crate) struct ConnectionOutbox {
    contents: Mutex<ConnectionOutboxState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct ConnectionOutboxState {
    texts: VecDeque<Arc<str>>,
    /// The total size of the frames that are not yet written.
    bytes: usize,
    /// The bytes written since the owner was last woken for this connection.
    untold: usize,
    verdict: Option<ConnectionDirective>,
    /// The socket, once the task has handled the welcome. The reference is weak, so the socket
    /// closes with the task.
    outlet: Weak<WebSocketSender>,
}

/// The owner's decision about a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionDirective {
    /// The connection's `hello` was accepted.
    Welcome,
    /// Close with this code, after sending the queued frames.
    Close(CloseCode),
    /// Drop the connection immediately.
    Terminate,
}

impl ConnectionOutbox {
    /// Queues a frame without waking the task. The owner wakes each connection once per turn.
    pub(crate) fn queue_frame(&self, text: Arc<str>) {
        let mut contents = self.lock();
        contents.bytes = contents.bytes.saturating_add(text.len());
        contents.texts.push_back(text);
    }

    /// Sets the verdict. The latest one wins, but a close or termination cannot be undone.
    pub(crate) fn set_directive(&self, verdict: ConnectionDirective) {
        let mut contents = self.lock();
        match (contents.verdict, verdict) {
            (Some(ConnectionDirective::Terminate), _)
            | (Some(ConnectionDirective::Close(_)), ConnectionDirective::Welcome) => {}
            (_, ConnectionDirective::Terminate) => {
                contents.texts = VecDeque::new();
                contents.verdict = Some(verdict);
            }
            _ => contents.verdict = Some(verdict),
        }
    }

    /// Lets [`ConnectionOutbox::send`] write to the connection's socket.
    pub(crate) fn share_socket(&self, outlet: &Arc<WebSocketSender>) {
        self.lock().outlet = Arc::downgrade(outlet);
    }

    /// Writes the queued frames from the calling thread if they are small and the socket accepts
    /// them. Never blocks: in any other case, including a verdict or a broken socket, it wakes the
    /// task instead. Calls `wrote` with the bytes written.
    pub(crate) fn send(&self, wrote: impl FnMut(usize)) {
        let direct_sender = {
            let contents = self.lock();
            let can_write_directly = contents.verdict == Some(ConnectionDirective::Welcome)
                && contents.bytes <= DIRECT_WRITE_BYTES;
            if can_write_directly { contents.outlet.upgrade() } else { None }
        };
        let writer = direct_sender.as_deref().and_then(WebSocketSender::try_lock_writer);
        if !matches!(writer.map(|writer| writer.write(|| self.take_frame(), wrote)), Some(Ok(true)))
        {
            self.wake();
        }
    }

    /// Wakes the connection.
    pub(crate) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Waits until the connection is woken, counting wake-ups since the last wait. May wake
    /// spuriously, but never misses one.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Takes the next frame.
    pub(crate) fn take_frame(&self) -> Option<Arc<str>> {
        let mut contents = self.lock();
        let text = contents.texts.pop_front();
        if contents.texts.is_empty() && contents.texts.capacity() > KEPT {
            // Free the capacity left over from a burst.
            contents.texts = VecDeque::new();
        }
        text
    }

    /// Counts bytes as written. Returns whether to wake the owner so that it can resume paused
    /// deliveries. That takes many bytes since it was last woken, or a smaller number if the
    /// mailbox is now empty.
    pub(crate) fn record_written(&self, bytes: usize) -> bool {
        let mut contents = self.lock();
        contents.bytes = contents.bytes.saturating_sub(bytes);
        contents.untold = contents.untold.saturating_add(bytes);
        let wake_threshold = if contents.bytes == 0 { WAKE_BYTES_WHEN_EMPTY } else { WAKE_BYTES };
        let should_report = contents.untold >= wake_threshold;
        if should_report {
            contents.untold = 0;
        }
        should_report
    }

    /// Returns the verdict, if any.
    pub(crate) fn directive(&self) -> Option<ConnectionDirective> {
        self.lock().verdict
    }

    /// Ignores poisoning: the contents change in single steps, so a panic cannot leave them
    /// inconsistent.
    fn lock(&self) -> MutexGuard<'_, ConnectionOutboxState> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The owner is woken after this many bytes are written. This is well below the 1 MiB at which
/// paused deliveries resume. Spec: §7
const WAKE_BYTES: usize = 256 * 1024;
/// Once the mailbox is empty, the owner is woken if this many bytes were written. Deliveries resume
/// at this level when the total buffered across all sockets is high. Fewer bytes are not worth a
/// wake-up.
const WAKE_BYTES_WHEN_EMPTY: usize = 16 * 1024;
/// The most bytes that the owner writes to a socket itself. Writing them takes about as long as
/// waking a thread.
const DIRECT_WRITE_BYTES: usize = 16 * 1024;
/// The capacity, in frames, that an empty mailbox may keep.
const KEPT: usize = 8;

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpStream;

    use super::*;
    use crate::websocket::WebSocket;
    use crate::websocket::tests::{pair, soon};

    /// Returns the mailbox of a welcomed connection, its socket, and the peer's end.
    async fn welcomed() -> (ConnectionOutbox, WebSocket, TcpStream) {
        let mailbox = ConnectionOutbox::default();
        let (socket, peer) = pair().await;
        mailbox.set_directive(ConnectionDirective::Welcome);
        mailbox.share_socket(socket.sender());
        (mailbox, socket, peer)
    }

    /// Sends a frame as the owner does. Returns the bytes written and whether the connection was
    /// woken.
    fn send(mailbox: &ConnectionOutbox, text: &str) -> (usize, bool) {
        let mut left = 0;
        mailbox.queue_frame(text.into());
        mailbox.send(|bytes| left += bytes);
        mailbox.record_written(left);
        (left, mailbox.changed().now_or_never().is_some())
    }

    #[tokio::test]
    async fn small_frame_is_written_directly_without_waking_the_connection_task() {
        let (mailbox, _socket, mut peer) = welcomed().await;
        assert_eq!(send(&mailbox, "ack"), (3, false));
        let mut taken = [0; 5];
        soon(peer.read_exact(&mut taken)).await.unwrap();
        assert_eq!(&taken, b"\x81\x03ack");
        assert_eq!(send(&mailbox, &"x".repeat(DIRECT_WRITE_BYTES + 1)), (0, true));
        assert_eq!(send(&mailbox, "behind it"), (0, true));
    }

    #[tokio::test]
    async fn frame_that_cannot_be_written_directly_wakes_the_connection_task() {
        let unlent = ConnectionOutbox::default();
        unlent.set_directive(ConnectionDirective::Welcome);
        assert_eq!(send(&unlent, "welcome"), (0, true));
        for verdict in
            [ConnectionDirective::Close(CloseCode::Replaced), ConnectionDirective::Terminate]
        {
            let (mailbox, _socket, _peer) = welcomed().await;
            mailbox.set_directive(verdict);
            assert_eq!(send(&mailbox, "last"), (0, true), "{verdict:?}");
        }
        let (mailbox, socket, _peer) = welcomed().await;
        let writing = socket.sender().lock_writer();
        assert_eq!(send(&mailbox, "meanwhile"), (0, true));
        drop(writing);
        drop(socket);
        assert_eq!(send(&mailbox, "too late"), (0, true));
    }

    #[tokio::test]
    async fn connection_task_writes_a_full_sockets_remainder_in_order() {
        let (mailbox, socket, mut peer) = welcomed().await;
        let mut expected = Vec::<u8>::new();
        let mut woken = 0;
        while woken < 3 {
            let text = format!("{:01000}", expected.len());
            expected.extend(b"\x81\x7e\x03\xe8".iter().chain(text.as_bytes()));
            woken += usize::from(send(&mailbox, &text).1);
        }
        let write = async {
            while !socket.sender().lock_writer().write(|| mailbox.take_frame(), drop).unwrap() {
                socket.ready(false).await.unwrap();
            }
        };
        let mut taken = vec![0; expected.len()];
        soon(async { tokio::join!(write, peer.read_exact(&mut taken)) }).await.1.unwrap();
        assert!(taken == expected);
    }

    #[tokio::test]
    async fn texts_come_out_in_order_and_a_wake_before_the_wait_counts() {
        let mailbox = ConnectionOutbox::default();
        for n in 0..20 {
            mailbox.queue_frame(n.to_string().into());
        }
        mailbox.wake();
        mailbox.changed().await;
        let texts: Vec<_> = std::iter::from_fn(|| mailbox.take_frame()).collect();
        assert_eq!(texts.len(), 20);
        assert_eq!((&*texts[0], &*texts[19]), ("0", "19"));
        assert!(mailbox.lock().texts.capacity() <= KEPT, "the burst's room is given back");
    }

    #[test]
    fn drain_is_reported_by_a_quarter_of_the_limit_for_any_write_size() {
        // The two limits at which the engine pauses deliveries.
        for high in [64 * 1024, 4 * 1024 * 1024] {
            for piece in [1_000, 5_000, 16 * 1024, 30_000, 65_536, 1 << 20] {
                let mailbox = ConnectionOutbox::default();
                mailbox.queue_frame("x".repeat(high).into());
                let mut left = high;
                let mut known = high;
                let mut told = 0;
                while left > 0 {
                    let written = piece.min(left);
                    left -= written;
                    if mailbox.record_written(written) {
                        known = left;
                        told += 1;
                    }
                }
                assert!(known <= high / 4, "{high} by {piece}: {known} left at the last word");
                assert!(told <= high / WAKE_BYTES + 1, "{high} by {piece}: told {told} times");
            }
        }
    }

    #[test]
    fn small_write_triggers_no_drain_report() {
        let mailbox = ConnectionOutbox::default();
        for _ in 0..10 {
            mailbox.queue_frame("x".repeat(1_000).into());
            assert!(!mailbox.record_written(1_000));
        }
    }

    #[test]
    fn close_verdict_is_final_and_the_most_severe_one_wins() {
        let mailbox = ConnectionOutbox::default();
        assert_eq!(mailbox.directive(), None);
        mailbox.set_directive(ConnectionDirective::Welcome);
        mailbox.queue_frame("last".into());
        mailbox.set_directive(ConnectionDirective::Close(CloseCode::Replaced));
        mailbox.set_directive(ConnectionDirective::Welcome);
        assert_eq!(mailbox.directive(), Some(ConnectionDirective::Close(CloseCode::Replaced)));
        mailbox.set_directive(ConnectionDirective::Terminate);
        mailbox.set_directive(ConnectionDirective::Close(CloseCode::Stopping));
        assert_eq!(mailbox.directive(), Some(ConnectionDirective::Terminate));
        assert_eq!(mailbox.take_frame(), None, "nobody reads them any more");
    }
}
