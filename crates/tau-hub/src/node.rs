//! The folder `tau/` of a home: settings, keys, the spine's token and the database.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::input;
use messaging_egress::{ProxySettings, TlsTrustStore};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::files;
use messaging_runtime::network::{self, NetworkVariables};
use messaging_runtime::variables::variable;
use messaging_store::{SqlStore, StoreError, StoreReader, StoreTx};
use messaging_tau::contact::TauContactState;
use messaging_tau::{Address, TauIdentity};

use crate::settings::TauSettings;
use crate::spine::TauSpineClient;
use crate::store::{self, contacts, log, outbox};
use crate::{TauContact, TauHubError, TauLogEntry};

const SETTINGS: &str = "settings.json";
const IDENTITY: &str = "identity.json";
const TOKEN: &str = "token";
const DATABASE: &str = "tau.db";

/// The environment variables that override the files.
#[derive(Clone, Default)]
pub struct TauEnvironment {
    /// `TAU_SPINE_URL`.
    pub spine: Option<String>,
    /// `TAU_SPINE_TOKEN`.
    pub token: Option<String>,
    /// `TAU_NET_IDENTITY`.
    pub identity: Option<String>,
    /// `TAU_NET_ALLOW_INSECURE`: peers on localhost are reached over HTTP.
    pub insecure: bool,
}

/// One tau, as this process has opened it.
pub struct TauNode {
    folder: PathBuf,
    store: SqlStore,
    pub(crate) variables: TauEnvironment,
    pub(crate) trust: TlsTrustStore,
    proxies: ProxySettings,
    /// Whether to refuse to send text that contains a credential.
    pub refuses_secrets: bool,
}

impl TauEnvironment {
    /// Reads this process's environment.
    pub fn read() -> Self {
        let text = |name| variable(name).map(|value| value.to_string_lossy().into_owned());
        Self {
            spine: text("TAU_SPINE_URL"),
            token: text("TAU_SPINE_TOKEN"),
            identity: text("TAU_NET_IDENTITY"),
            insecure: text("TAU_NET_ALLOW_INSECURE").and_then(|text| input::switch(&text))
                == Some(true),
        }
    }
}

impl TauNode {
    /// Opens the tau of a home. `None` before `init`.
    pub fn open(home: &Path, variables: TauEnvironment) -> Result<Option<Self>, TauHubError> {
        home.join("tau").join(SETTINGS).exists().then(|| Self::create(home, variables)).transpose()
    }

    /// Opens the tau of a home, and creates its private folder and its database if they are missing.
    pub fn create(home: &Path, variables: TauEnvironment) -> Result<Self, TauHubError> {
        let folder = home.join("tau");
        files::create_private_folders(&folder)
            .map_err(|why| TauHubError::file_error(&folder, why))?;
        let path = folder.join(DATABASE);
        let is_replaced = !path.exists() && folder.join(IDENTITY).exists();
        let store = SqlStore::open(&path, &store::LAYOUT, &[])
            .map_err(|why| TauHubError::file_error(&path, why))?;
        if is_replaced {
            store.write(store::mark_replaced)?;
        }

        let network_variables = NetworkVariables::in_effect(home)
            .map_err(|why| TauHubError::file_error(&home.join(network::FILE), why))?;
        let (cert_file, cert_folder) = network_variables.certificates();
        Ok(Self {
            folder,
            store,
            variables,
            trust: TlsTrustStore::of(cert_file, cert_folder),
            proxies: ProxySettings::read(|name| network_variables.get(name)),
            refuses_secrets: true,
        })
    }

    /// Returns the error of a command that needs `init` first.
    pub fn not_set_up_error() -> TauHubError {
        TauHubError::new(Code::NoIdentity, "this device has no tau address")
            .with_remedy("run `messaging tau init --name NAME --spine URL --token-file FILE`.")
    }

    /// Whether the database was lost, and no contact has been accepted since.
    pub fn has_lost_contacts(&self) -> Result<bool, TauHubError> {
        let is_accepted = |contact: &TauContact| contact.state == TauContactState::Accepted;
        Ok(store::was_replaced(&self.view())? && !self.contacts()?.iter().any(is_accepted))
    }

