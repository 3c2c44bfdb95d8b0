//! The command line and environment of `messagingd`.
//!
//! Spec: §8.1, §8.10

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Parser;
use messaging_daemon_engine::events::DaemonLogLevel;
use messaging_daemon_engine::identity::KeychainChoice;
use messaging_runtime::log::diagnostics::LEVEL_VARIABLE;
use messaging_runtime::variables::variable;

use crate::exit::DaemonStartError;
use crate::host::{self, HostFlags, HostSetupError, SupervisingHostConfig};

/// Run the messaging daemon in the foreground
///
/// MESSAGING_HOME sets messaging's folder unless --home is given. MESSAGING_LOG (error, warn, info or debug) overrides
/// log.level in config.json.
#[derive(Debug, Parser)]
#[command(name = "messagingd", disable_version_flag = true, disable_help_subcommand = true)]
pub(crate) struct DaemonProgramArgs {
    /// Keep messaging's files in this folder [default: ~/.messaging]
    #[arg(long, value_name = "DIR")]
    home: Option<PathBuf>,
    /// Print the version, the database schema and the protocol
    #[arg(short = 'V', long)]
    pub(crate) version: bool,
    /// Repair a damaged database and exit: recover readable data, keep the old file, and print the result as JSON
    #[arg(long, conflicts_with = "version")]
    pub(crate) repair: bool,
    /// Move the private keys to identity.json, for `messaging identity migrate`
    #[arg(long, hide = true, conflicts_with_all = ["version", "repair", "keys_to_keychain"])]
    keys_to_file: bool,
    /// Move the private keys to the keychain, for `messaging identity migrate`
    #[arg(long, hide = true, conflicts_with_all = ["version", "repair"])]
    keys_to_keychain: bool,
    #[arg(long, hide = true, requires = "keys_to_keychain")]
    prompt: bool,
    #[arg(long, hide = true, requires = "keys_to_keychain", value_parser = parse_keychain_file)]
    keychain: Option<String>,
    /// Delete the keychain items of this home and its archives, for `messaging uninstall --purge`
    #[arg(long, hide = true, conflicts_with_all = ["version", "repair", "keys_to_file", "keys_to_keychain"])]
    pub(crate) delete_keychain_items: bool,
    /// Check that this program could start on the home, beside the running daemon, and print its version as JSON
    #[arg(long, hide = true, conflicts_with_all = ["version", "repair", "keys_to_file", "keys_to_keychain", "delete_keychain_items"])]
    pub(crate) check_start: bool,
    /// Exit with 0 after a failure that a restart cannot fix, because launchd restarts after every other status
    #[arg(long, conflicts_with_all = ["version", "repair"])]
    pub(crate) launchd: bool,
    /// With --version, print JSON
    #[arg(long, requires = "version")]
    pub(crate) json: bool,
    #[command(flatten)]
    host: HostFlags,
    /// Whether the command line says nothing at all.
    #[arg(skip)]
    is_bare: bool,
}

impl DaemonProgramArgs {
    /// Parses a command line whose first word is the program's name.
    pub(crate) fn read(
        words: impl IntoIterator<Item = OsString>,
    ) -> Result<DaemonProgramArgs, clap::Error> {
        let words: Vec<OsString> = words.into_iter().collect();
        let is_bare = words.len() < 2;
        Ok(DaemonProgramArgs { is_bare, ..DaemonProgramArgs::try_parse_from(words)? })
    }

    /// Returns the home folder and the settings of the supervising host (a program that runs the
    /// daemon), if any. A host is configured by flags, or by environment variables when no flag is
    /// given.
    ///
    /// Errors: a host variable is combined with flags or is set without [`host::ACTION_KEY`], or a
    /// required variable is missing.
    pub(crate) fn home_and_host(
        &self,
        variable: &dyn Fn(&str) -> Option<OsString>,
    ) -> Result<(PathBuf, Option<SupervisingHostConfig>), DaemonStartError> {
        if let Some(host) = self.host.host_config() {
            return Ok((self.home()?, Some(host)));
        }
        let is_set = |name: &&&str| variable(name).is_some_and(|value| !value.is_empty());
        match host::MEANT_FOR_A_HOST.iter().find(is_set) {
            None => Ok((self.home()?, None)),
            Some(&host::ACTION_KEY) if self.is_bare => {
                let (home, host) = host::by_environment(variable)?;
                Ok((home, Some(host)))
            }
            Some(name) => Err(HostSetupError::Mixed(name).into()),
        }
    }

    /// The home: `--home`, else `MESSAGING_HOME`, else `~/.messaging`.
    pub(crate) fn home(&self) -> Result<PathBuf, DaemonStartError> {
        if let Some(home) = &self.home {
            return Ok(home.clone());
        }
        if let Some(home) = variable("MESSAGING_HOME") {
            return Ok(home.into());
        }
        std::env::home_dir()
            .filter(|user| !user.as_os_str().is_empty())
            .map(|user| user.join(".messaging"))
            .ok_or(DaemonStartError::NoHome)
    }

