//! `messaging share answer` and `share draft`: the process that runs the harness of a share or a draft.
//! Spec: §11 "Shares"
//!
//! It ends the harness and deletes its folder also after a signal, or when its caller closes its standard input.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use messaging_actions::shares_file::SharesFile;
use messaging_actions::workers::run_blocking;
use messaging_daemon_engine::{ShareJob, ShareJobResult};
use messaging_draft::{DraftJob, runs_folder};
use messaging_runtime::stop::TerminationSignals;
use messaging_runtime::{files, group, program};
use messaging_share::{Exchange, Question};
use serde_json::json;

use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// The age at which a run's folder must have been left by a killed process.
const ABANDONED: Duration = Duration::from_secs(3_600);

/// Runs the named draft, or else the job on standard input, and prints the result as JSON.
pub(super) async fn run(home: PathBuf, draft: Option<String>) -> Result<CliOutput, CliError> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    let stop_flag = Arc::clone(&is_stopped);
    let mut signals = TerminationSignals::listen();
    tokio::spawn(async move {
        signals.next().await;
        stop_flag.store(true, Ordering::Relaxed);
    });

    let answer = run_blocking(move || answer_job(&home, draft, is_stopped)).await;
    let result: ShareJobResult = answer.map(Into::into).map_err(|error| error.to_string().into());
    // The caller may have stopped the run.
    let _ = writeln!(io::stdout(), "{}", json!(result));
    Ok(CliOutput::already_printed())
}

fn answer_job(
    home: &Path,
    draft: Option<String>,
    is_stopped: Arc<AtomicBool>,
) -> io::Result<String> {
    program::detach()?;
    group::adopt_orphans();
    let DraftJob { settings, question, sources } = match draft {
        Some(name) => DraftJob::take(home, &name)?,
        None => read_share_job(home)?,
    };
    let stop_flag = Arc::clone(&is_stopped);
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        stop_flag.store(true, Ordering::Relaxed);
    });

    let runs_folder = runs_folder(home);
    files::create_private_folders(&runs_folder)?;
    delete_abandoned(&runs_folder)?;
    let scratch = files::private_temporary_folder("run", &runs_folder)?;

    // This process may run from the daemon's file, whose name selects another program.
    let program = std::env::current_exe()?.with_file_name(program::file_name("messaging"));
    let server = [program.into(), "share".into(), "files".into()];
    let scratch = scratch.path();
    match sources {
        Some(sources) => {
            messaging_share::draft(&settings, &question, sources, &server, scratch, is_stopped)
        }
        None => messaging_share::answer(&settings, &question, &server, scratch, is_stopped),
    }
    .map_err(|error| io::Error::other(error.to_string()))
}

/// Reads the daemon's job from the first line of standard input, and finds its share.
fn read_share_job(home: &Path) -> io::Result<DraftJob> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    // serde's own message could quote the question.
    let job: ShareJob = serde_json::from_str(&line)
        .map_err(|_| io::Error::other("standard input has no valid job"))?;

    let mut file = SharesFile::read(home).map_err(|error| io::Error::other(error.0))?;
    let entry = file.shares.remove(&job.settings).filter(|entry| entry.name.is_some());
    let entry =
        entry.ok_or_else(|| io::Error::other("its settings are no longer in shares.json"))?;
    // Version 0.4 stored such a setting.
    if let Some(setting) = entry.runner.second_credential() {
        return Err(io::Error::other(format!(
            "it would send {setting} beside its own key. Run `messaging share` again"
        )));
    }
    Ok(DraftJob { settings: entry.runner, question: to_question(&job), sources: None })
}

fn to_question(job: &ShareJob) -> Question {
    let earlier = job.earlier.iter().map(|(question, answer)| Exchange {
        question: question.as_untrusted().to_owned(),
        answer: answer.as_untrusted().to_owned(),
    });
    Question {
        asker: job.asker.clone(),
        text: job.text.as_untrusted().to_owned(),
        earlier: earlier.collect(),
    }
}

fn delete_abandoned(runs_folder: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(runs_folder)?.flatten() {
        let changed_at = entry.metadata().and_then(|metadata| metadata.modified());
        if changed_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > ABANDONED)) {
            // Another run may be deleting it too.
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
    Ok(())
}