    /// Reads the settings.
    pub fn settings(&self) -> Result<TauSettings, TauHubError> {
        self.read(SETTINGS)?
            .map_or_else(|| Ok(TauSettings::default()), |bytes| TauSettings::parse(&bytes))
    }

    /// Changes the settings and returns them. The database lock serializes concurrent changes.
    pub fn change_settings(
        &self,
        change: impl FnOnce(&mut TauSettings) -> Result<(), TauHubError>,
    ) -> Result<TauSettings, TauHubError> {
        self.write(|_| {
            let mut settings = self.settings()?;
            change(&mut settings)?;
            self.replace_file(SETTINGS, format!("{:#}\n", serde_json::json!(settings)).as_bytes())?;
            Ok(settings)
        })
    }

    /// Reads the keys, if there are any.
    pub fn find_identity(&self) -> Result<Option<TauIdentity>, TauHubError> {
        match &self.variables.identity {
            Some(text) => TauIdentity::from_variable(text).map(Some).map_err(|why| {
                TauHubError::invalid(
                    format!("TAU_NET_IDENTITY is invalid: {why}"),
                    "correct or unset it.",
                )
            }),
            None => self
                .read(IDENTITY)?
                .map(|bytes| parse_identity(&bytes, &self.path(IDENTITY)))
                .transpose(),
        }
    }

    /// Checks that the spine publishes no keys other than those that this home has or would import.
    ///
    /// Errors: `invalid_state`, because replacing the card loses the waiting mail and every contact.
    pub async fn check_card(
        &self,
        spine: &TauSpineClient,
        import: Option<&Path>,
    ) -> Result<(), TauHubError> {
        let Some(published_key) = spine.published_key().await? else { return Ok(()) };
        let own = self.find_identity()?.or(import.map(read_identity).transpose()?);
        if own.is_some_and(|own| own.sign_key() == published_key) {
            return Ok(());
        }
        Err(TauHubError::new(
            Code::InvalidState,
            "the spine already publishes a card with other keys",
        )
        .with_remedy(
            "on a device without tau keys, pass that tau's identity.json with --import. Or pass \
             --replace, which loses its waiting mail and its contacts.",
        ))
    }

    /// Stores imported or new keys, unless keys already exist. Returns whether it stored any.
    pub fn ensure_identity(&self, import: Option<&Path>) -> Result<bool, TauHubError> {
        let imported = import.map(read_identity).transpose()?;
        self.write(|_| {
            if self.find_identity()?.is_some() {
                return Ok(false);
            }
            let identity = imported.unwrap_or_else(|| TauIdentity::generate(&mut SystemRandom));
            self.replace_file(IDENTITY, identity.to_file().as_bytes()).map(|()| true)
        })
    }

    /// Returns this tau's spine. `url` and `token_file` override the variables, which override the
    /// saved values.
    pub fn spine_client(
        &self,
        url: Option<&str>,
        token_file: Option<&Path>,
    ) -> Result<Option<TauSpineClient>, TauHubError> {
        let token = match (token_file, &self.variables.token) {
            (Some(path), _) => Some(read_small(path).map_err(|why| unreadable_error(path, &why))?),
            (None, Some(token)) => Some(token.clone().into_bytes()),
            (None, None) => self.read(TOKEN)?,
        };
        let url =
            url.map(str::to_owned).or(self.variables.spine.clone()).or(self.settings()?.spine);
        match (url, token) {
            (None, _) => Ok(None),
            (Some(_), None) => Err(TauHubError::invalid(
                "the spine's token is missing",
                "pass --token-file to `messaging tau init`, or set TAU_SPINE_TOKEN.",
            )),
            (Some(url), Some(token)) => {
                let token = input::text(&token).unwrap_or_default();
                TauSpineClient::new(
                    &url,
                    input::value(&token),
                    self.trust.clone(),
                    self.proxies.clone(),
                )
                .map(Some)
            }
        }
    }

