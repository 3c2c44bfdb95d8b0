//! Offers to keep Claude Code's conversations for a year, since `why` cannot explain a line without them.
//! Spec: §11 "Answers"

use messaging_actions::wording::count_with_noun;
use messaging_harness::setup::RejectedClaudeSettings;
use messaging_harness::setup::retention::{ClaudeRetention, DEFAULT_DAYS, RetentionRule};
use messaging_harness::table::Harness;
use messaging_runtime::files;

use crate::computer::harness_setup::errors::to_cli_error;
use crate::computer::harness_setup::{is_installed, user_settings_dirs};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::path::display_path;
use crate::terminal::render::safe_line;

pub(crate) fn read(context: &CliContext) -> Result<ClaudeRetention, CliError> {
    ClaudeRetention::read(&user_settings_dirs(context)?).map_err(to_cli_error)
}

/// Finds out whether Claude Code ignores the person's settings, and so any period in them.
pub(crate) async fn find_rejection(
    context: &CliContext,
    retention: &ClaudeRetention,
) -> Option<RejectedClaudeSettings> {
    RejectedClaudeSettings::find(&retention.file, context.environment.path.as_deref()).await
}

/// Returns the problem and the next step.
pub(crate) fn describe_rejection(rejected: &RejectedClaudeSettings) -> (String, &'static str) {
    let file = display_path(&rejected.file);
    let problem = format!("Claude Code ignores all of {file} ({})", safe_line(&rejected.reason));
    (problem, "correct that in the file, and run this again.")
}

/// Returns the problem and the next step, if any project's settings shorten the person's period.
pub(crate) fn describe_shorter_projects(context: &CliContext) -> Option<(String, &'static str)> {
    let places = user_settings_dirs(context).ok()?;
    let here = std::env::current_dir().unwrap_or_else(|_| places.user.clone());
    let periods = ClaudeRetention::read(&places).ok()?.shorter_project_periods(&places, &here);
    let settings: Vec<_> = periods
        .iter()
        .map(|period| format!("{} in {}", period.days, display_path(&period.file)))
        .collect();
    let problem = format!(
        "cleanupPeriodDays is {}. When Claude Code runs there, it deletes the conversations of all your projects after {}",
        settings.join(", and "),
        count_with_noun(periods.first()?.days, "day")
    );
    Some((
        problem,
        "remove the setting there. To override a file that your team shares, set your own period in settings.local.json beside it.",
    ))
}

/// Says what a year would mean.
pub(crate) fn describe_offer(retention: &ClaudeRetention, days: u64) -> String {
    let size = match retention.saved_bytes() {
        0 => "You have none yet".to_owned(),
        bytes => format!("Yours take {} MB now", bytes.div_ceil(1_000_000)),
    };
    format!(
        "{}, and `messaging why` needs them. {size}. They can hold secrets, which would then also stay longer.",
        describe_period(days)
    )
}

/// Asks during `init`. Neither `--yes` nor a script accepts it.
pub(crate) async fn offer(context: &CliContext) -> Result<(), CliError> {
    let Some((retention, days)) = find_short_period(context) else { return Ok(()) };
    if context.globals.yes || !context.prints_for_person() || !prompt::can_ask() {
        return Ok(());
    }
    if find_rejection(context, &retention).await.is_some() {
        return Ok(());
    }

    let question = format!("\n{}\nKeep them for a year? [y/N] ", describe_offer(&retention, days));
    if prompt::ask_yes_or_no(&question).await? {
        // The file may have changed while the question waited.
        read(context)?.extend().map_err(to_cli_error)?;
        if let Some((problem, next)) = describe_shorter_projects(context) {
            context.print_to_stderr(&format!("However, {problem}.\nNext: {next}\n"));
        }
    }
    Ok(())
}

/// Names the command, if it would help.
pub(crate) fn advice(context: &CliContext) -> Option<String> {
    let (_, days) = find_short_period(context)?;
    Some(format!("{}; `messaging keep-history` keeps them for a year", describe_period(days)))
}

/// Returns [`advice`] only the first time that there is a conversation to save.
pub(crate) fn first_advice(context: &CliContext) -> Option<String> {
    // `why` needs no home, and must not create one.
    let marker = context.environment.user.as_ref()?.join(".cache/messaging/keep-history-named");
    if marker.exists() || find_short_period(context)?.0.saved_bytes() == 0 {
        return None;
    }
    files::create_private_folders(files::folder_of(&marker)).ok()?;
    files::replace(&marker, b"").ok()?;
    advice(context)
}

/// Says that `uninstall` leaves a longer period as it is.
pub(crate) fn uninstall_note(context: &CliContext) -> Option<String> {
    let retention = read(context).ok()?;
    let RetentionRule::Days(days) = retention.rule else { return None };
    (days > DEFAULT_DAYS).then(|| {
        format!(
            "cleanupPeriodDays stays at {days} in {}, because lowering it would delete conversations.\n",
            display_path(&retention.file)
        )
    })
}

fn find_short_period(context: &CliContext) -> Option<(ClaudeRetention, u64)> {
    let places = user_settings_dirs(context).ok()?;
    let retention = ClaudeRetention::read(&places).ok()?;
    let days = retention.short_period()?;
    is_installed(context, Harness::ClaudeCode, &places).then_some((retention, days))
}

pub(crate) fn describe_period(days: u64) -> String {
    format!("Claude Code deletes conversations after {}", count_with_noun(days, "day"))
}
