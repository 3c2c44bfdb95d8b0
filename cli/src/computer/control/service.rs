//! The user service that runs a home's daemon: its file, and the commands of its service manager.
//! Spec: §8.1 "Process"
//!
//! `deploy/` links to the same templates, so an operator who copies from there gets the files that
//! this program installs.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_core::code::Code;
use messaging_core::peer_text::{one_line, terminal_safe};
use messaging_harness::setup::sha256;
use messaging_runtime::files::{self as disk, IoResultExt as _, PathError};
use messaging_runtime::program::{self, stable_path};

use crate::computer::control::launchd;
use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::environment::CliEnvironment;
use crate::terminal::render::path::display_path;

/// A service manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ServiceManager {
    /// A systemd user unit
    Systemd,
    /// A launchd user agent
    Launchd,
    /// A script in the Startup folder of Windows
    Startup,
}

/// One home's service.
#[derive(Clone, Debug)]
pub(crate) struct DaemonUserService {
    pub(crate) manager: ServiceManager,
    /// The systemd unit's name or the launchd agent's label.
    name: String,
    pub(crate) file: PathBuf,
    /// The program that the service should start.
    pub(crate) program: PathBuf,
    /// The expected content of the service file.
    pub(crate) text: String,
}

impl DaemonUserService {
    /// Returns the service for the context's home, using the named manager or else this system's.
    ///
    /// The first home to be installed gets the default service name. Other homes get a suffix, so
    /// that no home replaces another's service.
    pub(crate) fn of(
        context: &CliContext,
        named: Option<ServiceManager>,
    ) -> Result<Self, CliError> {
        let manager = named.unwrap_or(ServiceManager::OWN);
        let home: PathBuf = context.home()?.components().collect();
        let program =
            stable_path(context.environment.path.as_deref(), "messaging").map_err(|error| {
                CliError::local_failure(
                    format!("cannot find the path of this program: {error}"),
                    "write the service file yourself; see deploy/.",
                )
            })?;
        let service_with_suffix = |suffix: &str| {
            let name = format!("{}{suffix}", manager.base_service_name());
            let file = manager.service_file_path(&context.environment, &name)?;
            Ok::<_, CliError>(Self {
                manager,
                name,
                file,
                program: program.clone(),
                text: manager.fill_template(&program, &home, suffix)?,
            })
        };
        let digest: String = sha256(&home.to_string_lossy()).chars().take(8).collect();
        let plain_service = service_with_suffix("")?;
        let suffixed_service = service_with_suffix(&format!("-{digest}"))?;
        let own_home_argument = manager.home_argument(&home)?;
        let is_plain_name_taken = fs::read_to_string(&plain_service.file).is_ok_and(|text| {
            is_own_service_file(&text)
                && text.contains("--home")
                && !text.contains(&own_home_argument)
        });
        Ok(if is_plain_name_taken || suffixed_service.file.exists() {
            suffixed_service
        } else {
            plain_service
        })
    }

