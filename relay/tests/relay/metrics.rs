//! The metrics page: what is on it, where it is, and what can never be on it.
//! Spec: §7 "Metrics"

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use messaging_core::code::Code;
use messaging_relay_engine::NotReadyReason;
use messaging_wire::RelayFrame;

use crate::harness::{TestRelay, WebSocketTestClient, get, http};

/// A parsed metrics page. The parser is stricter than a scraper's.
#[derive(Debug)]
pub(crate) struct ParsedMetricsPage {
    pub(crate) samples: BTreeMap<String, f64>,
    /// Families with their types.
    pub(crate) families: BTreeMap<String, String>,
}

impl ParsedMetricsPage {
    pub(crate) fn read(text: &str) -> Self {
        assert!(text.ends_with('\n'));
        let mut page = Self { samples: BTreeMap::new(), families: BTreeMap::new() };
        let mut lines = text.lines().peekable();
        while let Some(line) = lines.next() {
            let (name, help) =
                line.strip_prefix("# HELP ").and_then(|line| line.split_once(' ')).unwrap();
            assert!(!help.is_empty());
            let kind = lines.next().unwrap().strip_prefix(&format!("# TYPE {name} ")).unwrap();
            assert!(
                page.families.insert(name.to_owned(), kind.to_owned()).is_none(),
                "{name} twice"
            );
            assert_eq!(kind == "counter", name.ends_with("_total"), "{name}");
            while let Some(sample) = lines.next_if(|line| !line.starts_with('#')) {
                let (series, value) = sample.rsplit_once(' ').unwrap();
                let of = series.split('{').next().unwrap();
                let suffix = of.strip_prefix(name).unwrap_or_else(|| panic!("{sample} in {name}"));
                let suffixes: &[&str] = match kind {
                    "counter" | "gauge" => &[""],
                    "histogram" => &["_bucket", "_sum", "_count"],
                    "summary" => &["", "_sum", "_count"],
                    other => panic!("{other}"),
                };
                assert!(suffixes.contains(&suffix), "{sample}");
                let value: f64 = value.parse().unwrap();
                assert!(value.is_finite() && value >= 0.0, "{sample}");
                assert!(page.samples.insert(series.to_owned(), value).is_none(), "{series} twice");
            }
        }
        page
    }

    pub(crate) fn get(&self, series: &str) -> f64 {
        *self.samples.get(series).unwrap_or_else(|| panic!("no {series}"))
    }

    /// Returns the values of one label of a family.
    fn words(&self, family: &str, label: &str) -> BTreeSet<&str> {
        let begin = format!("{family}{{{label}=\"");
        let series = self.samples.keys().filter_map(|series| series.strip_prefix(&begin));
        series.map(|rest| rest.strip_suffix("\"}").unwrap()).collect()
    }
}

#[tokio::test]
async fn every_family_is_there_from_the_start_with_every_word_of_its_labels() {
    let relay = TestRelay::start().await;
    let page = relay.metrics().await;

    for (family, kind) in [
        ("relay_build_info", "gauge"),
        ("relay_ready", "gauge"),
        ("relay_unready", "gauge"),
        ("relay_connections", "gauge"),
        ("relay_connections_refused_total", "counter"),
        ("relay_auth_failures_total", "counter"),
        ("relay_frames_in_total", "counter"),
        ("relay_frames_out_total", "counter"),
        ("relay_nacks_total", "counter"),
        ("relay_rate_limited_total", "counter"),
        ("relay_queue_full_total", "counter"),
        ("relay_queue_rows", "gauge"),
        ("relay_queue_bytes", "gauge"),
        ("relay_queue_oldest_age_seconds", "gauge"),
        ("relay_purged_total", "counter"),
        ("relay_buffered_bytes", "gauge"),
        ("relay_slow_terminations_total", "counter"),
        ("relay_commit_seconds", "histogram"),
        ("relay_commit_writes_total", "counter"),
        ("relay_store_bytes", "gauge"),
        ("relay_store_failing", "gauge"),
        ("relay_store_errors_total", "counter"),
        ("relay_internal_errors_total", "counter"),
        ("relay_event_loop_delay_seconds", "summary"),
        ("process_start_time_seconds", "gauge"),
        // Additional families, for the limits of the deduplication table.
        ("relay_seen_rows", "gauge"),
        ("relay_limit", "gauge"),
        ("relay_limit_used", "gauge"),
        ("relay_seen_full_total", "counter"),
    ] {
        assert_eq!(page.families.get(family).map(String::as_str), Some(kind), "{family}");
    }

    if cfg!(target_os = "linux") {
        assert!(page.get("process_resident_memory_bytes") > 1e6);
        assert!(page.get("process_open_fds") > 3.0);
    }

    let words = |family, label, expected: &[&str]| {
        assert_eq!(page.words(family, label), expected.iter().copied().collect(), "{family}");
    };
    words(
        "relay_unready",
        "why",
        &[&NotReadyReason::ALL.map(NotReadyReason::name)[..], &["standby"]].concat(),
    );
    words("relay_connections", "state", &["preauth", "auth"]);
    words(
        "relay_connections_refused_total",
        "reason",
        &["preauth_total", "preauth_address", "full"],
    );
    words("relay_purged_total", "table", &["queue", "seen", "presence"]);
    words("relay_slow_terminations_total", "reason", &["socket", "budget"]);
    words("relay_store_bytes", "part", &["used", "free", "wal"]);
    words("relay_event_loop_delay_seconds", "quantile", &["0.5", "0.99", "1"]);

    let codes: Vec<&str> =
        Code::ALL.iter().filter(|code| code.on_wire()).map(|code| code.as_str()).collect();
    words("relay_nacks_total", "code", &codes);
    words("relay_auth_failures_total", "code", &codes);
    assert_eq!(page.get("relay_ready"), 1.0);
    assert_eq!(
        page.get("relay_commit_seconds_bucket{le=\"+Inf\"}"),
        page.get("relay_commit_seconds_count")
    );
}

