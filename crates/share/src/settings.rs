//! Records, in the owner's command, everything that a later run needs.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use messaging_core::input;
use messaging_harness::provider::{ProviderError, ProviderRoute, SettingsReader};
use messaging_harness::settings::UserSettingsDirs;
use messaging_worktree::repository;
use serde::{Deserialize, Serialize};

use crate::commit::SharedCommit;
use crate::credentials::RequestField;
use crate::environment::{self, NETWORK, Variables};
use crate::{DeniedFiles, ShareError, ShareHarness, SharedFiles, claude_code, codex};

/// The variables whose values never appear in an answer or an error.
const SECRET_VARIABLES: &[&str] =
    &["*KEY", "*TOKEN", "*SECRET", "*PASSPHRASE", "*HEADERS", "AWS_BEARER_*"];
/// A shorter value is a placeholder, such as `ollama`, and hiding it would damage answers.
const MIN_SECRET_BYTES: usize = 8;

/// The files, program, provider and credentials of a run. Store it like a key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunnerSettings {
    /// The harness that answers.
    pub harness: ShareHarness,
    /// The files that it can read.
    pub files: SharedFiles,
    /// The model, unless it is the harness's default.
    pub model: Option<String>,
    pub(crate) program: PathBuf,
    pub(crate) system_variables: Variables,
    /// The variables that move the owner's settings, whose deny rules each run reads again.
    #[serde(default, skip_serializing_if = "Variables::is_empty")]
    pub(crate) settings_variables: Variables,
    pub(crate) provider: ProviderSettings,
}

/// How a harness reaches its model.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProviderSettings {
    /// The provider, proxy and certificate variables, including any key.
    pub(crate) variables: Variables,
    /// An extract of the owner's settings, in the harness's own format.
    pub(crate) config: String,
    /// The owner's settings folder, if the run uses the sign-in there.
    pub(crate) sign_in_folder: Option<PathBuf>,
}

