//! The `tracing` subscriber that writes our events as log lines.
//! Spec: §7, §8.1

use std::fmt;
use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use super::{Level, format_line};
use crate::clock;

/// The target of our events. Events with any other target are dropped.
pub(super) const TARGET: &str = "messaging";

/// Where lines go.
pub(super) type Sink = Arc<Mutex<dyn Write + Send>>;

/// Writes one line for each event, and ignores spans.
pub(super) struct JsonLines(pub(super) Sink);

impl Subscriber for JsonLines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == TARGET
    }

    fn event(&self, event: &Event<'_>) {
        let level = match *event.metadata().level() {
            tracing::Level::ERROR => Level::Error,
            tracing::Level::WARN => Level::Warn,
            tracing::Level::INFO => Level::Info,
            _ => Level::Debug,
        };
        let mut parts = Parts::default();
        event.record(&mut parts);
        let line = format_line(clock::wall(), level, &parts.event, &parts.fields);
        // A thread that panicked while writing ended the process; a poisoned sink is still whole lines.
        let mut sink = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = sink.write_all(line.as_bytes()).and_then(|()| sink.flush());
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// The two values of our events: the name is a string, and the fields are displayed.
#[derive(Default)]
struct Parts {
    event: String,
    fields: String,
}

impl Visit for Parts {
    fn record_str(&mut self, _: &Field, event: &str) {
        event.clone_into(&mut self.event);
    }

    fn record_debug(&mut self, _: &Field, fields: &dyn fmt::Debug) {
        self.fields = format!("{fields:?}");
    }
}
