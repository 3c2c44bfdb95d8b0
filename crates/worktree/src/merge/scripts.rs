//! Finds the programs and settings of the person's git that a worker's work would change.
//! Spec: §11 "Workers"
//!
//! A changed script is recognised by its path in a setting. Nobody can tell what an unchanged one
//! loads, so it needs the same consent as a hook.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_core::input;
use messaging_runtime::{files, program};
use serde_json::Value;

use crate::git::changes::GitFileChange;
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::{self, GitConfig, GitSetting};
use crate::git::hooks::CommitHooks;
use crate::git::letter_case::lowercase;
use crate::git::target::MergeTarget;
use crate::git::{self, GitRunner};
use crate::worktrees;

/// The programs that git starts by name.
const STARTED_BY_GIT: [&str; 7] = ["git", "git-lfs", "gpg", "gpgsm", "sh", "ssh", "ssh-keygen"];
/// The names of files and folders that tell a hook manager what to run. Each may have a leading dot, and
/// one of [`CONFIGURATION_ENDINGS`].
const HOOK_CONFIGURATION: [&str; 20] = [
    ".husky",
    "commitlint.config",
    "commitlintrc",
    "hk.local.pkl",
    "hk.pkl",
    "husky.config",
    "huskyrc",
    "lefthook",
    "lefthook-local",
    "lint-staged.config",
    "lintstagedrc",
    "local-overcommit",
    "nano-staged",
    "nanostagedrc",
    "overcommit",
    "overcommit_gems",
    "pre-commit-config",
    "pre-commit-hooks",
    "prek.toml",
    "simple-git-hooks",
];
const CONFIGURATION_ENDINGS: [&str; 13] =
    ["cjs", "cts", "js", "json", "json5", "jsonc", "mjs", "mts", "rb", "toml", "ts", "yaml", "yml"];
/// The members of a `package.json` that do the same.
const PACKAGE_MEMBERS: [&str; 6] =
    ["commitlint", "husky", "lint-staged", "nano-staged", "pre-commit", "simple-git-hooks"];

/// The changed files that choose a program, by name.
pub(crate) struct ChangedScripts {
    /// Those that git or we would use without asking, once they are in the checkout.
    pub(crate) unasked: BTreeSet<String>,
    /// Those that only the hooks use.
    pub(crate) of_hooks: BTreeSet<String>,
}

impl ChangedScripts {
    /// `git` reads the objects of the changes.
    pub(crate) fn find(
        target: &MergeTarget,
        git: &GitRunner<'_>,
        hooks: &CommitHooks,
        changes: &[GitFileChange],
    ) -> Self {
        let MergeTarget { main_checkout, config, .. } = target;
        let commands = |is_wanted: fn(&str) -> bool| {
            config
                .0
                .iter()
                .filter(|setting| is_wanted(&setting.key))
                .map(|setting| setting.value.as_str())
                .collect::<Vec<_>>()
        };

        let mut auto_run_scripts = BTreeSet::new();
        // Nothing runs from a parent worker's worktree. The person is asked when its work is merged.
        if target.checkout == *main_checkout {
            let commands = [commands(runs_without_confirmation), STARTED_BY_GIT.into()].concat();
            let mut paths = files_in_commands(&commands, &main_checkout.folder);
            paths.extend(
                config
                    .0
                    .iter()
                    .flat_map(|setting| [setting.file.clone(), GitSetting::included_file(setting)])
                    .flatten(),
            );
            auto_run_scripts = changes_to(main_checkout, &paths, changes);
            if commands.iter().any(|command| {
                command.contains("python") && (command.contains(" -m") || command.contains(" -c"))
            }) {
                auto_run_scripts.extend(
                    changes
                        .iter()
                        .filter(|change| is_new_python_module(change))
                        .map(GitFileChange::name),
                );
            }
        }

        let configured_hook_files =
            files_in_commands(&commands(|key| key.starts_with("hook.")), &main_checkout.folder);
        let mut of_hooks = changes_to(
            main_checkout,
            &[hooks.paths(), configured_hook_files, called_by_hooks(main_checkout, hooks)].concat(),
            changes,
        );
        of_hooks.extend(
            changes.iter().filter(|change| configures_hooks(git, change)).map(GitFileChange::name),
        );
        let folder = config
            .find("core.hookspath")
            .filter(|setting| config.is_untrusted(setting, main_checkout));
        of_hooks.extend(folder.map(|setting| format!("core.hooksPath ({})", setting.value)));
        // A submodule's hooks lie in its superproject's git folder.
        let writable_hooks = hooks
            .existing_hook_files()
            .filter(|file| folder.is_none() && config::is_worker_writable(file, main_checkout));
        of_hooks.extend(
            writable_hooks
                .map(|file| format!("{} (open to the superproject's workers)", file.display())),
        );
        Self { unasked: auto_run_scripts, of_hooks }
    }
}