#[tokio::test]
async fn metrics_count_relay_activity() {
    let (relay, team, mut admin, bob, _link) = TestRelay::with_two_members().await;
    let (_, envelope) = team.mail(&team.admin, &bob, "counted");
    admin.send(&messaging_wire::ClientFrame::Send(envelope)).await;
    assert!(matches!(admin.next().await, RelayFrame::Ack(_)));
    admin.send_text(r#"{"t":"no.such.frame"}"#).await;
    admin.settle().await;
    let (_greeting, _) = WebSocketTestClient::dial(&relay).await;
    let page = relay.metrics().await;
    for (series, value) in [
        ("relay_connections{state=\"auth\"}", 2.0),
        ("relay_connections{state=\"preauth\"}", 1.0),
        ("relay_frames_in_total{t=\"send\"}", 1.0),
        ("relay_frames_in_total{t=\"other\"}", 1.0),
        ("relay_frames_in_total{t=\"hello\"}", 2.0),
        ("relay_frames_out_total{t=\"ack\"}", 1.0),
        ("relay_frames_out_total{t=\"deliver\"}", 1.0),
        ("relay_queue_rows", 1.0),
        ("relay_seen_rows", 1.0),
        (r#"relay_limit_used{limit="seen-rows"}"#, 1.0),
        (r#"relay_limit{limit="seen-rows"}"#, 5e6),
        ("relay_store_failing", 0.0),
    ] {
        assert_eq!(page.get(series), value, "{series}");
    }
    assert!(page.get("relay_commit_seconds_sum") > 0.0);
    assert!(page.get("relay_commit_writes_total") >= 4.0);
    assert!(page.get("relay_store_bytes{part=\"used\"}") > 0.0);
}

#[tokio::test]
async fn the_page_is_on_its_own_address_and_nothing_else_is() {
    let relay = TestRelay::start().await;
    for path in ["/", "/metrics/", "/healthz", "/readyz", "/v1/connect"] {
        assert_eq!(get(relay.metrics_at(), path).await.0, 404, "{path}");
    }
    let post =
        "POST /metrics HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    assert_eq!(http(relay.metrics_at(), post).await.0, 404);
    assert_eq!(get(relay.address, "/metrics").await.0, 404);
}

#[tokio::test]
async fn publicly_reachable_metrics_address_logs_a_warning() {
    let relay = TestRelay::with(|config| config.metrics = Some("0.0.0.0:0".parse().unwrap())).await;
    let line = relay.event("relay.insecure");
    assert_eq!(line["level"], "warn");
    assert!(line["metrics"].as_str().unwrap().starts_with("0.0.0.0:"), "{line}");
}

#[test]
fn a_taken_address_of_the_metrics_is_named() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = tempfile::TempDir::new().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_messaging-relay"))
        .args(["--listen", "127.0.0.1:0", "--metrics"])
        .arg(taken.local_addr().unwrap().to_string())
        .arg("--db")
        .arg(folder.path().join("relay.db"))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    let line: serde_json::Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!(line["at"], "metrics", "{line}");
}
