//! The program `messaging-audit`: file, terminal and network I/O.

mod args;
mod dial;
mod document;
mod error;
mod files;
mod follow;
mod gaps;
mod link;
mod output;
mod progress;
#[cfg(test)]
mod released;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser as _;

use crate::compare::compare;
use crate::evidence::{EvidenceStrength, MisbehaviorEvidence};
use args::{AuditArgs, AuditCommand};
use error::AuditError;
use gaps::GapFolder;
use output::AuditPrinter;

/// No misbehaviour was found. For `verify`: the evidence proves a lie.
const GOOD: u8 = 0;
/// The command failed: a file or network error, or two files that cover no common period.
const FAILED: u8 = 1;
/// The directory lied, and the evidence proves it.
const LIED: u8 = 3;
/// The directory served inconsistent data, but only according to the author of the evidence.
const DOUBTED: u8 = 4;

/// Runs the auditor. `args` begins with the program's name.
///
/// Exit statuses: as the constants of this module, and 2 for bad arguments.
#[must_use]
pub fn main(args: Vec<OsString>) -> ExitCode {
    let args = match AuditArgs::try_parse_from(args) {
        Ok(args) => args,
        Err(error) => {
            // Help and version go to stdout, the rest to stderr.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    let printer = AuditPrinter { json: args.json };

    let command_result = match args.command {
        AuditCommand::Follow(follow) => follow::run(&follow, printer),
        AuditCommand::Compare { ours, theirs, evidence } => files::read_history(&ours)
            .and_then(|ours| Ok((ours, files::read_history(&theirs)?)))
            .and_then(|(ours, theirs)| {
                let now = messaging_runtime::clock::wall();
                let comparison =
                    compare(&ours, &theirs, now).map_err(|_| AuditError::OtherDirectory)?;
                printer.report_comparison(&comparison);
                if comparison.compared == 0 && comparison.evidence.is_none() {
                    // A script must not mistake this for agreement.
                    return Ok(FAILED);
                }
                Ok(save_and_report_evidence(comparison.evidence.as_ref(), &evidence, printer))
            }),
        AuditCommand::Acknowledge { first, last, file } => {
            let gaps = GapFolder::beside(&file);
            gaps.acknowledge(first..=last).and_then(|count| {
                printer.report_acknowledged(count, gaps.list()?.len());
                Ok(GOOD)
            })
        }
        AuditCommand::Verify { evidence } => {
            files::read_evidence(&evidence).map(|evidence| match evidence.verify() {
                Ok(weight) => {
                    printer.report_valid_evidence(&evidence, weight);
                    if weight == EvidenceStrength::Proven { GOOD } else { DOUBTED }
                }
                Err(failure) => {
                    printer.report_invalid_evidence(&evidence, failure);
                    FAILED
                }
            })
        }
    };

    ExitCode::from(command_result.unwrap_or_else(|error| {
        printer.report_error(&error);
        FAILED
    }))
}

/// Saves the evidence, if there is any, and returns the exit status.
fn save_and_report_evidence(
    found: Option<&MisbehaviorEvidence>,
    path: &std::path::Path,
    printer: AuditPrinter,
) -> u8 {
    let Some(evidence) = found else { return GOOD };
    match files::save_evidence(path, evidence) {
        Ok(path) => printer.report_misbehavior(evidence, &path),
        // The directory may never repeat its lie, so a failed write must not hide it.
        Err(error) => {
            printer.report_error(&error);
            printer.report_unsaved_evidence(evidence);
        }
    }
    if evidence.lie.strength() == EvidenceStrength::Proven { LIED } else { DOUBTED }
}