    /// Saves the name and the spine, and creates an empty public note.
    pub fn save(&self, name: &str, spine: Option<&TauSpineClient>) -> Result<(), TauHubError> {
        if let Some(spine) = spine {
            self.replace_file(TOKEN, format!("{}\n", spine.token).as_bytes())?;
        }
        let settings = self.change_settings(|settings| {
            settings.spine = spine.map(|spine| spine.url.clone());
            settings.set("name", name)
        })?;
        if self.path(&settings.public_note).exists() {
            Ok(())
        } else {
            self.replace_file(&settings.public_note, b"")
        }
    }

    /// Returns this tau's address, as the spine last reported it.
    pub fn find_address(&self) -> Result<Option<Address>, TauHubError> {
        Ok(store::address(&self.view())?)
    }

    /// Lists the contacts by address.
    pub fn contacts(&self) -> Result<Vec<TauContact>, TauHubError> {
        Ok(contacts::all(&self.view())?)
    }

    /// Lists the last entries of the network log, oldest first.
    pub fn recent_log_entries(
        &self,
        address: Option<&Address>,
        count: u32,
    ) -> Result<Vec<TauLogEntry>, TauHubError> {
        Ok(log::recent_entries(&self.view(), address, count)?)
    }

    /// Counts the envelopes that wait to be sent.
    pub fn outbox_count(&self) -> Result<u32, TauHubError> {
        Ok(outbox::count(&self.view())?)
    }

    /// Returns the keys and the address, without which nothing can be sent or received.
    pub(crate) fn identity_and_address(&self) -> Result<(TauIdentity, Address), TauHubError> {
        self.find_identity()?.zip(self.find_address()?).ok_or_else(Self::not_set_up_error)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    pub(crate) fn view(&self) -> StoreReader<'_> {
        self.store.view()
    }

    /// Runs one transaction, which holds the write lock from its first read. After any error nothing is written.
    pub(crate) fn write<T>(
        &self,
        act: impl FnOnce(&mut StoreTx<'_>) -> Result<T, TauHubError>,
    ) -> Result<T, TauHubError> {
        let mut refusal = None;
        let write_result = self.store.write(|tx| {
            tx.execute("DELETE FROM meta WHERE 0", ())?;
            act(tx).map_err(|error| {
                refusal = Some(error);
                StoreError::Other
            })
        });
        write_result.map_err(|error| refusal.unwrap_or_else(|| error.into()))
    }

    /// Reads a file of the folder, if it exists.
    pub(crate) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, TauHubError> {
        match read_small(&self.path(name)) {
            Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|why| TauHubError::file_error(&self.path(name), why)),
        }
    }

    /// Replaces a file durably, with mode 0600.
    fn replace_file(&self, name: &str, bytes: &[u8]) -> Result<(), TauHubError> {
        files::replace(&self.path(name), bytes)
            .map_err(|why| TauHubError::file_error(&self.path(name), why))
    }
}

/// Reads a file of at most 1 MiB.
fn read_small(path: &Path) -> std::io::Result<Vec<u8>> {
    use std::io::Read as _;
    const MAX_BYTES: u64 = 1 << 20;
    let mut bytes = Vec::new();
    let bytes_read = std::fs::File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes_read as u64 > MAX_BYTES {
        Err(std::io::Error::other("it is larger than 1 MiB"))
    } else {
        Ok(bytes)
    }
}

fn unreadable_error(path: &Path, why: &std::io::Error) -> TauHubError {
    TauHubError::invalid(format!("cannot read {}: {why}", path.display()), "check the path.")
}

fn read_identity(path: &Path) -> Result<TauIdentity, TauHubError> {
    parse_identity(&read_small(path).map_err(|why| unreadable_error(path, &why))?, path)
}

fn parse_identity(bytes: &[u8], path: &Path) -> Result<TauIdentity, TauHubError> {
    TauIdentity::from_file(input::text(bytes).unwrap_or_default().as_bytes()).map_err(|why| {
        TauHubError::invalid(
            format!("{} is not a tau identity: {why}", path.display()),
            "use the identity.json that tau or `messaging tau init` wrote.",
        )
    })
}
