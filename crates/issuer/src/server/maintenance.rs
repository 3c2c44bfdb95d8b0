//! The issuer's operational tasks: readiness, metrics, provider monitoring and backups.
//! Spec: §15.2

use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use hyper::header::CONTENT_TYPE;
use messaging_core::time::Ms;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::{IssuerServer, IssuerServerState, callback_url, with_header};
use crate::oidc::OidcProvider;
use crate::{IssuerServiceResponse, http};

/// The interval between checks of a provider or a database that works.
const WHILE_HEALTHY: Duration = Duration::from_secs(60);
/// The interval between checks of one that fails, and between checks for changes to back up.
const SOON: Duration = Duration::from_secs(2);

/// Counters and status since startup.
#[derive(Default)]
pub(super) struct IssuerCounters {
    pub(super) signed_in: u64,
    pub(super) refused: u64,
    pub(super) feed_read_at: Ms,
    is_write_failing: bool,
    is_backup_failing: bool,
}

pub(super) fn log_provider_down(log: &JsonLogger, why: &'static str) {
    log.write(LogSeverity::Warn, "issuer.provider_unreachable", &[("reason", why.into())]);
}

impl IssuerServer {
    pub(super) async fn watch_provider(&self) -> Infallible {
        loop {
            let was_up = self.state().provider.is_some();
            sleep(if was_up { WHILE_HEALTHY } else { SOON }).await;
            let discovery_result = OidcProvider::discover(
                &self.config.provider,
                callback_url(&self.config),
                &self.trust,
            )
            .await;
            if was_up && let Err(why) = &discovery_result {
                log_provider_down(&self.log, why);
            }
            self.state().provider = discovery_result.ok();
        }
    }

    /// Tests that the database accepts writes. It runs on a timer, because anybody can ask `/readyz`.
    pub(super) async fn watch_store(&self) -> Infallible {
        loop {
            let result = self.state().records.write_probe();
            let was_failing =
                std::mem::replace(&mut self.state().counts.is_write_failing, result.is_err());
            if !was_failing && let Err(error) = &result {
                let fields = [("error", error.name().into())];
                self.log.write(LogSeverity::Error, "issuer.store_failed", &fields);
            }

            sleep(if result.is_ok() { WHILE_HEALTHY } else { SOON }).await;
        }
    }

    /// Copies the database after each change, by a command or by a sign-in.
    pub(super) async fn back_up_on_change(&self) -> Infallible {
        let Some(backup_path) = &self.config.backup else { return pending().await };
        let mut backed_up_version = None;
        loop {
            {
                let mut state = self.state();
                let current_version =
                    Some((state.records.data_version().ok(), state.counts.signed_in));
                let result = if current_version == backed_up_version {
                    Ok(())
                } else {
                    state.records.back_up(backup_path)
                };
                if !state.counts.is_backup_failing
                    && let Err(error) = result
                {
                    self.log.write(
                        LogSeverity::Error,
                        "issuer.backup_failed",
                        &[("error", error.name().into())],
                    );
                }
                state.counts.is_backup_failing = result.is_err();
                backed_up_version = if result.is_ok() { current_version } else { None };
            }
            sleep(SOON).await;
        }
    }

    pub(super) async fn serve_metrics(
        self: Arc<Self>,
        listener: Option<TcpListener>,
    ) -> Infallible {
        let Some(listener) = listener else { return pending().await };
        http::serve(listener, move |request| {
            ready(match request.service_request().path {
                "/metrics" => with_header(
                    http::to_http_response(&IssuerServiceResponse::page(self.state().metrics())),
                    CONTENT_TYPE,
                    "text/plain; version=0.0.4",
                ),
                _ => http::to_http_response(&IssuerServiceResponse::refusal(404, "not_found")),
            })
        })
        .await
    }
}

impl IssuerServerState {
    pub(super) fn readiness(&self) -> IssuerServiceResponse {
        match &self.not_ready_reasons()[..] {
            [] => IssuerServiceResponse::json(200, json!({"ok": true})),
            why => IssuerServiceResponse::json(503, json!({"ok": false, "why": why})),
        }
    }

    fn not_ready_reasons(&self) -> Vec<&'static str> {
        let conditions = [
            ("store_failing", self.counts.is_write_failing || self.records.keys().is_err()),
            ("provider_unreachable", self.provider.is_none()),
            ("backup_failing", self.counts.is_backup_failing),
        ];
        conditions.into_iter().filter(|(_, holds)| *holds).map(|(why, _)| why).collect()
    }

    fn metrics(&self) -> String {
        let IssuerCounters { signed_in, refused, feed_read_at, .. } = self.counts;
        let families = [
            (
                "ready",
                "gauge",
                "Whether /readyz answers 200.",
                u64::from(self.not_ready_reasons().is_empty()),
            ),
            (
                "sign_ins_total",
                "counter",
                "Sign-ins at the provider that were accepted.",
                signed_in,
            ),
            ("refusals_total", "counter", "Sign-ins that failed or were refused.", refused),
            (
                "feed_read_timestamp_seconds",
                "gauge",
                "When the directory last read the feed; 0 if not since the start.",
                feed_read_at.0 / 1_000,
            ),
        ];
        families
            .map(|(name, kind, help, value)| {
                format!(
                    "# HELP issuer_{name} {help}\n# TYPE issuer_{name} {kind}\nissuer_{name} \
                     {value}\n"
                )
            })
            .concat()
    }
}
