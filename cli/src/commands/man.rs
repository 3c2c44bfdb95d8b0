//! `messaging man`.
//! Spec: §11

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use messaging_runtime::files::IoResultExt as _;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::reference::{self, SiblingProgramsFn};
use crate::terminal::pager;
use crate::terminal::render::CliOutput;

/// Show a manual page, or write all of them into a folder
///
/// Examples:
///   messaging man
///   messaging man team invite
///   messaging man --dir /usr/local/share/man/man1
///
/// See also: messaging help, messaging completions
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ManArgs {
    /// Command to show the page for [default: `messaging` itself]
    #[arg(value_name = "COMMAND")]
    command: Vec<String>,
    /// Write messaging.1, messaging-<command>.1 and the pages of the other programs into this folder
    #[arg(long, value_name = "DIR", conflicts_with = "command")]
    dir: Option<PathBuf>,
}

impl ManArgs {
    pub(crate) fn run(
        self,
        context: &CliContext,
        root: &clap::Command,
        siblings: SiblingProgramsFn,
    ) -> Result<CliOutput, CliError> {
        match &self.dir {
            Some(folder) => write_all(folder, root, siblings),
            None => self.show(context, root),
        }
    }

    fn show(&self, context: &CliContext, root: &clap::Command) -> Result<CliOutput, CliError> {
        let mut command = root;
        for name in &self.command {
            command = crate::input::typo::find_subcommand(command, name)?;
        }
        let name = std::iter::once("messaging").chain(self.command.iter().map(String::as_str));
        let name = name.collect::<Vec<_>>().join(" ");
        let page = reference::render_man_page(&name, command, "1");
        let page = String::from_utf8_lossy(&page).into_owned();
        if context.screen.tty && !context.globals.json && show_man_page(context, &page) {
            return Ok(CliOutput::already_printed());
        }
        Ok(CliOutput::new(json!({"page": page}), page))
    }
}

/// Shows a page through `man`, or unformatted through the pager. Returns false if neither is
/// available.
fn show_man_page(context: &CliContext, page: &str) -> bool {
    let man = messaging_runtime::program::command("man".as_ref())
        .args(["-l", "-"])
        .stdin(Stdio::piped())
        .spawn();
    let Ok(mut man) = man else { return pager::show(context, page) };
    if let Some(mut stdin) = man.stdin.take() {
        // Ignore errors: a pager that quits early closes the pipe.
        let _ = stdin.write_all(page.as_bytes());
    }
    man.wait().is_ok_and(|status| status.success()) || pager::show(context, page)
}

fn write_all(
    folder: &Path,
    root: &clap::Command,
    siblings: SiblingProgramsFn,
) -> Result<CliOutput, CliError> {
    std::fs::create_dir_all(folder).with_path("create", folder)?;

    let mut pages = Vec::new();
    reference::visit_commands(root, &mut |name, command| {
        let file = format!("{}.1", name.replace(' ', "-"));
        pages.push((file, reference::render_man_page(name, command, "1")));
    });
    for (section, command) in &siblings() {
        pages.push((
            format!("{}.{section}", command.get_name()),
            reference::render_man_page(command.get_name(), command, section),
        ));
    }
    let mut names = Vec::new();
    for (name, page) in pages {
        let path = folder.join(&name);
        std::fs::write(&path, page).with_path("write", &path)?;
        names.push(name);
    }
    let text = format!("wrote {} pages\n", names.len());
    Ok(CliOutput::new(json!({"pages": names}), text))
}