    /// Returns the service file's current text, or `None` if the file does not exist.
    ///
    /// Errors: `invalid_state` for a file that this program did not write.
    pub(crate) fn read_installed_file(&self) -> Result<Option<String>, CliError> {
        match fs::read_to_string(&self.file) {
            Ok(text) if is_own_service_file(&text) => Ok(Some(text)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() != ErrorKind::InvalidData => Err(CliError::file_failure(
                Code::InvalidState,
                PathError::new("read", &self.file, error),
            )),
            // This program writes only UTF-8.
            Ok(_) | Err(_) => {
                let file = terminal_safe(&self.file.to_string_lossy());
                Err(CliError::new(
                    Code::InvalidState,
                    format!("{file} was not written by this program"),
                )
                .with_remedy("move the file away, or maintain it yourself."))
            }
        }
    }

    /// Writes the file, and returns whether it changed.
    pub(crate) fn install(&self) -> Result<bool, CliError> {
        if self.read_installed_file()?.as_ref() == Some(&self.text) {
            return Ok(false);
        }
        let create_dir_result = self.file.parent().map_or(Ok(()), fs::create_dir_all);
        let write_result =
            create_dir_result.and_then(|()| disk::replace(&self.file, self.text.as_bytes()));
        write_result.with_path("write", &self.file).map_err(|error| {
            CliError::from(error).with_remedy(
                "print the file with `messaging daemon install --print`, and install it yourself.",
            )
        })?;
        Ok(true)
    }

    /// Whether a service file starts this program through the path that survives upgrades.
    pub(crate) fn starts_this_program(&self, text: &str) -> bool {
        let escaped_program = self.manager.escape_path(&self.program).unwrap_or_default();
        text.contains(&escaped_program) || text.contains(&escaped_program.replace("$$", "$"))
    }

    /// Removes the file, and the link that enables it.
    pub(crate) fn remove(&self) -> Result<(), CliError> {
        let link = self.enabling_link().filter(|link| link.is_symlink());
        let remove_result = [&self.file]
            .into_iter()
            .chain(&link)
            .try_for_each(|path| fs::remove_file(path).with_path("remove", path));
        remove_result.map_err(|error| CliError::from(error).with_remedy("remove it yourself."))
    }

    /// Stops the service, removes its file and any folders left empty, and reloads the manager.
    pub(crate) fn uninstall(&self) -> Result<(), CliError> {
        // Without a running manager there is nothing to stop.
        match self.manager {
            ServiceManager::Systemd => systemctl(&["stop", &self.name]).is_ok(),
            ServiceManager::Launchd => command_succeeds(
                "launchctl",
                &["bootout", &format!("{}/{}", gui_domain(), self.name)],
            ),
            ServiceManager::Startup => false,
        };
        self.remove()?;
        if let Some(link) = self.enabling_link() {
            // Remove `default.target.wants`, `user`, `systemd` and `.config`, each only if it is
            // empty.
            for folder in link.ancestors().skip(1).take(4) {
                drop(fs::remove_dir(folder));
            }
            drop(systemctl(&["daemon-reload"]));
        }
        Ok(())
    }

    /// Whether the service stops when the user logs out. systemd keeps it running if lingering is
    /// enabled for the user.
    pub(crate) fn ends_at_logout(&self, environment: &CliEnvironment) -> bool {
        let lingers = |login| Path::new("/var/lib/systemd/linger").join(login).exists();
        self.manager != ServiceManager::Systemd || !environment.login.as_ref().is_some_and(lingers)
    }

    /// Returns the path of the symlink that `systemctl enable` creates.
    fn enabling_link(&self) -> Option<PathBuf> {
        let wants_dir = self.file.parent()?.join("default.target.wants");
        (self.manager == ServiceManager::Systemd).then_some(wants_dir.join(self.file.file_name()?))
    }

    /// Checks that this user can reach the service manager, or says why not. Most containers have
    /// none, and launchd needs a desktop login.
    pub(crate) fn check_manager(&self) -> Result<(), String> {
        let has_systemctl = || program::find("systemctl".as_ref(), Path::new("/")).is_some();
        let is_running = match self.manager {
            ServiceManager::Systemd if has_systemctl() => {
                return systemctl(&["show-environment"])
                    .map_err(|cause| format!("no service manager answers: {cause}"));
            }
            ServiceManager::Systemd => false,
            ServiceManager::Launchd => command_succeeds("launchctl", &["print", &gui_domain()]),
            ServiceManager::Startup => cfg!(windows),
        };
        if is_running { Ok(()) } else { Err("no service manager runs for this user".to_owned()) }
    }

    /// Whether the installed service starts at login. launchd and Windows run every file in their folders.
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabling_link().is_none_or(|link| link.is_symlink())
    }

    /// Makes the installed service start at login, or says why that failed.
    pub(crate) fn enable(&self) -> Result<(), String> {
        if self.manager == ServiceManager::Systemd {
            systemctl(&["daemon-reload"])?;
            systemctl(&["enable", &self.name])?;
        }
        Ok(())
    }

    /// Whether the manager would keep running the `installed` file after [`Self::install`], until [`Self::start`].
    pub(crate) fn must_reload(&self, installed: Option<&str>) -> bool {
        self.manager == ServiceManager::Launchd && installed.is_some_and(|text| text != self.text)
    }

    /// Starts the installed service, or says why that failed.
    pub(crate) fn start(&self) -> Result<(), String> {
        let is_accepted = match self.manager {
            ServiceManager::Systemd => return systemctl(&["start", &self.name]),
            ServiceManager::Startup => command_succeeds(&self.file.to_string_lossy(), &[]),
            ServiceManager::Launchd => launchd::load(
                &gui_domain(),
                &self.name,
                &self.file.to_string_lossy(),
                |arguments| command_succeeds("launchctl", arguments),
                std::thread::sleep,
            ),
        };
        if is_accepted {
            Ok(())
        } else {
            Err(format!("{} did not start", display_path(&self.file)))
        }
    }

