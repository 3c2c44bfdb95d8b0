//! `messaging share list`, and the shares in `messaging status`.
//! Spec: §11 "Shares"

use messaging_actions::shares_file::SharesFile;
use messaging_core::ids::SessionName;
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::share::ShareView;
use messaging_share::RunnerSettings;
use serde_json::{Value, json};

use super::describe_files;
use super::refused::describe_refused;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::render::{CliOutput, KeyValueList, OutputTable, TableCell, safe_line};
use crate::screen::TextStyle;

const OFF: &str = "off; share it again";

/// A share. After a restore, the daemon or the file may lack it.
pub(in crate::commands) struct ListedShare {
    name: SessionName,
    view: Option<ShareView>,
    runner: Option<RunnerSettings>,
    askers: String,
    warnings: Vec<String>,
}

pub(super) async fn run(context: &CliContext) -> Result<CliOutput, CliError> {
    let shares = ListedShare::fetch_all(context, &context.connect().await?).await?;
    let mut table = OutputTable::new(
        &["NAME", "HARNESS", "WAITING", "WITH", "FILES", "PROVIDER"],
        "This device has no shares. Create one with `messaging share`.",
    );
    let mut notes = Vec::new();
    for share in &shares {
        let runner = share.runner.as_ref();
        let mut provider = runner.map(RunnerSettings::describe_provider);
        // A terminal would cut the column before the region and model.
        if let Some(provider) = provider.take_if(|_| context.screen.tty) {
            notes.push(safe_line(&format!("{} uses {provider}.", share.name)));
        }
        notes.extend(share.warnings.iter().map(|warning| safe_line(warning)));

        table.add_row([
            TableCell::new(share.name.as_str()),
            TableCell::new(runner.map_or("", |runner| runner.harness.name())),
            TableCell::new(share.waiting().to_string()),
            TableCell::new(&share.askers),
            TableCell::new(runner.map_or(OFF.to_owned(), |runner| describe_files(&runner.files))),
            TableCell::new(provider.unwrap_or_default()),
        ]);
    }

    let document = json!({"shares": shares.iter().map(ListedShare::to_json).collect::<Vec<_>>()});
    let output = CliOutput::new(document, table.render(&context.screen));
    Ok(if notes.is_empty() { output } else { output.with_note(notes.join("\n")) })
}

impl ListedShare {
    pub(in crate::commands) async fn fetch_all(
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

    pub(in crate::commands) fn to_json(&self) -> Value {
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

    pub(in crate::commands) fn add_to_status(&self, facts: &mut KeyValueList) {
        let state = match self.runner {
            Some(_) => format!("for {}, {} waiting", self.askers, self.waiting()),
            None => OFF.to_owned(),
        };
        facts.add("Share", format!("{}: {state}", self.name));
        for warning in &self.warnings {
            facts.add_styled("Share", warning, TextStyle::Warn);
        }
    }

    fn waiting(&self) -> u64 {
        self.view.as_ref().map_or(0, |view| view.waiting)
    }
}
