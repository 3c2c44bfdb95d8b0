//! Writes a git folder whose whole configuration is ours.
//! Spec: §11 "Workers"

use std::path::Path;
use std::{fs, io};

use messaging_runtime::files;

use crate::runner::SETTINGS;

/// Creates a git folder for our own commands, without hooks. `head` is the text of its `HEAD`, and
/// `any_id` shows the repository's hash function.
pub fn write_git_dir<'a>(
    folder: &Path,
    head: &str,
    any_id: &str,
    settings: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> io::Result<()> {
    let ours = SETTINGS
        .iter()
        .filter(|setting| !setting.starts_with("core.hooksPath") && !setting.starts_with("hook."));
    let forced_settings = ours.filter_map(|setting| setting.split_once('='));
    let all_settings: Vec<_> = settings.into_iter().chain(forced_settings).collect();
    write_plain_git_dir(folder, head, any_id, all_settings)
}

/// Does the same as [`write_git_dir`], and adds none of our settings.
pub fn write_plain_git_dir<'a>(
    folder: &Path,
    head: &str,
    any_id: &str,
    settings: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> io::Result<()> {
    const SHA256_DIGITS: usize = 64;
    let format_settings: &[_] = match any_id.len() {
        SHA256_DIGITS => {
            &[("core.repositoryformatversion", "1"), ("extensions.objectformat", "sha256")]
        }
        _ => &[("core.repositoryformatversion", "0")],
    };
    let all_settings =
        format_settings.iter().copied().chain(settings).chain([("core.bare", "false")]);
    let config: String = all_settings.filter_map(|(key, value)| config_lines(key, value)).collect();

    // The settings may hold a token.
    files::create_private_folders(folder)?;
    for name in ["hooks", "info", "objects/info", "refs/heads"] {
        fs::create_dir_all(folder.join(name))?;
    }
    fs::write(folder.join("config"), config)?;
    fs::write(folder.join("HEAD"), format!("{head}\n"))
}

fn config_lines(key: &str, value: &str) -> Option<String> {
    let escape = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let (header, name) = key.rsplit_once('.')?;
    let header = match header.split_once('.') {
        Some((section, subsection)) => format!("{section} \"{}\"", escape(subsection)),
        None => header.to_owned(),
    };
    Some(format!("[{header}]\n\t{name} = \"{}\"\n", escape(value)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GitRunner;

    #[test]
    fn git_reads_back_every_key_and_value() {
        let root = tempfile::tempdir().unwrap();
        let key = r#"filter.a "b" \c]=.d.clean"#;
        let value = " x\"; # \\n\n[core]\n\tpager = y ";

        write_git_dir(root.path(), "ref: refs/heads/main", "", [(key, value)]).unwrap();

        let read = GitRunner::at(root.path()).list(["config", "--file=config", "-z", "--get", key]);
        assert_eq!(read.unwrap(), [value]);
    }
}