    /// Returns the shell command that enables and starts the service.
    pub(crate) fn start_command(&self) -> String {
        let name = &self.name;
        match self.manager {
            ServiceManager::Systemd => {
                format!("systemctl --user daemon-reload && systemctl --user enable --now {name}")
            }
            ServiceManager::Launchd => {
                format!("launchctl bootstrap gui/$(id -u) ~/Library/LaunchAgents/{name}.plist")
            }
            ServiceManager::Startup => "messaging daemon start".to_owned(),
        }
    }

    /// Returns the shell command that stops the service after its file is removed.
    pub(crate) fn stop_command(&self) -> String {
        let name = &self.name;
        match self.manager {
            ServiceManager::Systemd => {
                format!("systemctl --user stop {name}; systemctl --user daemon-reload")
            }
            ServiceManager::Launchd => format!("launchctl bootout gui/$(id -u)/{name}"),
            ServiceManager::Startup => "messaging daemon stop".to_owned(),
        }
    }
}

impl ServiceManager {
    /// This system's service manager.
    const OWN: Self = if cfg!(target_os = "macos") {
        Self::Launchd
    } else if cfg!(windows) {
        Self::Startup
    } else {
        Self::Systemd
    };

    const fn base_service_name(self) -> &'static str {
        match self {
            Self::Systemd | Self::Startup => "messagingd",
            Self::Launchd => "org.messaging.messagingd",
        }
    }

    /// Returns the path of this user's service file for `name`.
    fn service_file_path(
        self,
        environment: &CliEnvironment,
        name: &str,
    ) -> Result<PathBuf, CliError> {
        let user = environment.user.as_ref();
        let file = match self {
            Self::Systemd => {
                let config = environment.config.clone().or_else(|| Some(user?.join(".config")));
                config.map(|config| config.join(format!("systemd/user/{name}.service")))
            }
            Self::Launchd => {
                user.map(|user| user.join(format!("Library/LaunchAgents/{name}.plist")))
            }
            Self::Startup => {
                let roaming =
                    environment.roaming.clone().or_else(|| Some(user?.join("AppData/Roaming")));
                let startup_path_parts = [
                    "Microsoft",
                    "Windows",
                    "Start Menu",
                    "Programs",
                    "Startup",
                    &format!("{name}.cmd"),
                ];
                roaming.map(|roaming| {
                    roaming.join(startup_path_parts.into_iter().collect::<PathBuf>())
                })
            }
        };
        file.ok_or_else(|| CliError::usage("this user has no home folder", "set HOME."))
    }

    /// Fills in the template's paths, and appends `suffix` to launchd's label.
    fn fill_template(self, program: &Path, home: &Path, suffix: &str) -> Result<String, CliError> {
        let template = match self {
            Self::Systemd => UNIT.to_owned(),
            Self::Startup => SCRIPT.to_owned(),
            Self::Launchd => PLIST.replace(
                self.base_service_name(),
                &format!("{}{suffix}", self.base_service_name()),
            ),
        };
        let mut executable = self.escape_path(program)?;
        if self == Self::Systemd {
            // systemd expands variables in arguments, but not in the program's path.
            executable = executable.replace("$$", "$");
        }
        Ok(template
            .replace("@EXECUTABLE@", &executable)
            .replace("@HOME@", &self.escape_path(home)?))
    }

    /// Returns the text that names the home in a service file.
    fn home_argument(self, home: &Path) -> Result<String, CliError> {
        let escaped_home = self.escape_path(home)?;
        Ok(match self {
            Self::Systemd | Self::Startup => format!("--home {escaped_home}"),
            Self::Launchd => format!("<string>{escaped_home}</string>"),
        })
    }

    /// Escapes a path as one argument in a service file.
    fn escape_path(self, path: &Path) -> Result<String, CliError> {
        let text = path.to_str().filter(|text| !text.chars().any(char::is_control));
        let escaped = text.map(match self {
            Self::Systemd => quote_for_unit,
            Self::Launchd => escape_for_plist,
            Self::Startup => quote_for_script,
        });
        escaped.ok_or_else(|| {
            CliError::usage(
                "the path contains characters that a service file does not allow",
                "use a path without special characters.",
            )
        })
    }

    /// Describes what happens to the daemon when its user logs out.
    pub(crate) const fn describe_logout_effect(self) -> &'static str {
        match self {
            Self::Systemd => {
                "The service stops when your last session ends. To keep it running: loginctl enable-linger"
            }
            Self::Launchd | Self::Startup => {
                "The service stops when you log out, and starts when you log in."
            }
        }
    }
}

