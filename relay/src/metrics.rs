//! The metrics page: every metric family, with all possible label values.
//! Spec: §7 "Metrics"
//!
//! `text` writes the format, `lag` measures runtime delay, and `listener` serves the page on a
//! separate address.

mod directory;
mod lag;
mod listener;
mod text;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use messaging_core::code::Code;
use messaging_core::time::Ms;
use messaging_relay_engine::{
    COMMIT_BUCKETS_NS, InternalErrorSite, LimitUsage, RelayEngineCounters, SlowSocketReason,
    TEAM_RELAY,
};
use messaging_runtime::{clock, process};
use messaging_wire::directory::{REPLIES, REQUESTS};
use messaging_wire::{ClientFrame, RelayFrame};

use crate::files::Files;
use crate::health::Health;
use crate::preauth::Full;
use crate::survey::{StoreSurvey, Survey, Surveyor};
use lag::{Delays, Lag};
pub(crate) use listener::Listener;
use text::{Kind, Text};

/// Counters that are kept outside the engine.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    refused_total: AtomicU64,
    refused_address: AtomicU64,
    http_errors: AtomicU64,
}

impl Tally {
    /// Counts an upgrade that was refused at a limit on unauthenticated connections.
    pub(crate) fn refused(&self, full: Full) {
        let count = match full {
            Full::Total => &self.refused_total,
            Full::Address => &self.refused_address,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a failure to accept a socket.
    pub(crate) fn http_failed(&self) {
        self.http_errors.fetch_add(1, Ordering::Relaxed);
    }
}

/// The sources of the metrics page.
pub(crate) struct Watch {
    surveyor: Arc<Surveyor>,
    health: Arc<Health>,
    tally: Arc<Tally>,
    files: Arc<Files>,
    lag: Lag,
    started: Ms,
}

impl Watch {
    pub(crate) fn new(
        surveyor: Arc<Surveyor>,
        health: Arc<Health>,
        tally: Arc<Tally>,
        files: Arc<Files>,
    ) -> Self {
        // Keep the start time in a static, because a relay on PostgreSQL creates a new `Watch` for
        // each lease.
        static STARTED: std::sync::OnceLock<Ms> = std::sync::OnceLock::new();
        Self {
            surveyor,
            health,
            tally,
            files,
            lag: Lag::default(),
            started: *STARTED.get_or_init(clock::wall),
        }
    }

    /// Renders the current metrics page.
    async fn page(&self) -> String {
        let (survey, store_answers) = self.surveyor.ask().await;
        let mut page = Text::default();
        self.relay(&mut page, store_answers);
        connections(&mut page, &survey, &self.tally);
        frames(&mut page, &survey);
        queue(&mut page, &survey);
        limits(&mut page, &survey.usage);
        sockets(&mut page, &survey);
        store(&mut page, &survey);
        files(&mut page, &self.files);
        errors(&mut page, &survey.counts, &self.tally);
        if let Some(gauges) = &survey.gauges.directory {
            directory::directory(&mut page, &survey.counts, gauges);
        }
        delays(&mut page, &self.lag.delays());
        self.process(&mut page);
        page.finish()
    }

    fn relay(&self, page: &mut Text, store_answers: bool) {
        page.family(
            "relay_build_info",
            Kind::Gauge,
            "Always 1; the labels give the version and the database schema.",
        );
        let build = [("version", env!("CARGO_PKG_VERSION")), ("schema", schema())];
        page.sample("relay_build_info", &build, 1);
        let conditions = self.health.conditions(store_answers);
        let ready = conditions.iter().all(|(_, holds)| !holds);
        page.one("relay_ready", Kind::Gauge, "1 while the relay can serve.", u8::from(ready));
        page.each(
            "relay_unready",
            Kind::Gauge,
            "1 for each condition that keeps the relay from serving.",
            "why",
            conditions.into_iter().map(|(why, holds)| (why, u8::from(holds))),
        );
    }

    fn process(&self, page: &mut Text) {
        for (name, help, value) in [
            (
                "process_resident_memory_bytes",
                "Resident memory of the process.",
                process::resident_bytes(),
            ),
            ("process_open_fds", "Open files and sockets.", process::open_files()),
        ] {
            if let Some(value) = value {
                page.one(name, Kind::Gauge, help, value);
            }
        }
        page.one(
            "process_start_time_seconds",
            Kind::Gauge,
            "Start time of the process, Unix time.",
            seconds(self.started.0),
        );
    }
}

fn connections(page: &mut Text, survey: &Survey, tally: &Tally) {
    let Survey { counts, gauges, .. } = survey;
    page.each(
        "relay_connections",
        Kind::Gauge,
        "Open connections, before and after their hello.",
        "state",
        [("preauth", gauges.connections_preauth), ("auth", gauges.connections_auth)],
    );
    page.each(
        "relay_connections_refused_total",
        Kind::Counter,
        "Upgrades and hellos refused at a limit.",
        "reason",
        [
            ("preauth_total", tally.refused_total.load(Ordering::Relaxed)),
            ("preauth_address", tally.refused_address.load(Ordering::Relaxed)),
            ("full", counts.refused_full),
        ],
    );
    page.each(
        "relay_auth_failures_total",
        Kind::Counter,
        "Hellos refused, by error code.",
        "code",
        by_code(&counts.auth_failures),
    );
}

fn files(page: &mut Text, files: &Files) {
    let (count, bytes) = files.usage();
    let counts = &files.counts;
    let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
    page.one("relay_files", Kind::Gauge, "Stored files, unfinished uploads included.", count);
    page.one("relay_file_bytes", Kind::Gauge, "Bytes of files, stored or reserved.", bytes);
    page.each(
        "relay_file_warnings_total",
        Kind::Counter,
        "Requests that needed at least 80% of a limit on files.",
        "cap",
        files.warnings.counts(),
    );
    let moved = [("in", read(&counts.bytes_in)), ("out", read(&counts.bytes_out))];
    page.each(
        "relay_file_transfer_bytes_total",
        Kind::Counter,
        "Bytes of files received and served.",
        "direction",
        moved,
    );
    let failed = [
        ("limit", read(&counts.over_limit)),
        ("unauthorized", read(&counts.unauthorized)),
        ("storage", read(&counts.storage_errors)),
        ("missing", read(&counts.missing)),
    ];
    page.each(
        "relay_file_errors_total",
        Kind::Counter,
        "Refused requests for files, and failures of their store.",
        "reason",
        failed,
    );
}

fn frames(page: &mut Text, survey: &Survey) {
    let Survey { counts, gauges, .. } = survey;
    // Only a directory receives and sends the directory frames.
    let (requests, replies): (&[&str], &[&str]) =
        if gauges.directory.is_some() { (&REQUESTS, &REPLIES) } else { (&[], &[]) };
    page.each(
        "relay_frames_in_total",
        Kind::Counter,
        "Frames received, by type.",
        "t",
        by_word(
            ClientFrame::NAMES.into_iter().chain(requests.iter().copied()).chain(["other"]),
            &counts.frames_in,
        ),
    );
    page.each(
        "relay_frames_out_total",
        Kind::Counter,
        "Frames sent, by type.",
        "t",
        by_word(RelayFrame::NAMES.into_iter().chain(replies.iter().copied()), &counts.frames_out),
    );
    page.each(
        "relay_nacks_total",
        Kind::Counter,
        "Requests and envelopes refused, by error code.",
        "code",
        by_code(&counts.nacks),
    );
    page.one(
        "relay_rate_limited_total",
        Kind::Counter,
        "Frames over their device's rate limit.",
        counts.rate_limited,
    );
}

fn queue(page: &mut Text, survey: &Survey) {
    let Survey { counts, gauges, store, .. } = survey;
    let oldest_ms = store.as_ref().map_or(0, |store| store.oldest_ms);
    for (name, kind, help, value) in [
        (
            "relay_queue_full_total",
            Kind::Counter,
            "Envelopes refused for a full queue.",
            counts.queue_full,
        ),
        (
            "relay_seen_full_total",
            Kind::Counter,
            "Envelopes refused because the deduplication table is full.",
            counts.seen_full,
        ),
        ("relay_queue_rows", Kind::Gauge, "Queued envelopes.", gauges.queue_rows),
        ("relay_queue_bytes", Kind::Gauge, "Bytes of queued envelopes.", gauges.queue_bytes),
        ("relay_seen_rows", Kind::Gauge, "Envelope ids kept for deduplication.", gauges.seen_rows),
    ] {
        page.one(name, kind, help, value);
    }
    page.one(
        "relay_queue_oldest_age_seconds",
        Kind::Gauge,
        "Age of the oldest queued envelope; 0 if the queue is empty.",
        seconds(oldest_ms),
    );
    page.each(
        "relay_purged_total",
        Kind::Counter,
        "Rows deleted when they expired.",
        "table",
        by_word(["queue", "seen", "presence"], &counts.purged),
    );
}

fn limits(page: &mut Text, usage: &[LimitUsage]) {
    let sizes = usage.iter().map(|gauge| (gauge.name, gauge.limit));
    page.each("relay_limit", Kind::Gauge, "The size of each limit.", "limit", sizes);

    let help = "What counts against each limit; for a limit per device, the fullest device.";
    let amounts = usage.iter().map(|gauge| (gauge.name, gauge.used));
    page.each("relay_limit_used", Kind::Gauge, help, "limit", amounts);
}

fn sockets(page: &mut Text, survey: &Survey) {
    page.one(
        "relay_buffered_bytes",
        Kind::Gauge,
        "Bytes waiting to be sent, all connections.",
        survey.gauges.buffered_bytes,
    );
    let slow = &survey.counts.slow_terminations;
    page.each(
        "relay_slow_terminations_total",
        Kind::Counter,
        "Connections dropped for falling behind.",
        "reason",
        SlowSocketReason::ALL.map(|reason| (reason.name(), of(slow, &reason))),
    );
}

fn store(page: &mut Text, survey: &Survey) {
    let Survey { counts, gauges, store, .. } = survey;
    let name = "relay_commit_seconds";
    page.family(name, Kind::Histogram, "Time in a commit, its sync included.");
    let mut below = 0;
    for (count, (bound, le)) in
        counts.commit_buckets.iter().zip(COMMIT_BUCKETS_NS.iter().zip(COMMIT_BUCKETS))
    {
        debug_assert_eq!(le.parse().ok(), Some(nanos(*bound)), "the label is the bound");
        below += count;
        page.sample("relay_commit_seconds_bucket", &[("le", le)], below);
    }
    page.sample("relay_commit_seconds_bucket", &[("le", "+Inf")], counts.commits);
    page.sample("relay_commit_seconds_sum", &[], nanos(counts.commit_nanos));
    page.sample("relay_commit_seconds_count", &[], counts.commits);

    page.one(
        "relay_commit_writes_total",
        Kind::Counter,
        "Writes committed; a commit contains several.",
        counts.commit_writes,
    );

    let StoreSurvey { file, log_bytes, .. } = store.unwrap_or_default();
    page.each(
        "relay_store_bytes",
        Kind::Gauge,
        "Database size: used space, free space and write-ahead log.",
        "part",
        [("used", file.used), ("free", file.free), ("wal", log_bytes)],
    );
    page.one(
        "relay_store_failing",
        Kind::Gauge,
        "1 while writes fail.",
        u8::from(gauges.store_failing),
    );
    page.one(
        "relay_store_errors_total",
        Kind::Counter,
        "Writes that failed with a database error.",
        counts.store_errors,
    );
}

fn errors(page: &mut Text, counts: &RelayEngineCounters, tally: &Tally) {
    let inside =
        InternalErrorSite::ALL.map(|place| (place.name(), of(&counts.internal_errors, &place)));
    let http = [("http", tally.http_errors.load(Ordering::Relaxed))];
    page.each(
        "relay_internal_errors_total",
        Kind::Counter,
        "Failures that were caught and logged, by place.",
        "where",
        inside.into_iter().chain(http),
    );
}

fn delays(page: &mut Text, delays: &Delays) {
    let name = "relay_event_loop_delay_seconds";
    page.family(name, Kind::Summary, "Timer delay in the runtime, since startup.");
    for (quantile, delay) in
        [("0.5", delays.percentile(50)), ("0.99", delays.percentile(99)), ("1", delays.longest())]
    {
        page.sample(name, &[("quantile", quantile)], delay.as_secs_f64());
    }
    page.sample("relay_event_loop_delay_seconds_sum", &[], delays.sum().as_secs_f64());
    page.sample("relay_event_loop_delay_seconds_count", &[], delays.count());
}

/// The bounds of [`COMMIT_BUCKETS_NS`] in seconds, as labels.
const COMMIT_BUCKETS: [&str; COMMIT_BUCKETS_NS.len()] =
    ["0.001", "0.0025", "0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "2.5", "5"];

/// Returns a count for each label value in `words`, plus any other value that was counted.
fn by_word(
    words: impl IntoIterator<Item = &'static str>,
    counts: &BTreeMap<&'static str, u64>,
) -> BTreeMap<&'static str, u64> {
    let mut all: BTreeMap<_, _> = words.into_iter().map(|word| (word, 0)).collect();
    all.extend(counts);
    all
}

/// Returns a count for each error code that may appear on the wire. Other codes count as
/// `internal`.
fn by_code(counts: &BTreeMap<Code, u64>) -> BTreeMap<&'static str, u64> {
    let codes = Code::ALL.iter().filter(|code| code.on_wire());
    let mut all: BTreeMap<_, _> = codes.map(|code| (code.as_str(), 0)).collect();
    for (code, count) in counts {
        let shown = if code.on_wire() { *code } else { Code::Internal };
        *all.entry(shown.as_str()).or_default() += count;
    }
    all
}

fn of<K: Ord>(counts: &BTreeMap<K, u64>, key: &K) -> u64 {
    counts.get(key).copied().unwrap_or(0)
}

const fn schema() -> &'static str {
    // Label values are static strings, so this one must change with the schema version.
    const { assert!(TEAM_RELAY.schema == 1) };
    "1"
}

#[expect(clippy::cast_precision_loss, reason = "a reading, not an account")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1e3
}

#[expect(clippy::cast_precision_loss, reason = "a reading, not an account")]
fn nanos(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}
