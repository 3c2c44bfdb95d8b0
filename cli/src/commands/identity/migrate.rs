//! `messaging identity migrate`.
//! Spec: §3, §12 "Key storage"

use std::path::PathBuf;

use messaging_core::code::Code;
use messaging_core::json;
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::identity::{IDENTITY_BYTES, KeychainChoice};
use messaging_runtime::files::PathError;
use messaging_runtime::secret_service;
use serde_json::Value;

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::home::keyring::PLAIN_TEXT;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// Move this device's private keys between identity.json and the keychain of macOS or a Linux desktop
///
/// Stop the daemon first. The new copy is read back and compared before the old one is erased. After a move to the keychain,
/// identity.json only names the keychain item. After a move to the file, `messaging init` leaves the keys there.
///
/// Examples:
///   messaging identity migrate --to keychain
///   messaging identity migrate --to keychain --prompt
///   messaging identity migrate --to file
///
/// See also: messaging daemon stop, messaging identity show
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct IdentityMigrateArgs {
    /// Move the keys to this storage
    #[arg(long, value_name = "STORE")]
    to: KeyStoreArg,
    /// Show a macOS dialog whenever the keys are read, including at each daemon start
    #[arg(long)]
    prompt: bool,
    /// Use this keychain file instead of the default keychain
    #[arg(long, value_name = "FILE")]
    keychain: Option<PathBuf>,
}

const KEYRING_LIMITS: &str = "After a reboot the daemon cannot start until the keyring is unlocked, even if it lingers. \
    A Codex with network access can read the keyring.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum KeyStoreArg {
    File,
    Keychain,
}

impl IdentityMigrateArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let flags = self.daemon_flags()?;
        let identity_file = context.home()?.join("identity.json");
        identity_file.symlink_metadata().map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => {
                CliError::new(Code::NoIdentity, "this device has no keys to move")
            }
            _ => CliError::file_failure(
                Code::NoIdentity,
                PathError::new("read", &identity_file, error),
            ),
        })?;

        let is_in_keyring = cfg!(target_os = "linux") && self.to == KeyStoreArg::Keychain;
        if is_in_keyring && secret_service::is_plain_text() {
            let warning = format!("Warning: {PLAIN_TEXT}");
            if context.globals.yes || !prompt::can_ask() {
                context.print_to_stderr(&format!("{warning}\n"));
            } else if !prompt::confirm(&warning).await? {
                return Ok(CliOutput::declined());
            }
        }

        let output = context
            .with_progress("moving the keys", control::run_offline_maintenance(context, &flags))
            .await?;
        let report = json::parse(&output, IDENTITY_BYTES).map_err(|_| {
            CliError::local_failure("the migration reported nothing", "run the command again.")
        })?;
        if self.to == KeyStoreArg::File {
            ConfigFile::set_word(&context.home()?, "identity.store", "file")?;
        }
        let text = describe_migration(&report);
        Ok(CliOutput {
            note: is_in_keyring.then(|| KEYRING_LIMITS.to_owned()),
            ..CliOutput::new(report, text)
        })
    }

    /// Returns the flags for `messagingd`, which moves the keys so that this process never holds them.
    fn daemon_flags(&self) -> Result<Vec<String>, CliError> {
        if self.to == KeyStoreArg::File {
            if self.prompt || self.keychain.is_some() {
                let message = "--prompt and --keychain do not apply to --to file";
                return Err(CliError::usage(message, "leave them out, or use --to keychain."));
            }
            return Ok(vec!["--keys-to-file".to_owned()]);
        }
        let mut flags = vec!["--keys-to-keychain".to_owned()];
        if self.prompt {
            flags.push("--prompt".to_owned());
        }
        if let Some(typed) = &self.keychain {
            let file = std::path::absolute(typed).ok().filter(|file| file.is_file());
            let file = file.and_then(|file| file.into_os_string().into_string().ok());
            let file = file.filter(|file| KeychainChoice::new(Some(file.clone()), false).is_some());
            let file = file.ok_or_else(|| {
                let typed_path = one_line(&typed.to_string_lossy(), 200);
                CliError::usage(
                    format!(
                        "invalid --keychain \"{typed_path}\": expected an existing keychain file"
                    ),
                    "list the keychains with `security list-keychains`.",
                )
            })?;
            flags.extend(["--keychain".to_owned(), file]);
        }
        Ok(flags)
    }
}

fn describe_migration(report: &Value) -> String {
    let describe_location = |item: &Value| {
        let text = |name: &str| item[name].as_str().map(|text| one_line(text, 400));
        let keychain = text("keychain").unwrap_or_else(|| "the default keychain".to_owned());
        match (text("service"), text("account")) {
            (Some(service), Some(account)) => {
                format!("{keychain} (item \"{service}\", account {account})")
            }
            _ => "identity.json".to_owned(),
        }
    };
    let mut text = if report["migrated"] == true {
        format!("Moved the private keys to {}.\n", describe_location(report))
    } else {
        format!("The private keys are already in {}.\n", describe_location(report))
    };
    if let Some(old) = report.get("shared") {
        text += &format!(
            "This messaging folder was copied or moved, so the original's keys stay in {}. Delete them only if the original is gone.\n",
            describe_location(old)
        );
    }
    if let Some(old) = report.get("leftover") {
        text += &format!("The old copy is still in {}: delete it there.\n", describe_location(old));
    }
    text
}
