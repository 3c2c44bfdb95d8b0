//! The table of workers that a terminal shows.
//! Spec: §11 "Workers"

use messaging_actions::worker_rows::{COLUMNS, StateTone, WorkerRow};
use messaging_worker::WorkerUsage;

use super::{OutputTable, TableCell};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Renders one line for each worker.
pub(crate) fn table(screen: &OutputSettings, rows: &[WorkerRow]) -> String {
    OutputTable::render_for_terminal(
        screen,
        &COLUMNS,
        rows.iter().map(|row| cells(screen, row)).collect(),
    )
}

/// Renders the table with what each worker has used, and the total below it.
pub(crate) fn table_with_usage(screen: &OutputSettings, rows: &[WorkerRow]) -> String {
    const BEFORE_REPORT: usize = COLUMNS.len() - 1;
    let mut column_names = COLUMNS.to_vec();
    column_names.insert(BEFORE_REPORT, "USED");
    let cells_with_usage = |row: &WorkerRow| {
        let usage_text =
            row.usage.cost_usd.map(format_dollars).or(row.usage.tokens.map(format_token_count));
        let mut cells = cells(screen, row);
        cells.insert(BEFORE_REPORT, TableCell::id(usage_text.unwrap_or_default()));
        cells
    };

    let table = OutputTable::render_for_terminal(
        screen,
        &column_names,
        rows.iter().map(cells_with_usage).collect(),
    );
    table + &format_total_usage(rows).unwrap_or_default()
}

fn cells(screen: &OutputSettings, row: &WorkerRow) -> Vec<TableCell> {
    let build_cell = |((text, tone), column): ((String, StateTone), &str)| match column {
        "NAME" => TableCell::name(text),
        "REPO" | "REPORT" => TableCell::new(text),
        _ => TableCell::id(text).styled(style_for_tone(tone)),
    };
    row.cells(screen.now).into_iter().zip(COLUMNS).map(build_cell).collect()
}

/// Returns the style of a state.
pub(crate) const fn style_for_tone(tone: StateTone) -> TextStyle {
    match tone {
        StateTone::Plain | StateTone::Busy => TextStyle::Plain,
        StateTone::Good => TextStyle::Good,
        StateTone::Warn => TextStyle::Warn,
        StateTone::Bad => TextStyle::Bad,
    }
}

fn format_total_usage(rows: &[WorkerRow]) -> Option<String> {
    let WorkerUsage { tokens, cost_usd } = rows.iter().map(|row| row.usage).sum();
    let has_no_cost = |row: &WorkerRow| row.usage.tokens.is_some() && row.usage.cost_usd.is_none();
    let caveat = if rows.iter().any(has_no_cost) { " for those that report a cost" } else { "" };

    let tokens = tokens.map(|tokens| format!("{} tokens", format_token_count(tokens)));
    let cost = cost_usd.map(|cost| format_dollars(cost) + caveat);
    let parts: Vec<_> = tokens.into_iter().chain(cost).collect();
    (!parts.is_empty()).then(|| format!("Total of ended runs: {}\n", parts.join(", ")))
}

fn format_dollars(cost: f64) -> String {
    if cost > 0.0 && cost < 0.005 { "<$0.01".to_owned() } else { format!("${cost:.2}") }
}

fn format_token_count(tokens: u64) -> String {
    match tokens {
        0..1_000 => tokens.to_string(),
        1_000..1_000_000 => format!("{}k", tokens / 1_000),
        _ => format!("{}.{}M", tokens / 1_000_000, tokens / 100_000 % 10),
    }
}
