//! Renders the manual's screenshots. `UPDATE_DOCS=1 cargo test -p messaging-ui screenshot` writes them.

use std::fmt::Write as _;

use ratatui::buffer::{Buffer, Cell};
use ratatui::style::Modifier;

use super::ScreenFixture;
use crate::theme;

/// The size of a cell, in pixels.
const CELL: (usize, usize) = (9, 18);
const BACKGROUND: &str = "#14171c";

fn colour(cell: &Cell) -> &'static str {
    match cell.fg {
        theme::BLUE => "#0087d7",
        theme::GREEN => "#008700",
        theme::MAGENTA => "#d700af",
        theme::RED => "#d70000",
        _ if cell.modifier.contains(Modifier::DIM) => "#768390",
        _ => "#d5dde6",
    }
}

/// Draws each run of equally styled cells, with every word stretched to its columns.
fn svg(buffer: &Buffer) -> String {
    let columns = usize::from(buffer.area.width);
    let width = (columns + 2) * CELL.0;
    let height = (usize::from(buffer.area.height) + 1) * CELL.1;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" font-size=\"15\" \
         font-family=\"'DejaVu Sans Mono', Menlo, Consolas, monospace\">\n\
         <rect width=\"100%\" height=\"100%\" rx=\"8\" fill=\"{BACKGROUND}\"/>\n"
    );
    for (row, cells) in buffer.content.chunks(columns).enumerate() {
        let y = row * CELL.1 + CELL.1 / 2;
        let mut x = CELL.0;
        for run in cells.chunk_by(|a, b| a.style() == b.style()) {
            let mut fill = colour(&run[0]);
            if run[0].modifier.contains(Modifier::REVERSED) {
                let width = run.len() * CELL.0;
                writeln!(
                    svg,
                    "<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{}\" fill=\"{fill}\"/>",
                    CELL.1
                )
                .unwrap();
                fill = BACKGROUND;
            }
            let weight =
                if run[0].modifier.contains(Modifier::BOLD) { " font-weight=\"bold\"" } else { "" };
            for word in run.chunk_by(|a, b| (a.symbol() == " ") == (b.symbol() == " ")) {
                let text: String = word.iter().map(Cell::symbol).collect();
                let width = word.len() * CELL.0;
                if !text.starts_with(' ') {
                    let text = text.replace('&', "&amp;").replace('<', "&lt;");
                    let y = y + 14;
                    writeln!(
                        svg,
                        "<text x=\"{x}\" y=\"{y}\" textLength=\"{width}\" \
                         fill=\"{fill}\"{weight}>{text}</text>"
                    )
                    .unwrap();
                }
                x += width;
            }
        }
    }
    svg + "</svg>\n"
}

#[test]
fn the_screenshots_are_current() {
    for (file, script) in [("ui.svg", ""), ("review.svg", "v]]]")] {
        let path = format!("{}/../../docs/{file}", env!("CARGO_MANIFEST_DIR"));
        let mut rig = ScreenFixture::ten_workers(124, if script.is_empty() { 36 } else { 22 });
        rig.press(script);
        let drawn = svg(&rig.draw());

        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(&path, &drawn).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == drawn,
            "run this test with UPDATE_DOCS=1"
        );
    }
}