/// Names the changes to the files that a command line names.
pub(crate) fn changes_to_command(
    checkout: &GitCheckout,
    command: &str,
    changes: &[GitFileChange],
) -> BTreeSet<String> {
    changes_to(checkout, &files_in_commands(&[command], &checkout.folder), changes)
}

/// Lists the settings whose commands run unasked, and may load any file of the person's checkout.
pub(crate) fn settings_loading_checkout(target: &MergeTarget) -> Vec<String> {
    let MergeTarget { checkout, main_checkout, config, .. } = target;
    // Nothing runs from a parent worker's worktree. The person is asked when its work is merged.
    if checkout != main_checkout {
        return Vec::new();
    }

    let may_load = |GitSetting { key, value, .. }: &&GitSetting| {
        // A command such as `npm run` names no script, and one that changes its folder hides it.
        let is_filter =
            [".clean", ".driver", ".process", ".smudge"].iter().any(|end| key.ends_with(end));
        let changes_folder =
            value.split(|character: char| !character.is_alphanumeric()).any(|word| word == "cd");
        let is_in_checkout = |file: &PathBuf| {
            symlink_chain(file)
                .iter()
                .any(|step| step.starts_with(&main_checkout.folder) && step.is_file())
        };
        (is_filter && !loads_nothing(value))
            || changes_folder
            || files_in_commands(&[value], &main_checkout.folder).iter().any(is_in_checkout)
    };
    let settings =
        config.0.iter().filter(|setting| runs_without_confirmation(&setting.key)).filter(may_load);
    settings.map(|setting| setting.key.clone()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Whether a filter or a merge driver is a plain call of a program that runs no file of the checkout.
fn loads_nothing(command: &str) -> bool {
    const KNOWN: [&str; 5] = ["", "cat", "git-crypt", "git-lfs", "true"];
    let is_plain = command
        .chars()
        .all(|character| character.is_alphanumeric() || " \"%-./=_".contains(character));
    let program = command.split(' ').next().unwrap_or_default().trim_matches('"');
    is_plain && KNOWN.contains(&program.rsplit('/').next().unwrap_or_default())
}

/// Lists the scripts below `.git` that run unasked, and the files beside them, which they may load.
pub(crate) fn scripts_in_git_folder(
    checkout: &GitCheckout,
    config: &GitConfig,
) -> BTreeSet<PathBuf> {
    let commands = config.0.iter().filter(|setting| runs_without_confirmation(&setting.key));
    let commands: Vec<_> = commands.map(|setting| setting.value.as_str()).collect();
    let is_below_git =
        |path: &Path| symlink_chain(path).iter().any(|step| step.starts_with(&checkout.common));
    let mut scripts: BTreeSet<_> =
        files_in_commands(&commands, &checkout.folder).into_iter().collect();
    scripts.retain(|file| is_below_git(file));
    // Transcrypt names its script from the git folder.
    let from_git_folder = files_in_commands(&commands, &checkout.common).into_iter();
    scripts.extend(
        from_git_folder.filter(|file| file.starts_with(&checkout.common) && is_script(file)),
    );

    let folders = scripts
        .iter()
        .map(|file| files::folder_of(file))
        .filter(|folder| *folder != checkout.common);
    let sibling_scripts: Vec<_> =
        folders.flat_map(worktrees::list_folder).filter(|file| is_script(file)).collect();
    scripts.extend(sibling_scripts);
    scripts
}

fn is_script(file: &Path) -> bool {
    const ENDINGS: [&str; 10] = ["bash", "cjs", "js", "mjs", "pl", "ps1", "py", "rb", "sh", "ts"];
    program::is_executable(file)
        || ENDINGS.iter().any(|ending| file.extension().is_some_and(|found| found == *ending))
}

/// Lists the scripts that the hooks, or their managers' files at the top of the checkout, name.
fn called_by_hooks(checkout: &GitCheckout, hooks: &CommitHooks) -> Vec<PathBuf> {
    let is_hook_manager_file = |file: &PathBuf| {
        file.file_name().and_then(|name| name.to_str()).is_some_and(is_hook_configuration)
    };
    let managers = worktrees::list_folder(&checkout.folder).filter(is_hook_manager_file);
    let hook_manager_paths = managers
        .flat_map(|path| worktrees::list_folder(&path).chain([path.clone()]).collect::<Vec<_>>());
    let texts =
        hooks.paths().into_iter().chain(hook_manager_paths).filter_map(|file| read_text(&file));

    let package = read_text(&checkout.folder.join("package.json")).unwrap_or_default();
    let members =
        hook_members(package.as_bytes()).into_iter().flatten().map(|member| member.to_string());
    let mut named_files = files_named_in(texts.chain(members), &checkout.folder);
    named_files.retain(|file| file.is_file() && is_script(file));
    named_files
}

/// Lists the files that scripts or settings in any format name, if their commands run in `folder`.
pub(crate) fn files_named_in(texts: impl Iterator<Item = String>, folder: &Path) -> Vec<PathBuf> {
    let texts: Vec<_> =
        texts.map(|text| text.replace([',', '{', '}', '[', ']', ':'], " ")).collect();
    files_in_commands(&texts.iter().map(String::as_str).collect::<Vec<_>>(), folder)
}

/// Whether a setting's value is a command that runs without the person's confirmation.
fn runs_without_confirmation(key: &str) -> bool {
    const KEYS: [&str; 5] = [
        "core.alternaterefscommand",
        "core.askpass",
        "core.fsmonitor",
        "core.sshcommand",
        "messaging.setup",
    ];
    const SECTIONS: [&str; 4] = ["filter.", "gpg.", "lfs.customtransfer.", "lfs.extension."];
    KEYS.contains(&key)
        || (SECTIONS.iter().any(|section| key.starts_with(section)) && !key.ends_with("file"))
        || (key.starts_with("credential.") && key.ends_with(".helper"))
        || config::is_merge_driver(key)
}

/// Lists the files that these commands name when they run in `folder`. They need not exist.
fn files_in_commands(commands: &[&str], folder: &Path) -> Vec<PathBuf> {
    let path = git::user_search_path();
    let search_folders: Vec<_> = std::env::split_paths(&path)
        .map(|entry| folder.join(entry))
        .filter(|entry| entry.starts_with(folder))
        .collect();

    let mut paths = Vec::new();
    for command in commands {
        let quoted_parts = command.split(['"', '\'']);
        let words = command.split(|character: char| {
            character.is_whitespace() || "\"'`;|&<>()=!".contains(character)
        });
        for word in quoted_parts.chain(words).filter(|word| !word.is_empty()) {
            // A variable or a command may stand for the checkout, as in `$PWD/script`.
            let prefix_split = word
                .split_once('/')
                .filter(|(start, _)| start.is_empty() || start.starts_with('$'));
            let candidate_paths = [word]
                .into_iter()
                .chain(prefix_split.map(|(_, prefix_split)| prefix_split))
                .map(|name| folder.join(config::with_home(name)));
            paths.extend(
                candidate_paths
                    .filter(|file| file.is_file() || (word.contains('/') && !file.exists())),
            );
            if !word.contains('/') {
                paths.extend(
                    search_folders
                        .iter()
                        .map(|entry| entry.join(word))
                        .filter(|file| !file.is_dir()),
                );
            }
        }
    }
    paths
}

/// Names the changes that are at, below or on the way to these paths, in any case of letters and in
/// any checkout of the repository.
pub(crate) fn changes_to(
    checkout: &GitCheckout,
    paths: &[PathBuf],
    changes: &[GitFileChange],
) -> BTreeSet<String> {
    let relative_to_checkout = |path: &Path| {
        let nearest = path.ancestors().skip(1).find_map(GitCheckout::at);
        let checkout_root = nearest
            .filter(|nearest| nearest.common == checkout.common)
            .map(|nearest| nearest.folder);
        Some(lowercase(path.strip_prefix(checkout_root.as_ref().unwrap_or(&checkout.folder)).ok()?))
    };
    let link_paths =
        paths.iter().collect::<BTreeSet<_>>().into_iter().flat_map(|path| symlink_chain(path));
    let names: BTreeSet<_> = link_paths.filter_map(|step| relative_to_checkout(&step)).collect();

    let touches_path = |change: &&GitFileChange| {
        let changed_path = lowercase(&change.path);
        names.iter().any(|name| changed_path.starts_with(name) || name.starts_with(&changed_path))
    };
    changes.iter().filter(touches_path).map(GitFileChange::name).collect()
}

/// Lists the links that opening a path follows, and the file that it reaches.
pub(crate) fn symlink_chain(path: &Path) -> Vec<PathBuf> {
    // Linux's limit. It also ends a cycle of links.
    const MOST_LINKS: usize = 40;

    let mut chain = vec![files::destination(path)];
    let mut pending = vec![path.to_owned()];
    while chain.len() <= MOST_LINKS
        && let Some(path) = pending.pop()
    {
        for (link, target) in
            path.ancestors().filter_map(|link| Some((link, link.read_link().ok()?)))
        {
            let folder = files::destination(files::folder_of(link));
            chain.push(folder.join(link.file_name().unwrap_or_default()));
            pending.push(folder.join(target));
        }
    }
    chain
}

/// Whether `python -m` would load a file instead of a module of the same name.
fn is_new_python_module(change: &GitFileChange) -> bool {
    let name = change.name();
    let is_module = match name.split_once('/') {
        Some((_, file)) => file.starts_with("__init__.py"),
        None => [".py", ".pyc", ".so"].iter().any(|ending| name.ends_with(ending)),
    };
    is_module && change.old.is_absent()
}

fn configures_hooks(git: &GitRunner<'_>, change: &GitFileChange) -> bool {
    let path = lowercase(&change.path);
    let members = |id: &str| {
        let package = git.run_for_bytes(["cat-file", "blob", id], &[]).unwrap_or_default();
        hook_members(&package)
    };

    path.iter().filter_map(|name| name.to_str()).any(is_hook_configuration)
        || (path.ends_with("package.json") && members(&change.old.id) != members(&change.new.id))
}

fn is_hook_configuration(name: &str) -> bool {
    let stem_and_extension =
        name.rsplit_once('.').filter(|(_, ending)| CONFIGURATION_ENDINGS.contains(ending));
    let names = stem_and_extension.map(|(stem, _)| stem).into_iter().chain([name]);
    let mut name_variants = names.flat_map(|name| [name, name.trim_start_matches('.')]);
    name_variants.any(|form| HOOK_CONFIGURATION.contains(&form))
}

/// Returns the members of a `package.json` that configure hooks.
fn hook_members(bytes: &[u8]) -> [Option<Value>; PACKAGE_MEMBERS.len()] {
    let (text, _) = input::lossy_text(bytes);
    let package = serde_json::from_str::<Value>(&text);
    PACKAGE_MEMBERS.map(|name| match &package {
        Ok(package) => package.get(name).cloned(),
        // A file that we cannot read must not pass for one without hooks.
        Err(_) => (!text.is_empty()).then(|| Value::String(text.to_string())),
    })
}