impl RunnerSettings {
    /// Finds the harness, and reads the owner's provider and model. Without a key, runs use the
    /// owner's own sign-in.
    ///
    /// Errors: the harness is missing, or the key or the owner's settings cannot be used.
    pub fn capture(
        harness: ShareHarness,
        files: SharedFiles,
        model: Option<String>,
        key: Option<String>,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, ShareError> {
        let key = key.as_deref().map(input::value);
        if key.is_some_and(|key| key.is_empty() || key.contains(char::is_control)) {
            return Err(ShareError::Invalid(
                "Invalid key: expected one line that is not empty.".into(),
            ));
        }

        let root = &files.repository;
        let system_variables = environment::system_variables(environment);
        let search_path = system_variables.get("PATH").map_or("", String::as_str);
        let program = repository::find_program(
            harness.table_entry().row().command,
            search_path.as_ref(),
            root,
        )?;

        let is_writable =
            |path: &Path| path.is_absolute() && repository::is_agent_writable(path, root);
        let reader = SettingsReader { is_agent_writable: &is_writable };
        let (mut provider, owner_model) = match harness {
            ShareHarness::ClaudeCode => claude_code::provider::capture(key, environment, reader)?,
            ShareHarness::Codex => {
                codex::provider::capture(key, model.is_some(), environment, reader)?
            }
        };

        // A virtual environment often brings certificates. Leaving them out cannot change the provider.
        provider.variables.retain(|name, value| {
            !(environment::matches(name, NETWORK) && is_writable(Path::new(value)))
        });
        if let Some(path) =
            provider.variables.values().map(Path::new).find(|path| is_writable(path))
        {
            return Err(ProviderError::AgentWritable(path.to_owned()).into());
        }

        let settings = Self {
            harness,
            files,
            model: model.or(owner_model),
            program,
            system_variables,
            settings_variables: environment::select(
                environment,
                &Vec::from_iter(UserSettingsDirs::variables()),
            ),
            provider,
        };
        match key.and_then(|_| settings.second_credential()) {
            Some(name) => Err(ShareError::Invalid(format!(
                "{name} looks like a credential of yours, and a share sends only its own key. \
                 Remove it, or set it to the share's key, while you run this command."
            ))),
            None => Ok(settings),
        }
    }

    /// Returns where a run's requests go.
    ///
    /// Errors: an earlier version stored a provider that is not understood.
    pub fn route(&self) -> Result<ProviderRoute, ShareError> {
        Ok(match self.harness {
            ShareHarness::ClaudeCode => {
                messaging_harness::table::claude_code::provider::route(&self.provider.variables)?
            }
            ShareHarness::Codex => codex::provider::route(&self.provider)?,
        })
    }

    /// Describes the host, region and model, as in `llm.example.org, region eu-west-1, model opus`.
    #[must_use]
    pub fn describe_provider(&self) -> String {
        let route = self.route().map_or("an unknown host".to_owned(), |route| route.to_string());
        match &self.model {
            Some(model) => format!("{route}, model {model}"),
            None => format!("{route}, the harness's default model"),
        }
    }

    /// Names a setting that sends another credential beside a share's key. Version 0.4 stored such settings.
    #[must_use]
    pub fn second_credential(&self) -> Option<String> {
        let key = match self.harness {
            ShareHarness::ClaudeCode => claude_code::provider::stored_key(&self.provider),
            ShareHarness::Codex => codex::provider::stored_key(&self.provider),
        }?;
        self.credential_fields()
            .find(|field| field.has_credential_besides(key))
            .map(|field| field.name)
    }

    fn credential_fields(&self) -> impl Iterator<Item = RequestField> {
        let fields = match self.harness {
            ShareHarness::ClaudeCode => claude_code::provider::request_fields(&self.provider),
            ShareHarness::Codex => codex::provider::request_fields(&self.provider),
        };
        fields.into_iter().filter(RequestField::is_credential)
    }

    /// Returns the files that the owner's deny rules hide now.
    ///
    /// Errors: the repository cannot be read.
    pub fn denied_files(&self) -> Result<DeniedFiles, ShareError> {
        self.resolve().map(|commit| commit.denied)
    }

    /// Returns the commit that a run can read, without the denied files.
    pub(crate) fn resolve(&self) -> Result<SharedCommit, ShareError> {
        let commit = self.files.resolve(&self.search_path())?;
        let user = self.system_variables.get(environment::HOME).map(PathBuf::from);
        let places = UserSettingsDirs::of_user(user.unwrap_or_default(), |name| {
            self.settings_variables.get(name).map(OsString::from)
        });
        let tree =
            commit.repository.run(&["ls-tree", "-rz", "--name-only", "--full-tree", &commit.id])?;
        // A shared subfolder may have settings that git does not track.
        let own: Vec<_> = commit.paths.iter().map(|path| format!("{path}/.claude/")).collect();
        let paths = tree.split('\0').chain(own.iter().map(String::as_str));
        Ok(SharedCommit {
            denied: DeniedFiles::read(&places, &self.files.repository, paths),
            ..commit
        })
    }

    pub(crate) fn search_path(&self) -> OsString {
        let search_path = self.system_variables.get("PATH").map_or("", String::as_str);
        repository::trusted_path(search_path.as_ref(), &self.files.repository)
    }

    /// Removes this run's credentials, whatever their format, and all others of a known format.
    pub(crate) fn redact(&self, text: &str) -> String {
        let credentials = environment::select(&self.provider.variables, SECRET_VARIABLES);
        let text = credentials
            .into_values()
            .chain(self.credential_fields().map(|field| field.value))
            .filter(|value| value.len() >= MIN_SECRET_BYTES)
            .fold(text.to_owned(), |text, value| text.replace(&value, "[redacted key]"));
        messaging_core::secrets::redact_with_addresses(&text)
    }
}

impl fmt::Debug for RunnerSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunnerSettings")
            .field("harness", &self.harness)
            .field("files", &self.files)
            .field("model", &self.model)
            .field("program", &self.program)
            .finish_non_exhaustive()
    }
}
