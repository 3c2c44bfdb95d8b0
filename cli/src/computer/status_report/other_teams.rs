//! Collects what needs the person in their other teams.
//! Spec: §11 "Several teams"

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_harness::teams::news;
use serde_json::{Value, json};

use super::StatusCommandData;
use crate::context::CliContext;
use crate::error::CliError;
use crate::teams;
use crate::teams::lookup::OTHER_DAEMON;

/// It is empty for a person in one team.
#[derive(Default)]
pub(crate) struct TeamsStatus {
    pub(crate) own_name: Option<Label>,
    /// Whether the commands of the own team need `--in`, because the current folder is not one of its.
    pub(crate) is_elsewhere: bool,
    pub(crate) others: Vec<(Label, Result<StatusCommandData, CliError>)>,
}

impl TeamsStatus {
    pub(crate) async fn fetch(context: &CliContext) -> Self {
        let Ok(Some(chosen)) = context.team() else { return Self::default() };
        let mut others = Vec::new();
        for (name, other) in teams::others(context) {
            if let Ok(home) = other.home()
                && context.prints_for_person()
            {
                news::clear(&home);
            }
            let read = async {
                Box::pin(StatusCommandData::with_needs(&other, &other.connect().await?)).await
            };
            let late = |_| Err(CliError::new(Code::DaemonMismatch, "its daemon does not answer"));
            let mut status = tokio::time::timeout(OTHER_DAEMON, read).await.unwrap_or_else(late);
            for need in status.iter_mut().flat_map(|status| &mut status.needs) {
                need.command = teams::with_team_option(&need.command, &name);
            }
            others.push((name, status));
        }
        let folder = std::env::current_dir().unwrap_or_default();
        let is_elsewhere = *chosen.table.of_folder(&folder) != chosen.row;
        Self {
            own_name: (is_elsewhere || chosen.table.has_several()).then(|| chosen.row.name.clone()),
            is_elsewhere,
            others,
        }
    }

    pub(super) fn add_to_json(&self, document: &mut Value) {
        let Some(name) = &self.own_name else { return };
        let to_json = |(name, status): &(Label, Result<StatusCommandData, CliError>)| match status {
            Ok(status) => json!({"name": name, "needs": status.needs, "counts": status.counts}),
            Err(fault) => {
                json!({"name": name, "error": {"code": fault.code, "message": fault.message}})
            }
        };
        document["teamName"] = json!(name);
        document["otherTeams"] = self.others.iter().map(to_json).collect();
    }
}
