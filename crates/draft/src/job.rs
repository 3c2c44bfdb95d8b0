//! Runs a draft in `messaging share draft`, which stops the harness and deletes its files however the caller ends.
//! Spec: §11 "Answers"
//!
//! The job names a program, and any agent can run that command. So the job is a file in the home, and not its input.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use messaging_runtime::{files, program};
use messaging_share::{DraftSources, Question, RunnerSettings};
use serde::{Deserialize, Serialize};

use crate::DraftError;

/// The last name in the path of [`runs_folder`].
pub const RUNS_FOLDER: &str = "share-runs";
const JOB_FILE: &str = "job.json";

/// All that a draft's runner needs. It may have the person's key.
#[derive(Debug, Serialize, Deserialize)]
pub struct DraftJob {
    /// The harness and the committed files.
    pub settings: RunnerSettings,
    /// The question.
    pub question: Question,
    /// What else the model can read.
    pub sources: Option<DraftSources>,
}

/// Returns the folder with each run's files. They include the harness's settings, so they are not in the system's
/// temporary folder, which a sandboxed agent can write.
#[must_use]
pub fn runs_folder(home: &Path) -> PathBuf {
    home.join("harness").join(RUNS_FOLDER)
}

impl DraftJob {
    /// Reads and deletes the job in the run folder with this name.
    ///
    /// Errors: there is no such job.
    pub fn take(home: &Path, name: &str) -> io::Result<Self> {
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(io::Error::other("that is not the name of a job"));
        }
        let folder = runs_folder(home).join(name);
        let bytes = std::fs::read(folder.join(JOB_FILE))?;
        std::fs::remove_file(folder.join(JOB_FILE))?;
        std::fs::remove_dir(folder)?;
        // serde's own message could quote the question.
        serde_json::from_slice(&bytes).map_err(|_| io::Error::other("the job is not valid"))
    }

    /// Returns the model's text. Dropping the future stops the run.
    pub(crate) async fn run(&self, home: &Path) -> Result<String, DraftError> {
        let runs = runs_folder(home);
        files::create_private_folders(&runs)?;
        let folder = files::private_temporary_folder("job", &runs)?;
        let job = serde_json::to_vec(self).map_err(io::Error::from)?;
        files::write_new(&folder.path().join(JOB_FILE), &job)?;

        let messaging = std::env::current_exe()?.with_file_name(program::file_name("messaging"));
        let mut runner = tokio::process::Command::from(program::command(messaging.as_os_str()))
            .arg("--home")
            .arg(home)
            .args(["share", "draft"])
            .args(folder.path().file_name())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        // The runner stops when its input closes.
        let _input = runner.stdin.take();

        let output = runner.wait_with_output().await?;
        let result = serde_json::from_slice::<Result<String, String>>(&output.stdout);
        let no_result = || format!("the runner ended without a result ({})", output.status);
        result.unwrap_or_else(|_| Err(no_result())).map_err(DraftError::Run)
    }
}