    /// Whether the command line asks to move or delete the private keys.
    pub(crate) fn is_key_migration(&self) -> bool {
        self.keys_to_file || self.keys_to_keychain || self.delete_keychain_items
    }

    /// The keychain to move the keys to; `None` is `identity.json`.
    pub(crate) fn target_keychain(&self) -> Option<KeychainChoice> {
        if self.keys_to_keychain {
            KeychainChoice::new(self.keychain.clone(), self.prompt)
        } else {
            None
        }
    }

    /// The level that `MESSAGING_LOG` asks for.
    pub(crate) fn log_level() -> Result<Option<DaemonLogLevel>, DaemonStartError> {
        let Some(word) = variable(LEVEL_VARIABLE) else { return Ok(None) };
        let level = word.to_ascii_lowercase().to_str().and_then(DaemonLogLevel::parse);
        level.map(Some).ok_or(DaemonStartError::BadVariable(LEVEL_VARIABLE))
    }
}

fn parse_keychain_file(text: &str) -> Result<String, &'static str> {
    let choice = KeychainChoice::new(Some(text.to_owned()), false);
    choice.map(|_| text.to_owned()).ok_or("expected the absolute path of a keychain file")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(words: &[&str]) -> Result<DaemonProgramArgs, clap::Error> {
        DaemonProgramArgs::read(
            std::iter::once("messagingd").chain(words.iter().copied()).map(OsString::from),
        )
    }

    #[test]
    fn the_home_flag_wins() {
        assert_eq!(read(&["--home", "/x"]).unwrap().home().unwrap(), PathBuf::from("/x"));
    }

    const FLAGS: [&str; 8] =
        ["--deployment", "jelly", "--home", "/h", "--act-key", "/k", "--label", "Joe's Mac"];

    fn home_and_host(
        words: &[&str],
        set: &[(&str, &str)],
    ) -> Result<(PathBuf, Option<SupervisingHostConfig>), u8> {
        let variable = |name: &str| {
            set.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into())
        };
        read(words).unwrap().home_and_host(&variable).map_err(|error| error.exit_status())
    }

    #[test]
    fn host_flags_override_all_host_variables() {
        let (home, host) = home_and_host(&FLAGS, &[("JELLY_DEVICE_LABEL", "other")]).unwrap();
        let host = host.unwrap();
        assert_eq!((home, host.action_key), (PathBuf::from("/h"), PathBuf::from("/k")));
        assert_eq!((host.label.as_str(), host.realm), ("joe-s-mac", None));
        let more =
            ["--kind", "jelly-host", "--run", "/r", "--socket-group", "5", "--snapshot-group"];
        let (_, host) = home_and_host(&[&FLAGS[..], &more].concat(), &[]).unwrap();
        let host = host.unwrap();
        assert_eq!((host.socket_group, host.snapshot_readers()), (Some(5), Some(5)));
        assert_eq!(host.run, Some(PathBuf::from("/r")));
    }

    #[test]
    fn host_variables_exclude_flags_and_require_the_action_key() {
        let key = ("JELLY_ACTION_KEY", "/k");
        assert_eq!(home_and_host(&["--home", "/h"], &[key]), Err(64));
        assert_eq!(home_and_host(&["--home", "/h"], &[("JELLY_RESOURCES", "[]")]), Err(64));
        assert_eq!(home_and_host(&[], &[("JELLY_DEVICE_LABEL", "desk")]), Err(64));
        assert_eq!(home_and_host(&[], &[key]), Err(64), "and all the others");
        // systemd sets these two for any unit, and an empty variable counts as unset.
        let any = [("STATE_DIRECTORY", "/s"), ("RUNTIME_DIRECTORY", "/r"), ("JELLY_RESOURCES", "")];
        assert_eq!(home_and_host(&["--home", "/h"], &any), Ok((PathBuf::from("/h"), None)));
    }

    #[test]
    fn flags_of_a_host_and_unknown_ones_are_usage_errors() {
        for words in [
            &["--deployment", "jelly"][..],
            &["--run", "/x"],
            &["--act-key", "k"],
            &["--label", "l"],
            &["--socket-group", "5"],
            &["--snapshot-group"],
            &FLAGS[..6],
            &[&FLAGS[..], &["--kind", "laptop"]].concat(),
            &[&FLAGS[..], &["--snapshot-group"]].concat(),
            &[&FLAGS[..], &["--socket-group", "4294967295"]].concat(),
            &[&FLAGS[..], &["--repair"]].concat(),
            &["--deployment", "toast", "--home", "/h", "--act-key", "/k", "--label", "l"],
            &["--deployment", "jelly", "--home", "/h", "--act-key", "/k", "--label", "(-)"],
            &["--nonsense"],
            &["--json"],
            &["--home", ""],
            &["word"],
        ] {
            let error = read(words).unwrap_err();
            assert!(error.use_stderr(), "{words:?}");
        }
    }

    #[test]
    fn help_flag_is_not_an_error() {
        assert!(!read(&["--help"]).unwrap_err().use_stderr());
    }
}
