//! Works out where Claude Code or Codex sends its requests, from its variables and settings.
//! Spec: §11 "Shares"

mod account;
pub mod aws;
pub mod window;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use messaging_core::input;
use serde::{Deserialize, Serialize};

use crate::session_file::short_hash;
use crate::settings::UserSettingsDirs;
use crate::table::Harness;

/// A process's environment.
pub type Variables = BTreeMap<String, String>;

/// The variable with the user's home folder.
pub const HOME: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

/// The destination of a harness's requests. It holds no credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderRoute {
    /// The host, with any port.
    pub host: String,
    /// A cloud's region.
    pub region: Option<String>,
    /// The harness's name for the provider.
    name: String,
    /// A hash of the whole address, and of the settings that choose an account there.
    fingerprint: Option<String>,
}

impl ProviderRoute {
    pub(crate) fn new(
        name: &str,
        urls: &[String],
        region: Option<&str>,
        account: &[Option<&str>],
    ) -> Self {
        let urls: Vec<_> = urls.iter().map(|url| url.trim_end_matches('/')).collect();
        Self {
            host: urls.iter().map(|url| host_of(url)).collect::<Vec<_>>().join(" and "),
            region: region.map(str::to_owned),
            name: name.to_owned(),
            fingerprint: short_hash(serde_json::json!([name, urls, region, account]).to_string()),
        }
    }
}

impl fmt::Display for ProviderRoute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host)?;
        if let Some(region) = &self.region {
            write!(f, ", region {region}")?;
        }
        Ok(())
    }
}

/// Why a provider cannot be worked out. It never quotes a value, which could be a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The setting with this name has an effect that we cannot reproduce.
    #[error("Cannot carry the provider setting {0} over to a new conversation.")]
    Unsupported(String),
    /// This variable is needed.
    #[error("Cannot tell which provider to use: {0} is not set.")]
    Unset(&'static str),
    /// A file cannot be read, for this reason.
    #[error("Cannot read the settings in {0}: {1}.")]
    Unreadable(PathBuf, String),
    /// An agent can change this file.
    #[error(
        "Cannot use the settings in {0}: they are in the repository, where an agent can change them."
    )]
    AgentWritable(PathBuf),
}

impl From<ProviderError> for std::io::Error {
    fn from(error: ProviderError) -> Self {
        Self::other(error)
    }
}

impl ProviderError {
    pub(crate) fn syntax(file: &Path) -> Self {
        Self::Unreadable(file.to_owned(), "invalid syntax".into())
    }
}

/// Reads settings files.
#[derive(Clone, Copy)]
pub struct SettingsReader<'a> {
    /// Selects the files to refuse.
    pub is_agent_writable: &'a dyn Fn(&Path) -> bool,
}

impl SettingsReader<'_> {
    /// Returns a file's text. A missing file is empty.
    pub fn read(self, file: &Path) -> Result<String, ProviderError> {
        if (self.is_agent_writable)(file) {
            return Err(ProviderError::AgentWritable(file.to_owned()));
        }

        match std::fs::read(file) {
            Ok(bytes) => Ok(input::text(&bytes)
                .unwrap_or_else(|_| String::from_utf8_lossy(&bytes))
                .into_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(ProviderError::Unreadable(file.to_owned(), error.to_string())),
        }
    }
}

/// Returns this process's variables.
#[must_use]
pub fn own_variables() -> Variables {
    std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .collect()
}

/// Returns a variable's value, unless it is empty.
pub(crate) fn value_of<'a>(variables: &'a Variables, name: &str) -> Option<&'a str> {
    variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Fails if one of these variables is set, and not switched off.
pub(crate) fn refuse_variables<'a>(
    variables: &Variables,
    names: impl IntoIterator<Item = &'a str>,
) -> Result<(), ProviderError> {
    let is_set = |name: &&str| {
        value_of(variables, name).is_some_and(|value| input::switch(value) != Some(false))
    };
    names
        .into_iter()
        .find(is_set)
        .map_or(Ok(()), |name| Err(ProviderError::Unsupported(name.into())))
}

/// Returns the path that a variable names, or else `usual` in the home folder.
pub(crate) fn settings_path(
    variables: &Variables,
    name: &str,
    usual: &str,
) -> Result<PathBuf, ProviderError> {
    let path_of = |name| value_of(variables, name).map(PathBuf::from);
    let path = path_of(name).or_else(|| Some(path_of(HOME)?.join(usual)));
    path.and_then(|path| std::path::absolute(path).ok()).ok_or(ProviderError::Unset(HOME))
}

/// Lists a flag's values, whether they follow it or are joined to it.
pub(crate) fn flag_values<'a>(
    arguments: &'a [String],
    short: &str,
    long: &str,
) -> impl Iterator<Item = &'a str> {
    arguments.iter().enumerate().filter_map(move |(index, argument)| {
        match argument.strip_prefix(long).or(argument.strip_prefix(short))? {
            "" => arguments.get(index + 1).map(String::as_str),
            joined => Some(joined.trim_start_matches('=')),
        }
    })
}

pub(crate) fn managed_file(harness: Harness) -> Option<PathBuf> {
    Some(harness.row().managed?.path(&UserSettingsDirs::of_this_process()))
}

pub(crate) fn host_of(url: &str) -> &str {
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    let authority = address.split(['/', '\\', '?', '#']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}
