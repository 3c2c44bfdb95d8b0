//! The terminal's own mailbox: a session that persists in a key file instead of a process.
//! Spec: §11

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::{ClientKind, SessionName};
use messaging_core::{b64, random};
use messaging_harness::caller::ProcessCallerKind;
use messaging_harness::session_file::SessionFileRecord;
use messaging_ipc::call;
use messaging_ipc::methods::session::Register;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::{SessionState, SessionTier};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::files::{IoResultExt as _, PathError};
use messaging_runtime::{access, files};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::path::display_path;

/// The mailbox that is used when none is named.
pub(crate) const DEFAULT: &str = "cli";

/// A mailbox, backed by one key file.
#[derive(Clone, Debug)]
pub(crate) struct CliMailbox {
    /// The mailbox's name.
    pub(crate) name: SessionName,
    path: PathBuf,
}

impl CliMailbox {
    /// Returns the mailbox with this name, or `cli` by default. Creates no file.
    pub(crate) fn of(context: &CliContext, name: Option<&SessionName>) -> Result<Self, CliError> {
        let name = match name {
            Some(name) => name.clone(),
            None => SessionName::parse(DEFAULT)?,
        };
        let path = folder(context)?.join(format!("{name}.key"));
        Ok(Self { name, path })
    }

    /// Lists the home's mailboxes, sorted by name.
    pub(crate) fn all(context: &CliContext) -> Result<Vec<Self>, CliError> {
        let folder = folder(context)?;
        let entries = match fs::read_dir(&folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(PathError::new("list", &folder, error).into()),
        };
        let mut mailboxes: Vec<Self> = entries
            .filter_map(Result::ok)
            .filter_map(|entry| {
                let file = entry.file_name();
                let name = SessionName::parse(file.to_str()?.strip_suffix(".key")?).ok()?;
                Some(Self { name, path: entry.path() })
            })
            .collect();
        mailboxes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(mailboxes)
    }

    /// Creates the mailbox at which colleagues ask the person. It does nothing until the device has joined, and a failure is only a warning.
    pub(crate) async fn create_default(context: &CliContext) {
        let create = async {
            let link = context.connect().await?;
            if crate::input::address::own_person(&link).await.is_ok() {
                Self::of(context, None)?.open(&link).await?;
            }
            Ok::<_, CliError>(())
        };
        if let Err(fault) = create.await {
            context.print_note(&format!(
                "Warning: nobody can ask you until you run `messaging inbox`: {}",
                fault.message
            ));
        }
    }

    /// Whether the key file exists.
    pub(crate) fn exists(&self) -> bool {
        fs::symlink_metadata(&self.path).is_ok()
    }

    /// Returns the mailbox's key, creating it on first use.
    ///
    /// Errors: `forbidden` for a key file that is not private.
    pub(crate) fn key(&self) -> Result<SessionKey, CliError> {
        match self.read()? {
            Some(key) => Ok(key),
            None => {
                self.create_key()?;
                self.read()?.ok_or_else(|| {
                    PathError::new("read", &self.path, ErrorKind::NotFound.into()).into()
                })
            }
        }
    }

    /// Checks that the key file, if there is one, is private and contains a key.
    pub(crate) fn check_key(&self) -> Result<(), CliError> {
        self.read().map(drop)
    }

    /// Copies the key to the mailbox of the same name in another home.
    pub(crate) fn copy_key_to(&self, other_home: &CliContext) -> Result<(), CliError> {
        let key = self.key()?;
        let copy = Self::of(other_home, Some(&self.name))?;

        let folder = folder(other_home)?;
        files::create_private_folders(&folder).with_path("create", &folder)?;
        Ok(files::replace(&copy.path, key.as_str().as_bytes()).with_path("write", &copy.path)?)
    }

    /// Deletes the key file.
    pub(crate) fn delete(&self) -> Result<(), CliError> {
        Ok(fs::remove_file(&self.path).with_path("remove", &self.path)?)
    }

    /// Registers the mailbox's session on a connection, which can then act as that session. In an
    /// agent's shell, registers the agent's own session instead.
    ///
    /// Errors: `forbidden` for a named mailbox in an agent's shell, because it belongs to the
    /// person.
    pub(crate) async fn open(&self, link: &DaemonLink<'_>) -> Result<SessionKey, CliError> {
        match link.caller() {
            ProcessCallerKind::Agent(record) if self.name.as_str() == DEFAULT => {
                let (key, _) = Self::register_as_agent(link, record).await?;
                return Ok(key);
            }
            ProcessCallerKind::Agent(_) => {
                return Err(CliError::new(
                    Code::Forbidden,
                    "an agent's shell cannot use the person's mailbox",
                )
                .with_remedy("omit --as to use the agent's own inbox."));
            }
            ProcessCallerKind::SomeAgent => link.require_person()?,
            ProcessCallerKind::Person | ProcessCallerKind::Script => {}
        }
        let key = self.key()?;
        let register_params = Self::registration(key.clone(), self.name.clone())?;
        let registered = link.call::<call::SessionRegister>(&register_params).await?;
        if registered.name != self.name {
            link.print_note(&format!(
                "{name} belongs to another key: others reach this mailbox as {new_name}. \
                 `messaging agents read {name} --messages` shows the mail for {name}. If a backup \
                 has that key, rename {} to {new_name}.key, then restore {name}.key.",
                display_path(&self.path),
                name = self.name,
                new_name = registered.name
            ));
        }
        Ok(key)
    }

