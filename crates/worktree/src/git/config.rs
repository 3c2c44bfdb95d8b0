//! Reads a checkout's git configuration, and refuses programs that a worker may have put there.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::git::checkout::GitCheckout;
use crate::git::{self, GitProgramSettings};
use crate::merge::scripts;

/// Every setting of a checkout, in the order in which git reads them.
#[derive(Debug)]
pub(crate) struct GitConfig(pub(crate) Vec<GitSetting>);

#[derive(Clone, Debug)]
pub(crate) struct GitSetting {
    /// Its section and its last part are lowercase.
    pub(crate) key: String,
    pub(crate) value: String,
    /// The file that sets it, unless a variable does.
    pub(crate) file: Option<PathBuf>,
    /// Whether that is the person's global file or the system's, or is included from there.
    pub(crate) is_global: bool,
    is_of_worktree: bool,
}

impl GitConfig {
    /// Errors: a program or a remote is set where a worker can write, or git's message.
    pub(crate) fn read(checkout: &GitCheckout) -> io::Result<Self> {
        let git = checkout.git().with_hooks();
        let fields = git.list(["config", "--list", "-z", "--show-scope", "--show-origin"])?;
        let config =
            Self(fields.chunks(3).filter_map(|entry| GitSetting::parse(entry, checkout)).collect());

        let untrusted_setting = config.0.iter().find(|setting| {
            setting.can_run_program()
                && !setting.is_harmless_in_submodule(checkout)
                && config.is_untrusted(setting, checkout)
        });
        if let Some(GitSetting { key, file, .. }) = untrusted_setting {
            let file = file.as_deref().unwrap_or(Path::new("the environment")).display();
            let repo_config_path = checkout.common.join("config");
            let safe_location = if is_worker_writable(&repo_config_path, checkout) {
                "a file that your global settings name with `includeIf`".to_owned()
            } else {
                repo_config_path.display().to_string()
            };
            return Err(io::Error::other(format!(
                "git's setting {key} in {file} could run a worker's code; remove it, or if it is yours, set it in {safe_location} to a program outside the worktrees"
            )));
        }

        // In any other form, Git LFS runs in the checkout, and reads the settings that are there now.
        let is_moved_lfs = |(key, command): (String, String)| {
            key.starts_with("filter.")
                && command.contains("lfs")
                && git::command_in_checkout(&key, &command, &checkout.folder).is_some()
        };
        if config.programs().into_iter().any(is_moved_lfs) && config.has_writable_file(checkout) {
            return Err(io::Error::other(
                "Git LFS could run a program that a worker adds to this repository's settings; remove its extensions, and run `git lfs install --force`",
            ));
        }

        checkout.check_commondir()?;
        Ok(config)
    }

    /// Whether a sandboxed worker can write a setting's file, one that leads to it, or the place that it names.
    pub(crate) fn is_untrusted(&self, setting: &GitSetting, checkout: &GitCheckout) -> bool {
        let mut files = setting.file.iter().flat_map(|file| self.with_includers(file));
        setting.is_of_worktree
            || crate::git::is_among_worktrees(Path::new(&setting.value))
            || files.any(|file| is_worker_writable(&file, checkout))
    }

    /// Whether git reads a file, which need not exist, that a sandboxed worker can write.
    pub(crate) fn has_writable_file(&self, checkout: &GitCheckout) -> bool {
        let mut files = self
            .0
            .iter()
            .flat_map(|setting| [setting.file.clone(), setting.included_file()])
            .flatten();
        self.find("extensions.worktreeconfig").is_some_and(|setting| is_true(&setting.value))
            || files.any(|file| is_worker_writable(&file, checkout))
    }

    /// Returns the setting that wins for a lowercase key.
    pub(crate) fn find(&self, key: &str) -> Option<&GitSetting> {
        self.0.iter().rfind(|setting| setting.key == key)
    }

    /// Lists all values of a lowercase key.
    pub(crate) fn values<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |setting| setting.key == key).map(|setting| &*setting.value)
    }

    /// Returns the events of each hook that the settings define and have not turned off. Git runs these from version 2.54.
    pub(crate) fn hook_events(&self) -> BTreeMap<String, Vec<String>> {
        let mut hooks = BTreeMap::<String, Vec<String>>::new();
        for GitSetting { key, value, .. } in &self.0 {
            let Some(name) = key.strip_prefix("hook.").and_then(|key| key.strip_suffix(".event"))
            else {
                continue;
            };
            let events = hooks.entry(name.to_owned()).or_default();
            if value.is_empty() { events.clear() } else { events.push(value.clone()) }
        }

        let is_on = |name: &str| {
            self.find(&format!("hook.{name}.enabled")).is_none_or(|setting| is_true(&setting.value))
        };
        hooks.retain(|name, _| is_on(name));
        hooks
    }

    /// Returns the filters, merge drivers and configured hooks.
    pub(crate) fn programs(&self) -> GitProgramSettings {
        let is_program = |GitSetting { key, .. }: &&GitSetting| {
            is_merge_driver(key) || key.starts_with("filter.") || key.starts_with("hook.")
        };
        let mut programs = self.filter_settings(is_program);

        // Git LFS starts its extensions in its own folder. In this spelling it runs in the checkout.
        if self.0.iter().any(|setting| setting.key.starts_with("lfs.extension.")) {
            for command in programs.values_mut() {
                *command = command.replacen("git-lfs ", "git lfs ", 1);
            }
        }
        programs
    }

    /// Returns the settings that decide how files are read, written and merged, and name no program.
    pub(crate) fn file_settings(&self, checkout: &GitCheckout) -> BTreeMap<String, String> {
        const CORE: [&str; 14] = [
            "attributesfile",
            "autocrlf",
            "checkroundtripencoding",
            "checkstat",
            "eol",
            "excludesfile",
            "filemode",
            "ignorecase",
            "longpaths",
            "precomposeunicode",
            "sharedrepository",
            "sparsecheckout",
            "symlinks",
            "trustctime",
        ];
        let mut settings = self.filter_settings(|GitSetting { key, .. }| {
            key.strip_prefix("core.").is_some_and(|name| CORE.contains(&name))
                || (key.starts_with("merge.") && !is_merge_driver(key))
        });

        settings.insert("lfs.storage".to_owned(), self.lfs_storage(checkout));
        settings
    }

    /// Returns the absolute path of the folder of Git LFS.
    pub(crate) fn lfs_storage(&self, checkout: &GitCheckout) -> String {
        let storage = self.find("lfs.storage").map_or("lfs", |setting| &setting.value);
        checkout.common.join(storage).to_string_lossy().into_owned()
    }

    fn filter_settings(
        &self,
        is_wanted: impl Fn(&&GitSetting) -> bool,
    ) -> BTreeMap<String, String> {
        self.0
            .iter()
            .filter(is_wanted)
            .map(|setting| (setting.key.clone(), setting.value.clone()))
            .collect()
    }

    /// Lists a configuration file, and the files through which it is included.
    pub(crate) fn with_includers(&self, file: &Path) -> Vec<PathBuf> {
        let mut chain = vec![file.to_owned()];
        // An include comes before the settings of the file that it names.
        for setting in self.0.iter().rev() {
            let Some(included) = setting.included_file() else { continue };
            let included_path = files::destination(&included);
            if chain.iter().any(|known| files::destination(known) == included_path) {
                chain.extend(setting.file.clone());
            }
        }
        chain
    }
}

