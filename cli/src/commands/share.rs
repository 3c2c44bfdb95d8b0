//! `messaging share`.
//! Spec: §11 "Shares"

mod add;
mod answer;
mod list;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_share::{ShareError, SharedFiles};

use crate::agents::shares::remove;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Let teammates ask about this repository, without your approval or an open window
///
/// A new conversation answers each question. It has no shell, and can read only the committed files that you share. The askers
/// can obtain every one of them. Repeating the command replaces the settings.
///
/// Examples:
///   messaging share --with ada --harness claude-code --key-env COMPANY_KEY --about "The shop's API"
///   messaging share --team --harness codex --key-env COMPANY_KEY --path src --path docs
///
/// See also: messaging ask, messaging allow, messaging log
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ShareArgs {
    #[command(subcommand)]
    verb: Option<ShareCommand>,
    #[command(flatten)]
    add: add::ShareAddArgs,
}

#[derive(Debug, clap::Subcommand)]
enum ShareCommand {
    /// List this device's shares
    ///
    /// Examples:
    ///   messaging share list
    ///   messaging share list --json
    ///
    /// See also: messaging share remove, messaging log
    #[command(alias = "ls", verbatim_doc_comment)]
    List,
    /// Remove a share, delete its key and tell the waiting askers
    ///
    /// Examples:
    ///   messaging share remove shop-ask
    ///   messaging share rm shop-ask --json
    ///
    /// See also: messaging share list
    #[command(alias = "rm", verbatim_doc_comment)]
    Remove {
        /// The share's name
        #[arg(value_name = "NAME")]
        name: SessionName,
    },
    /// Answer the question on standard input; the daemon runs this
    #[command(hide = true)]
    Answer,
    /// Run a draft that waits in the home; `answer` runs this
    #[command(hide = true)]
    Draft {
        /// The job's folder
        #[arg(value_name = "JOB")]
        job: String,
    },
    /// Serve the shared files to the harness, over MCP
    #[command(hide = true)]
    Files {
        /// Which files to serve
        #[arg(value_name = "SELECTION")]
        selection: String,
    },
}

impl ShareArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self.verb {
            None => self.add.run(context).await,
            Some(ShareCommand::List) => list::run(context).await,
            Some(ShareCommand::Remove { name }) => remove(context, name).await,
            Some(ShareCommand::Answer) => answer::run(context.home()?, None).await,
            Some(ShareCommand::Draft { job }) => answer::run(context.home()?, Some(job)).await,
            Some(ShareCommand::Files { selection }) => {
                messaging_share::serve_files(
                    &selection,
                    std::io::stdin().lock(),
                    std::io::stdout(),
                )?;
                Ok(CliOutput::already_printed())
            }
        }
    }
}

impl From<ShareError> for CliError {
    fn from(error: ShareError) -> Self {
        Self::new(Code::InvalidRequest, error.to_string())
            .with_remedy("see `messaging share --help`.")
    }
}

/// Describes what is shared, as in `src, docs of /srv/shop at main`.
fn describe_files(files: &SharedFiles) -> String {
    let branch = files.git_ref.strip_prefix("refs/heads/").unwrap_or(&files.git_ref);
    let whole = format!("{} at {branch}", files.repository.display());
    match files.paths.join(", ") {
        paths if paths.is_empty() => whole,
        paths => format!("{paths} of {whole}"),
    }
}