    /// Registers as the agent whose shell runs this command. Returns its key and its public name.
    pub(crate) async fn register_as_agent(
        link: &DaemonLink<'_>,
        agent: &SessionFileRecord,
    ) -> Result<(SessionKey, SessionName), CliError> {
        // The agent is busy, since it is running this command.
        let register_params = agent.registration(SessionState::Busy).ok_or_else(|| {
            CliError::new(
                Code::TicketRequired,
                "the session ticket from this agent's host could not be read",
            )
        })?;
        let registered = link.call::<call::SessionRegister>(&register_params).await?;
        Ok((agent.key.clone(), registered.name))
    }

    /// Builds a mailbox's registration.
    pub(crate) fn registration(key: SessionKey, name: SessionName) -> Result<Register, CliError> {
        let register_params = Register::new(key, ClientKind::parse(DEFAULT)?);
        Ok(Register { name: Some(name), tier: Some(SessionTier::Pull), ..register_params })
    }

    fn read(&self) -> Result<Option<SessionKey>, CliError> {
        let file_status = match access::of_path(&self.path) {
            Ok(found) => found,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(PathError::new("read", &self.path, error).into()),
        };
        if !file_status.is_regular() || !file_status.is_private() {
            let message =
                format!("the mailbox's key file {} is not private", display_path(&self.path));
            return Err(CliError::new(Code::Forbidden, message).with_remedy(
                if access::HAS_MODES {
                    "make sure that you own the file, and run chmod 600 on it.".to_owned()
                } else {
                    format!("run {}.", access::make_private_command("600", &self.path))
                },
            ));
        }
        let bytes = fs::read(&self.path).with_path("read", &self.path)?;
        SessionKey::parse(String::from_utf8_lossy(&bytes).trim_end()).map(Some).map_err(|_| {
            CliError::local_failure(
                format!(
                    "the mailbox's key file {} does not contain a key",
                    display_path(&self.path)
                ),
                "restore that file from a backup. Without one, delete it to get a new mailbox, \
                 which has another name.",
            )
        })
    }

    /// Writes a new key. If two commands race, one wins and both use its key.
    fn create_key(&self) -> Result<(), CliError> {
        let folder = self.path.parent().unwrap_or(Path::new("."));
        match files::create_private_folder(folder) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            // The socket folder was given, but not the daemon's home.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(CliError::usage(
                    "there is no messaging folder for the mailbox's key",
                    "set one with --home or MESSAGING_HOME.",
                ));
            }
            Err(error) => return Err(PathError::new("create", folder, error).into()),
        }
        let key = b64::encode(&random::bytes::<32>(&mut SystemRandom));
        // Temporary files are private from the start.
        let mut file = tempfile::NamedTempFile::new_in(folder).with_path("write", &self.path)?;
        file.write_all(key.as_bytes()).with_path("write", &self.path)?;
        file.as_file().sync_all().with_path("write", &self.path)?;
        match file.persist_noclobber(&self.path) {
            Ok(_) => Ok(()),
            Err(error) if error.error.kind() == ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(PathError::new("write", &self.path, error.error).into()),
        }
    }
}

fn folder(context: &CliContext) -> Result<PathBuf, CliError> {
    Ok(context.home()?.join("cli"))
}

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(unix)]
    use std::os::unix::fs::PermissionsExt as _;

    fn mailbox(folder: &Path) -> CliMailbox {
        CliMailbox { name: SessionName::parse("cli").unwrap(), path: folder.join("cli/cli.key") }
    }

    #[test]
    #[cfg(unix)]
    fn a_key_is_made_once_and_is_private() {
        let home = tempfile::tempdir().unwrap();
        let mailbox = mailbox(home.path());
        assert!(!mailbox.exists());
        let key = mailbox.key().unwrap();
        assert_eq!(mailbox.key().unwrap(), key);
        let mode = |path: &Path| access::of_path(path).unwrap().mode;
        assert_eq!(mode(&mailbox.path), 0o600);
        assert_eq!(mode(mailbox.path.parent().unwrap()), 0o700);
        mailbox.create_key().unwrap();
        assert_eq!(mailbox.key().unwrap(), key, "a second maker does not replace the key");
    }

    #[test]
    fn a_damaged_key_file_is_named_and_deleting_it_helps() {
        let home = tempfile::tempdir().unwrap();
        let mailbox = mailbox(home.path());
        let key = mailbox.key().unwrap();
        let truncated = [0, 1, 21].map(|length| key.as_str().as_bytes()[..length].to_vec());
        let garbage = (0..=u8::MAX).filter(|byte| !byte.is_ascii()).map(|byte| vec![byte; 43]);
        for damaged in truncated.into_iter().chain(garbage) {
            fs::write(&mailbox.path, damaged).unwrap();
            let fault = mailbox.key().unwrap_err();
            assert!(fault.message.contains("cli.key") && fault.remedy.contains("delete"));

            fs::remove_file(&mailbox.path).unwrap();
            assert_ne!(mailbox.key().unwrap(), key);
        }
    }

    #[test]
    fn missing_home_error_suggests_the_home_flag() {
        let folder = tempfile::tempdir().unwrap();
        let fault = mailbox(&folder.path().join("missing")).key().unwrap_err();
        assert!(fault.remedy.contains("--home"), "{}", fault.remedy);
    }

    #[test]
    #[cfg(unix)]
    fn a_key_file_that_others_can_read_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let mailbox = mailbox(home.path());
        mailbox.key().unwrap();
        fs::set_permissions(&mailbox.path, fs::Permissions::from_mode(0o644)).unwrap();
        assert_eq!(mailbox.key().unwrap_err().code, Code::Forbidden);
        fs::remove_file(&mailbox.path).unwrap();
        std::os::unix::fs::symlink("/etc/hostname", &mailbox.path).unwrap();
        assert_eq!(mailbox.key().unwrap_err().code, Code::Forbidden);
    }
}
