//! Finds passwords and private text that only an earlier commit has, so that no diff has shown them.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use messaging_core::secrets::{self, PasswordSource};

use crate::MergePlan;
use crate::git::GitRunner;
use crate::git::changes::GitFileChange;
use crate::merge::warnings;
use crate::push::leaks::{PublishedText, SearchGaps};
use crate::push::private_lines::PrivateLines;

/// The start of the sentence about such files.
pub(crate) const HIDDEN_SECRET: &str =
    "An earlier commit may have a password or private text, which a later one removed, in";

/// The lines that a history has, and that its first and last versions lack.
#[derive(Default)]
pub(crate) struct HiddenLines {
    /// The files that have any.
    pub(crate) files: BTreeSet<String>,
    /// Those in which such a line has a password.
    pub(crate) with_password: BTreeSet<String>,
    text: PublishedText,
}

impl HiddenLines {
    /// `whole` has the last version of each file, and `history` the changes of each commit, oldest first.
    pub(crate) fn find(
        git: &GitRunner<'_>,
        whole: &[GitFileChange],
        history: &[GitFileChange],
    ) -> io::Result<Self> {
        let mut hidden = Self::default();
        warnings::for_each_hidden_version(git, whole, history, |name, lines, shown| {
            hidden.files.insert(name.to_owned());
            let Some(lines) = lines else { return };
            hidden.text.add(name, Some(lines));
            let shown = String::from_utf8_lossy(shown);
            if find_passwords(name, &lines.join(&b'\n')).iter().any(|word| !shown.contains(word)) {
                hidden.with_password.insert(name.to_owned());
            }
        })?;
        Ok(hidden)
    }
}

fn find_passwords(name: &str, bytes: &[u8]) -> BTreeSet<String> {
    let text = secrets::searchable_text(bytes);
    let source =
        if secrets::is_env_file(name) { PasswordSource::Command } else { PasswordSource::Text };
    let mut found: BTreeSet<_> =
        secrets::find_passwords(&text, source).into_iter().map(str::to_owned).collect();
    if secrets::is_settings_file(name) {
        found.extend(secrets::passwords_in_settings(name, bytes));
    }
    found
}

impl MergePlan {
    /// Names the files whose hidden lines have a password, or text of the person's ignored or copied files.
    pub(crate) fn find_hidden_secrets(&self, hidden: HiddenLines) -> io::Result<BTreeSet<String>> {
        let HiddenLines { files, with_password: mut places, text } = hidden;
        if files.is_empty() {
            return Ok(places);
        }

        let git = self.target.git();
        let gaps = &mut SearchGaps::default();
        let mut private = self.find_copied_text(&text, gaps)?;
        private.extend(PrivateLines::of_ignored(&self.target.checkout, &git, [], &text, gaps)?);
        // What the diff shows, or the branch has already, is not hidden.
        let shown = self.steps.last().map(|last| last.tree.clone());
        let known: Vec<_> = shown.into_iter().chain([self.ours.clone()]).collect();
        text.drop_public_text(&git, &known, private.iter_mut().collect())?;
        places.extend(private.iter().flat_map(|lines| lines.places_with_copy(&text)));
        Ok(places)
    }
}
