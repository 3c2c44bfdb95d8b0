//! Describes and removes this device's shares.
//! Spec: §11 "Shares"

pub(crate) mod refused;

use messaging_actions::shares_file::SharesFile;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::share::ShareView;
use messaging_ipc::params::Nothing;
use messaging_share::RunnerSettings;
use serde_json::{Value, json};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::{CliOutput, KeyValueList};
use crate::terminal::screen::TextStyle;
use refused::describe_refused;

/// Removes a share. Its questions and answers stay in the log.
pub(crate) async fn remove(context: &CliContext, name: SessionName) -> Result<CliOutput, CliError> {
    // The daemon comes first, so that a damaged file cannot keep a share open.
    let removed = context.connect().await?.call::<call::ShareRemove>(&name.clone().into()).await;
    let was_stored =
        SharesFile::remove(&context.home()?, |_, entry| entry.name.as_ref() == Some(&name))
            .map_err(|error| {
                CliError::local_failure(
                    format!("the share answers nothing, but its key is not deleted: {}", error.0),
                    "repair or delete that file.",
                )
            })?;

    match removed {
        Err(fault) if fault.code != Code::NotFound || !was_stored => {
            Err(fault.with_remedy_for_code(Code::NotFound, "see `messaging share list`."))
        }
        _ => Ok(CliOutput::new(json!({"removed": name}), format!("removed the share {name}\n"))),
    }
}

pub(crate) const OFF: &str = "off; share it again";

/// A share. After a restore, the daemon or the file may lack it.
pub(crate) struct ListedShare {
    pub(crate) name: SessionName,
    view: Option<ShareView>,
    pub(crate) runner: Option<RunnerSettings>,
    pub(crate) askers: String,
    pub(crate) warnings: Vec<String>,
}

impl ListedShare {
    pub(crate) async fn fetch_all(
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<Vec<Self>, CliError> {
        let views = link.call::<call::ShareList>(&Nothing {}).await?.shares;
        let people: Vec<_> = views
            .iter()
            .flat_map(|view| &view.people)
            .map(|person| json!({"person": person}))
            .collect();
        let names = link.fetch_display_names(&people).await;
        let mut entries = SharesFile::read(&context.home()?)?.shares;

        let mut shares = Vec::new();
        for view in views {
            let name = view.name.clone();
            let runner = entries.remove(&view.settings).map(|entry| entry.runner);
            let askers = if view.team { "the team".to_owned() } else { names.list(&view.people) };

            let mut warnings =
                describe_refused(link, &name, |person| view.people.contains(person)).await?;
            if let Some(setting) = runner.as_ref().and_then(RunnerSettings::second_credential) {
                warnings.push(format!(
                    "{name} cannot answer, because it would send {setting} beside its own key. Run `messaging share` again."
                ));
            }
            shares.push(Self { name, view: Some(view), runner, askers, warnings });
        }

        for name in entries.into_values().filter_map(|entry| entry.name) {
            if shares.iter().all(|share| share.name != name) {
                shares.push(Self {
                    name,
                    view: None,
                    runner: None,
                    askers: String::new(),
                    warnings: Vec::new(),
                });
            }
        }
        Ok(shares)
    }

    pub(crate) fn to_json(&self) -> Value {
        let Some(view) = &self.view else { return json!({"name": self.name, "live": false}) };
        let runner = self.runner.as_ref();
        let files = runner.map(|runner| &runner.files);
        let route = runner.and_then(|runner| runner.route().ok());
        json!({
            "name": self.name, "live": runner.is_some(), "harness": runner.map(|runner| runner.harness),
            "people": view.people, "team": view.team,
            "perDay": view.per_day, "waiting": view.waiting, "about": view.about,
            "repository": files.map(|files| &files.repository), "ref": files.map(|files| &files.git_ref),
            "paths": files.map(|files| &files.paths),
            "host": route.as_ref().map(|route| &route.host), "region": route.as_ref().map(|route| &route.region),
            "model": runner.map(|runner| &runner.model), "warnings": self.warnings,
        })
    }

    pub(crate) fn add_to_status(&self, facts: &mut KeyValueList) {
        let state = match self.runner {
            Some(_) => format!("for {}, {} waiting", self.askers, self.waiting()),
            None => OFF.to_owned(),
        };
        facts.add("Share", format!("{}: {state}", self.name));
        for warning in &self.warnings {
            facts.add_styled("Share", warning, TextStyle::Warn);
        }
    }

    pub(crate) fn waiting(&self) -> u64 {
        self.view.as_ref().map_or(0, |view| view.waiting)
    }
}
