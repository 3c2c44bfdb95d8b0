//! `messaging-audit follow`: checks repeatedly, until the directory lies or the program is stopped.

use std::time::Duration;

use messaging_core::code::Code;
use messaging_runtime::clock;
use messaging_runtime::stop::StopSignal;

use super::args::AuditFollowArgs;
use super::error::AuditError;
use super::files::{self, AuditFileWriter};
use super::link::AuditRelayClient;
use super::output::AuditPrinter;
use super::progress::AuditProgress;
use super::{DOUBTED, FAILED, GOOD, LIED, document, save_and_report_evidence};
use crate::AuditRequest;
use crate::auditor::DirectoryAuditor;
use crate::evidence::MisbehaviorEvidence;
use crate::history::AuditHistory;

/// Runs the command on its own runtime.
pub(super) fn run(follow: &AuditFollowArgs, printer: AuditPrinter) -> Result<u8, AuditError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|_| AuditError::Unreachable("cannot start a thread"))?;
    let mut progress = AuditProgress::new(follow);
    let status = runtime.block_on(async {
        let mut stop = StopSignal::listen()
            .map_err(|_| AuditError::Unreachable("cannot install signal handlers"))?;
        tokio::select! {
            done = run_checks(follow, &mut progress, printer) => done,
            () = stop.requested() => Ok(GOOD),
        }
    });

    if (!follow.once || matches!(status, Ok(LIED | DOUBTED)))
        && let Err(error) = progress.record_stop()
    {
        // This error must not replace the exit status of evidence.
        printer.report_error(&error);
    }
    status
}

async fn run_checks(
    follow: &AuditFollowArgs,
    progress: &mut AuditProgress,
    printer: AuditPrinter,
) -> Result<u8, AuditError> {
    let (history, mut lines) = open(follow, printer).await?;
    let mut auditor = DirectoryAuditor::new(history, follow.persons.clone());
    let mut link = AuditRelayClient::new(&follow.url, follow.classical_tls);
    progress.write_metrics()?;

    if let Some(path) = &follow.auditor_key {
        let key = files::read_or_create_key(path)?;
        printer.report_auditor_key(key.machine());
        link.reader = Some((*auditor.history().signers().realm(), key));
        auditor.audit_whole_map(progress.load_map(auditor.history().signers())?);
    }

    loop {
        let outcome = run_check(&mut auditor, &mut link, &mut lines, progress, printer).await;
        // After a failed write, saving the map could skip a gap that is not stored.
        if outcome.as_ref().map_or_else(AuditError::is_transient, Option::is_none) {
            progress.record_check(&auditor, outcome.is_ok())?;
        }

        match outcome {
            Ok(None) => printer.report_check(&auditor, &progress.gaps.list()?),
            Ok(found) => {
                return Ok(save_and_report_evidence(found.as_ref(), &follow.evidence, printer));
            }
            // A missing answer proves nothing, and the next check asks again.
            Err(error) if error.is_transient() && !follow.once => printer.report_error(&error),
            Err(error) => return Err(error),
        }
        if follow.once {
            return Ok(if progress.gaps.list()?.is_empty() { GOOD } else { FAILED });
        }
        tokio::time::sleep(Duration::from_secs(follow.every)).await;
    }
}

/// Loads the existing audit file, or creates a new one.
async fn open(
    follow: &AuditFollowArgs,
    printer: AuditPrinter,
) -> Result<(AuditHistory, AuditFileWriter), AuditError> {
    let matches_pinned_key =
        |history: &AuditHistory| follow.key.is_none_or(|key| key == history.pin().key);
    if follow.file.exists() {
        let history = files::read_history(&follow.file)?;
        if history.pin().url != follow.url {
            return Err(AuditError::OtherDirectory);
        }
        if !matches_pinned_key(&history) {
            return Err(AuditError::OtherKey);
        }
        printer.report_start(&history.pin().key, true);
        return Ok((history, AuditFileWriter::open_append(&follow.file)?));
    }
    let pin = document::fetch_realm_pin(&follow.url, follow.classical_tls).await?;
    let history = AuditHistory::new(pin).map_err(|_| AuditError::NoDirectory)?;
    if !matches_pinned_key(&history) {
        return Err(AuditError::OtherKey);
    }
    printer.report_start(&history.pin().key, follow.key.is_some());
    let lines = AuditFileWriter::create(&follow.file, &history)?;
    Ok((history, lines))
}

/// Runs one check. Each answer's records and gaps are written before the next request.
async fn run_check(
    auditor: &mut DirectoryAuditor,
    link: &mut AuditRelayClient,
    lines: &mut AuditFileWriter,
    progress: &mut AuditProgress,
    printer: AuditPrinter,
) -> Result<Option<MisbehaviorEvidence>, AuditError> {
    auditor.start_check();
    while let Some(ask) = auditor.next_request() {
        let answer = link.request_with_retry(&ask).await?;
        let heard = auditor.on_response(answer, clock::wall());
        let audit_outcome = heard.map_err(|failure| match (&ask, failure.code) {
            // A relay without this extension ignores the frame, until the time for a `hello` expires.
            (AuditRequest::Changes { .. }, Code::Forbidden | Code::Expired) => AuditError::NoFeed,
            (_, code) => AuditError::Refused(code),
        })?;
        let appended = lines.append_records(&audit_outcome.records);
        if audit_outcome.evidence.is_some() {
            return Ok(audit_outcome.evidence);
        }
        appended?;

        progress.record_gaps(auditor, printer)?;
        if let Some(signed_at) = audit_outcome.implausible_time {
            return Err(AuditError::ImplausibleTime { signed_at, now: clock::wall() });
        }
    }
    Ok(None)
}
