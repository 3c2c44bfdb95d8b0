//! Finds the folders in which Claude Code and Codex keep their conversations.
//! Spec: §11 "Answers"

use std::path::{Path, PathBuf};

use messaging_harness::provider::{HOME, Variables};
use messaging_harness::setup::SettingsBackup;
use messaging_harness::table::ShareHarness;
use messaging_runtime::files;

/// The folder with one account's settings and conversations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsFolder {
    /// Whose it is.
    pub harness: ShareHarness,
    /// Where it is.
    pub path: PathBuf,
}

impl SettingsFolder {
    /// Lists the folders that the variables name, the default ones, and those that `setup` has changed.
    #[must_use]
    pub fn all(variables: &Variables, home: &Path) -> Vec<Self> {
        let changed_files =
            SettingsBackup::changed_paths(messaging_harness::teams::first_home(home));
        let mut folders = Vec::<Self>::new();
        for (harness, file_name) in
            [(ShareHarness::ClaudeCode, ".claude.json"), (ShareHarness::Codex, "config.toml")]
        {
            let (variable, usual) = folder_names(harness);
            let user = variables.get(HOME).map(Path::new);
            // A project's settings are in a folder with the usual name, where an agent can write.
            let set_up = changed_files
                .iter()
                .filter(|file| file.ends_with(file_name))
                .filter_map(|file| file.parent());
            let set_up = set_up
                .filter(|folder| !folder.ends_with(".codex") && Some(*folder) != user)
                .map(Path::to_owned);

            for path in variables
                .get(variable)
                .map(PathBuf::from)
                .into_iter()
                .chain(user.map(|user| user.join(usual)))
                .chain(set_up)
            {
                if path.is_absolute()
                    && folders.iter().all(|known| {
                        known.harness != harness
                            || files::destination(&known.path) != files::destination(&path)
                    })
                {
                    folders.push(Self { harness, path });
                }
            }
        }
        folders
    }

    /// Returns the variable that selects this folder, and its value. It must be unset for the default folder.
    #[must_use]
    pub fn selecting_variable(&self, variables: &Variables) -> (&'static str, Option<String>) {
        let (variable, usual) = folder_names(self.harness);
        let is_default =
            variables.get(HOME).is_some_and(|user| Path::new(user).join(usual) == self.path);
        let is_named = variables.get(variable).is_some_and(|path| Path::new(path) == self.path);
        (variable, (is_named || !is_default).then(|| self.path.to_string_lossy().into_owned()))
    }
}

const fn folder_names(harness: ShareHarness) -> (&'static str, &'static str) {
    match harness {
        ShareHarness::ClaudeCode => ("CLAUDE_CONFIG_DIR", ".claude"),
        ShareHarness::Codex => ("CODEX_HOME", ".codex"),
    }
}
