//! Lets the person edit a request's title and text, and keeps the result until the request is open.
//! Spec: §11 "Workers"

use std::{env, fs, io};

use messaging_core::input;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::program;
use serde::{Deserialize, Serialize};

use crate::git::pager::{command_outside_repositories, trusted_setting};
use crate::git::target::MergeTarget;
use crate::records::WorktreeRecordFile;
use crate::{SCRATCH_PREFIX, Worktree};

/// The title and the text of a pull request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestDescription {
    /// One line.
    pub title: String,
    /// Markdown.
    pub text: String,
}

impl Worktree {
    /// Returns what the person has edited for a request that is not open yet.
    #[must_use]
    pub fn edited_description(&self) -> Option<RequestDescription> {
        self.read(WorktreeRecordFile::Description)
    }

    /// Opens git's editor on the title, a blank line and the text.
    ///
    /// Errors: a worker could have chosen the editor, it failed, or the file is empty afterwards.
    pub fn edit_description(
        &self,
        RequestDescription { title, text }: &RequestDescription,
    ) -> io::Result<RequestDescription> {
        let target = MergeTarget::at(self.checkout.clone(), &self.all)?;
        let variable = |name| env::var(name).ok();
        let lines = [
            variable("GIT_EDITOR"),
            trusted_setting(&target, "core.editor")?,
            variable("VISUAL"),
            variable("EDITOR"),
        ];
        let line = lines.into_iter().flatten().find(|line| !line.trim().is_empty());
        let line = line.unwrap_or_else(|| if cfg!(windows) { "notepad" } else { "vi" }.to_owned());

        let folder = files::private_temporary_folder(SCRATCH_PREFIX, &self.records_folder())?;
        let file = folder.path().join("PULL_REQUEST.md");
        fs::write(&file, format!("{title}\n\n{text}\n")).with_path("write", &file)?;
        let name = file.to_string_lossy();
        let name = if cfg!(windows) { format!("\"{name}\"") } else { program::quoted(&name) };
        let status =
            command_outside_repositories(&line, &format!("{line} {name}"), &self.path)?.status()?;
        if !status.success() {
            return Err(io::Error::other(format!(
                "the editor failed ({status}); nothing was pushed"
            )));
        }

        let bytes = fs::read(&file).with_path("read", &file)?;
        let edited = input::text(&bytes)
            .map_or_else(|_| String::from_utf8_lossy(&bytes).into_owned(), Into::into);
        let edited_text = edited.replace("\r\n", "\n");
        let (title, text) = edited_text.trim().split_once('\n').unwrap_or((edited_text.trim(), ""));
        if title.is_empty() {
            self.remove_record(WorktreeRecordFile::Description)?;
            return Err(io::Error::other("the title and the text are empty; nothing was pushed"));
        }

        let description = RequestDescription {
            title: title.trim().to_owned(),
            text: text.trim_start_matches('\n').to_owned(),
        };
        self.write(WorktreeRecordFile::Description, &description)?;
        Ok(description)
    }
}
