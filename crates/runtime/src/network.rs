//! The proxy and certificate variables, and `network.json`, in which `init` saves them for the daemon.
//! Spec: §7 "TLS"; decision 0024
//!
//! A service does not get the shell's variables. The saved ones never enter a process's environment,
//! so no program that the daemon starts inherits a proxy's password.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use messaging_core::input;
use serde::{Deserialize, Serialize};

use crate::files;

/// The file's name in the home.
pub const FILE: &str = "network.json";
/// The variables that name a proxy. Their values may contain a password.
pub const PROXIES: &[&str] = &["HTTPS_PROXY", "ALL_PROXY"];
/// The variable that lists the hosts which need no proxy.
pub const EXCEPTIONS: &[&str] = &["NO_PROXY"];
/// The variables that name the trusted certificates.
pub const CERTIFICATES: &[&str] = &["SSL_CERT_FILE", "SSL_CERT_DIR"];
/// The variables, in groups that each make up one setting.
const GROUPS: [&[&str]; 3] = [PROXIES, EXCEPTIONS, CERTIFICATES];

/// The values of the variables that are set. `Debug` prints only their names.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkVariables {
    variables: BTreeMap<String, String>,
}

impl NetworkVariables {
    /// Reads an environment through `variable`. The proxy variables may be lowercase.
    pub fn read(variable: impl Fn(&str) -> Option<OsString>) -> Self {
        let mut variables = BTreeMap::new();
        for name in GROUPS.concat() {
            let lowercase = name.ends_with("_PROXY").then(|| name.to_ascii_lowercase());
            if let Some(value) = variable(name).or_else(|| variable(&lowercase?)) {
                variables.insert(name.to_owned(), value.to_string_lossy().into_owned());
            }
        }
        Self { variables }
    }

    /// Reads a home's file. A missing file has no variables.
    ///
    /// Errors: the file is unreadable or invalid. The error never quotes it.
    pub fn saved(home: &Path) -> io::Result<Self> {
        let bytes = match std::fs::read(home.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read?,
        };
        let text = input::text(&bytes).map_err(|_| io::ErrorKind::InvalidData)?;
        serde_json::from_str(&text).map_err(|_| io::ErrorKind::InvalidData.into())
    }

    /// Replaces a home's file with a private one, or removes it if there are no variables.
    pub fn save(&self, home: &Path) -> io::Result<()> {
        let path = home.join(FILE);
        if self.is_empty() {
            return if files::is_gone(&path) { Ok(()) } else { std::fs::remove_file(path) };
        }
        files::create_private_folders(home)?;
        files::replace(&path, &serde_json::to_vec_pretty(self)?)
    }

    /// Returns this process's variables, completed by a home's saved ones.
    ///
    /// Errors: as [`Self::saved`].
    pub fn in_effect(home: &Path) -> io::Result<Self> {
        Ok(Self::read(crate::variables::variable).or(&Self::saved(home)?))
    }

    /// Takes from `saved` each setting that `self` lacks. `ALL_PROXY` here thus wins over a saved `HTTPS_PROXY`.
    #[must_use]
    pub fn or(mut self, saved: &Self) -> Self {
        for group in GROUPS {
            if !self.has_any(group) {
                let saved_values =
                    group.iter().filter_map(|name| Some(((*name).to_owned(), saved.get(name)?)));
                self.variables.extend(saved_values);
            }
        }
        self
    }

    /// Returns a value, by its variable's uppercase name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<String> {
        self.variables.get(name).cloned()
    }

    /// Lists the names and values.
    pub fn pairs(&self) -> impl Iterator<Item = (&String, &String)> {
        self.variables.iter()
    }

    /// Returns the trusted certificates' file, and their folder.
    #[must_use]
    pub fn certificates(&self) -> (Option<PathBuf>, Option<PathBuf>) {
        let path = |name: &str| self.get(name).map(PathBuf::from);
        (path("SSL_CERT_FILE"), path("SSL_CERT_DIR"))
    }

    /// Whether any of these variables is set.
    #[must_use]
    pub fn has_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.variables.contains_key(*name))
    }

    /// Whether no variable is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.variables.is_empty()
    }

    /// Lists the variables whose values differ in `other`.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        GROUPS.concat().into_iter().filter(|name| self.get(name) != other.get(name)).collect()
    }
}

impl fmt::Debug for NetworkVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.variables.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `NAME=VALUE` pairs.
    fn of(pairs: &str) -> NetworkVariables {
        NetworkVariables::read(|name| {
            let value =
                pairs.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
            value.map(OsString::from)
        })
    }

    #[test]
    fn the_environment_wins_over_the_file_one_setting_at_a_time() {
        let saved = of("HTTPS_PROXY=a NO_PROXY=b SSL_CERT_FILE=c");
        for (own, expected) in [
            ("HTTP_PROXY=x ssl_cert_dir=y", "HTTPS_PROXY=a NO_PROXY=b SSL_CERT_FILE=c"),
            ("all_proxy=x", "ALL_PROXY=x NO_PROXY=b SSL_CERT_FILE=c"),
            ("no_proxy=y NO_PROXY=x", "HTTPS_PROXY=a NO_PROXY=x SSL_CERT_FILE=c"),
            ("SSL_CERT_DIR=x", "HTTPS_PROXY=a NO_PROXY=b SSL_CERT_DIR=x"),
        ] {
            assert_eq!(of(own).or(&saved), of(expected), "{own}");
        }
    }

    #[test]
    fn the_file_is_private_and_neither_debug_nor_an_error_shows_a_value() {
        let root = tempfile::tempdir().unwrap();
        let home = root.path().join("home");
        let variables = of("HTTPS_PROXY=ada:s3cret@proxy");
        variables.save(&home).unwrap();
        assert_eq!(NetworkVariables::saved(&home).unwrap(), variables);
        assert!(crate::access::of_path(&home.join(FILE)).unwrap().is_private());

        std::fs::write(home.join(FILE), r#"{"variables": "s3cret"}"#).unwrap();
        let error = NetworkVariables::saved(&home).unwrap_err();
        assert!(!format!("{variables:?} {error:?} {error}").contains("s3cret"));

        NetworkVariables::default().save(&home).unwrap();
        assert!(files::is_gone(&home.join(FILE)));
    }
}
