//! Checks that Claude Code keeps conversations for as long as the person's settings say.
//! Spec: §11 "Answers"

use messaging_harness::settings::UserSettingsDirs;
use messaging_harness::setup::retention::{ClaudeRetention, KEPT_DAYS, RetentionRule};
use messaging_harness::table::Harness;

use crate::computer::harness_setup::is_installed;
use crate::computer::health::DoctorCheck;
use crate::context::CliContext;
use crate::terminal::render::path::display_path;
use crate::why::history_retention::{
    describe_period, describe_rejection, describe_shorter_projects, find_rejection,
};

const ID: &str = "history";

/// Names each file that overrides or voids the person's period, unless an `earlier` check has.
pub(super) async fn check_history(
    context: &CliContext,
    places: &UserSettingsDirs,
    earlier: &[DoctorCheck],
) -> Vec<DoctorCheck> {
    let Ok(retention) = ClaudeRetention::read(places) else { return Vec::new() };
    if !is_installed(context, Harness::ClaudeCode, places) {
        return Vec::new();
    }
    let is_reported = earlier.iter().any(|check| {
        check.id == Harness::ClaudeCode.name() && check.code == Some("settings_invalid")
    });

    let own_check = match &retention.rule {
        RetentionRule::Managed(managed) if managed.days < KEPT_DAYS => {
            let period = describe_period(managed.days);
            let file = display_path(&managed.file);
            Some(DoctorCheck::ok(ID, format!("{period}, as your administrator has set in {file}")))
        }
        RetentionRule::Days(_) | RetentionRule::Invalid if !is_reported => {
            find_rejection(context, &retention).await.map(|rejected| {
                let (problem, next) = describe_rejection(&rejected);
                DoctorCheck::warn(ID, problem, next).with_code("settings_invalid")
            })
        }
        _ => None,
    };
    let project_check = describe_shorter_projects(context)
        .map(|(problem, next)| DoctorCheck::warn(ID, problem, next).with_code("history_shortened"));
    own_check.into_iter().chain(project_check).collect()
}