impl GitSetting {
    fn parse(entry: &[String], checkout: &GitCheckout) -> Option<Self> {
        let [scope, origin, pair] = entry else { return None };
        let (key, value) = pair.split_once('\n').unwrap_or((pair, "true"));
        let file = origin.strip_prefix("file:").map(|path| checkout.folder.join(path));
        Some(Self {
            key: key.to_owned(),
            value: value.to_owned(),
            file,
            // Apple's git has a file of its own, whose scope is unknown.
            is_global: ["global", "system", "unknown"].contains(&scope.as_str()),
            is_of_worktree: scope == "worktree",
        })
    }

    /// Whether one of our git commands, other than a hook, could start a program because of it.
    fn can_run_program(&self) -> bool {
        const SECTIONS: [&str; 11] = [
            "credential",
            "filter",
            "gpg",
            "hook",
            "include",
            "includeif",
            "lfs",
            "messaging",
            "protocol",
            "remote",
            "url",
        ];
        const KEYS: [&str; 5] = [
            "core.alternaterefscommand",
            "core.askpass",
            "core.gitproxy",
            "core.sshcommand",
            "extensions.partialclone",
        ];
        let section = self.key.split('.').next().unwrap_or_default();
        SECTIONS.contains(&section)
            || KEYS.contains(&self.key.as_str())
            || is_merge_driver(&self.key)
    }

    /// Whether it is usual in a submodule's own file, where it starts no worker's program.
    fn is_harmless_in_submodule(&self, checkout: &GitCheckout) -> bool {
        if !self.is_in_main_file(checkout) {
            return false;
        }

        let (section, _) = self.key.split_once('.').unwrap_or_default();
        let (_, name) = self.key.rsplit_once('.').unwrap_or_default();
        match section {
            // `NAME::ADDRESS` would start a helper.
            "remote" if name.ends_with("url") => !self.value.contains("::"),
            "remote" => {
                ["fetch", "gh-resolved", "prune", "push", "pushdefault", "tagopt"].contains(&name)
            }
            "lfs" => ["access", "locksverify", "repositoryformatversion"].contains(&name),
            "gpg" => name == "format",
            _ => false,
        }
    }

    /// Whether the repository's own `config` file sets it.
    pub(crate) fn is_in_main_file(&self, checkout: &GitCheckout) -> bool {
        self.file.as_ref().is_some_and(|file| *file == checkout.common.join("config"))
    }

    /// Returns the file that it includes, which need not exist.
    pub(crate) fn included_file(&self) -> Option<PathBuf> {
        let is_conditional = self.key.starts_with("includeif.") && self.key.ends_with(".path");
        if self.key != "include.path" && !is_conditional {
            return None;
        }
        let folder = self.file.as_deref().map_or(Path::new(""), files::folder_of);
        Some(folder.join(with_home(&self.value)))
    }
}

/// Whether a sandboxed worker can write a file, or a link on the way to it.
pub(crate) fn is_worker_writable(file: &Path, checkout: &GitCheckout) -> bool {
    // Claude Code's sandbox may write the whole git folder, except `config` and `hooks`. A
    // submodule's git folder lies within its superproject's.
    let git_dir = checkout.outermost_git_dir();
    scripts::symlink_chain(file).iter().any(|step| {
        let is_protected =
            *step == git_dir.join("config") || step.starts_with(git_dir.join("hooks"));
        crate::git::is_among_worktrees(step) || (step.starts_with(git_dir) && !is_protected)
    })
}

/// Whether a value means true to git.
pub(crate) fn is_true(value: &str) -> bool {
    !["", "0", "false", "no", "off"].contains(&value.to_lowercase().as_str())
}

pub(crate) fn is_merge_driver(key: &str) -> bool {
    key.starts_with("merge.") && key.ends_with(".driver")
}

/// Expands a leading `~/`, as git and a shell do.
pub(crate) fn with_home(path: &str) -> PathBuf {
    let expanded_path =
        path.strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
    expanded_path.unwrap_or_else(|| path.into())
}
