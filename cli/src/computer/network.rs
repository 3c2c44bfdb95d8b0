//! The daemon's settings for outgoing connections: the saved proxy and certificate variables, and classical TLS.
//! Spec: §7 "TLS"; decision 0024

use std::path::{Path, PathBuf};

use messaging_egress::ProxySettings;
use messaging_runtime::files::{IoResultExt as _, PathError};
use messaging_runtime::network::{CERTIFICATES, EXCEPTIONS, FILE, NetworkVariables, PROXIES};

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render;
use crate::terminal::render::path::display_path;

/// What `status` and `doctor` say while [`has_classical_tls`] is true.
pub(crate) const CLASSICAL_TLS: &str = "classical, because the setting tls.postQuantum is false";

/// The network step of `init`.
pub(crate) struct NetworkVariablesPlan {
    home: PathBuf,
    /// The shell's variables, as they would be saved.
    pub(crate) wanted: NetworkVariables,
    /// The saved variables, or why their file is unreadable.
    pub(crate) saved: Result<NetworkVariables, PathError>,
    has_unusable_proxy: bool,
}

impl NetworkVariablesPlan {
    pub(crate) fn new(home: &Path, shell: &NetworkVariables) -> Self {
        let saved_variables = NetworkVariables::saved(home).with_path("read", home.join(FILE));
        let has_proxy = proxy_address(shell).is_some();
        let has_unusable_proxy = !has_proxy && shell.has_any(PROXIES);
        // A proxy that the daemon cannot use would fail every connection of a service that works.
        let proxy_source = if has_unusable_proxy {
            saved_variables.as_ref().ok()
        } else {
            has_proxy.then_some(shell)
        };
        let wanted_variables = NetworkVariables::read(|name| {
            if CERTIFICATES.contains(&name) {
                std::path::absolute(shell.get(name)?).ok().map(PathBuf::into_os_string)
            } else {
                proxy_source?.get(name).map(Into::into)
            }
        });

        Self {
            home: home.to_owned(),
            wanted: wanted_variables,
            saved: saved_variables,
            has_unusable_proxy,
        }
    }

    fn has_changes(&self) -> bool {
        self.saved.as_ref() != Ok(&self.wanted)
    }

    /// Returns a warning if the shell has a proxy that is not saved.
    pub(crate) fn unsaved_proxy_warning(&self) -> Option<&'static str> {
        self.has_unusable_proxy.then_some(
            "Warning: the proxy in HTTPS_PROXY or ALL_PROXY is not http://host:port, so it is not \
             saved. A proxy that was saved before stays.",
        )
    }

    /// Describes the planned steps. They never show a proxy's credentials.
    pub(crate) fn steps(&self, is_running: bool) -> Vec<String> {
        if !self.has_changes() {
            return Vec::new();
        }

        let file = display_path(&self.home.join(FILE));
        let step = if self.wanted.is_empty() {
            format!(
                "Remove the daemon's proxy and certificate variables, because this shell has \
                 none: {file}"
            )
        } else {
            format!("Give the daemon {}, in the private file {file}", describe(&self.wanted))
        };
        let restart_step = is_running.then(|| "Restart the daemon, for that change".to_owned());
        [step].into_iter().chain(restart_step).collect()
    }

    /// Saves the variables if they have changed, and leaves the daemon stopped then.
    pub(crate) async fn apply(&self, context: &CliContext) -> Result<(), CliError> {
        if !self.has_changes() {
            return Ok(());
        }

        // Stop first, so that an interrupted run leaves no daemon with the earlier values.
        control::stop(context).await?;
        Ok(self.wanted.save(&self.home).with_path("write", self.home.join(FILE))?)
    }
}

/// Whether the home's settings turn off the post-quantum key exchange.
pub(crate) fn has_classical_tls(home: &Path) -> bool {
    let setting = ConfigFile::read(home).and_then(|file| file.get(&["tls", "postQuantum"]));
    setting.is_ok_and(|value| value == Some(false.into()))
}

/// Lists the variables for a person. Of a proxy it shows only the host and the port.
pub(crate) fn describe(variables: &NetworkVariables) -> String {
    let proxy = proxy_address(variables).map(|address| format!("the proxy {address}"));
    let others = EXCEPTIONS.iter().chain(CERTIFICATES);
    let other_variables =
        others.filter_map(|name| Some(format!("{name}={}", variables.get(name)?)));
    render::safe_line(&proxy.into_iter().chain(other_variables).collect::<Vec<_>>().join(", "))
}

fn proxy_address(variables: &NetworkVariables) -> Option<String> {
    ProxySettings::read(|name| variables.get(name)).address()
}