/// Whether any version of this program wrote a service file.
fn is_own_service_file(text: &str) -> bool {
    text.lines().take(2).any(|line| line.contains("Written by `messaging daemon install`"))
}

/// Runs `systemctl --user`. A failure names the command and has systemctl's own message.
fn systemctl(args: &[&str]) -> Result<(), String> {
    const MAX_MESSAGE_UNITS: usize = 300;
    let mut command = Command::new("systemctl");
    command.arg("--user").args(args).stdout(Stdio::null());

    let cause = match command.output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) if output.stderr.trim_ascii().is_empty() => output.status.to_string(),
        Ok(output) => one_line(&String::from_utf8_lossy(&output.stderr), MAX_MESSAGE_UNITS),
        Err(error) => error.to_string(),
    };
    Err(format!("`systemctl --user {}` failed: {cause}", args.join(" ")))
}

fn gui_domain() -> String {
    format!("gui/{}", messaging_runtime::access::user_id())
}

fn command_succeeds(program: &str, args: &[&str]) -> bool {
    // A daemon that this starts must not keep our caller's pipes open.
    program::disable_file_inheritance();
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Quotes an argument for a systemd unit, escaping specifiers, variables and quotes.
fn quote_for_unit(text: &str) -> String {
    let mut quoted_argument = String::from("\"");
    for character in text.chars() {
        match character {
            '%' => quoted_argument.push_str("%%"),
            '$' => quoted_argument.push_str("$$"),
            '"' | '\\' => quoted_argument.extend(['\\', character]),
            other => quoted_argument.push(other),
        }
    }
    quoted_argument.push('"');
    quoted_argument
}

fn escape_for_plist(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Quotes a path for a batch script. A Windows path has no quotation mark, and within quotes only
/// `%` is special.
fn quote_for_script(text: &str) -> String {
    format!("\"{}\"", text.replace('%', "%%"))
}

/// The Windows startup script. `chcp` makes the shell read the last line as UTF-8.
const SCRIPT: &str = "@rem Written by `messaging daemon install`.\r\n@chcp 65001 >nul\r\n@@EXECUTABLE@ daemon start --quiet --home @HOME@\r\n";
const UNIT: &str = include_str!("../../../assets/messagingd.service");
const PLIST: &str = include_str!("../../../assets/org.messaging.messagingd.plist");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_file_escapes_paths_and_refuses_newlines() {
        let program = Path::new("/opt/my tools/50%/$HOME/\"m\"\\x");
        let home = Path::new("/home/a&b<c>");
        let filled =
            |manager: ServiceManager, program: &Path| manager.fill_template(program, home, "");
        let unit = filled(ServiceManager::Systemd, program).unwrap();
        assert!(unit.contains(
            "\nExecStart=@\"/opt/my tools/50%%/$HOME/\\\"m\\\"\\\\x\" messagingd --home \"/home/a&b<c>\"\n"
        ));
        let plist = filled(ServiceManager::Launchd, program).unwrap();
        assert!(plist.contains("<string>/home/a&amp;b&lt;c&gt;</string>"));
        let script = filled(ServiceManager::Startup, Path::new(r"C:\50% & more\m.exe")).unwrap();
        assert!(script.ends_with(
            "\n@\"C:\\50%% & more\\m.exe\" daemon start --quiet --home \"/home/a&b<c>\"\r\n"
        ));
        for manager in [ServiceManager::Systemd, ServiceManager::Launchd, ServiceManager::Startup] {
            let text = filled(manager, program).unwrap();
            assert!(
                is_own_service_file(&text) && !text.contains("@HOME") && !text.contains("@EXEC")
            );
            filled(manager, Path::new("/a\nExecStart=/evil")).unwrap_err();
        }
        assert!(!is_own_service_file("[Unit]\nDescription=mine\n"));
    }
}
