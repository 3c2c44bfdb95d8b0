//! Draws a QR code with half blocks: two rows of modules per terminal row.
//! Spec: §11

use qrcode::render::Renderer;
use qrcode::render::unicode::Dense1x2;
use qrcode::{EcLevel, QrCode};

use crate::terminal::screen::OutputSettings;

/// The widths of the quiet zone to try, in modules. The standard requires four, but cameras accept
/// one if the terminal is too small.
const BORDERS: [usize; 4] = [4, 3, 2, 1];
/// The terminal rows reserved for text below the code.
const BELOW: usize = 8;

/// Renders a QR code for a terminal of `rows` rows. Returns `None` in a pipe, if the text is too
/// long to encode, or if the code does not fit.
pub(crate) fn render_qr_code(screen: &OutputSettings, rows: usize, text: &str) -> Option<String> {
    if !screen.tty {
        return None;
    }
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    let side_length = code.width();
    let fits_terminal = |border: &usize| {
        let total_width = side_length + 2 * border;
        total_width <= screen.width && total_width.div_ceil(2) + BELOW <= rows
    };
    let border = BORDERS.into_iter().find(fits_terminal)?;

    // Blocks are the light modules. Colour forces white on black, and without it we assume a dark background.
    let picture =
        Renderer::<Dense1x2>::new(&code.to_colors(), side_length, border.try_into().ok()?)
            .dark_color(Dense1x2::Light)
            .light_color(Dense1x2::Dark)
            .build();
    let (start, end) = if screen.color { ("\u{1b}[97;40m", "\u{1b}[0m\n") } else { ("", "\n") };
    Some(picture.lines().flat_map(|line| [start, line, end]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qr_code_is_square_and_has_a_light_border() {
        let picture =
            render_qr_code(&OutputSettings::terminal(), 30, "messaging-link.abc").unwrap();
        let lines: Vec<&str> = picture.lines().collect();
        let width = lines[0].chars().count();
        assert_eq!(lines.len(), width.div_ceil(2));
        assert!(lines.iter().all(|line| line.chars().count() == width));
        assert!(lines[0].chars().all(|c| c == '█'), "{picture}");
        let (last_line, full_lines) = lines.split_last().unwrap();
        assert!(full_lines.iter().all(|line| line.starts_with("████") && line.ends_with("████")));
        assert!(last_line.chars().all(|c| c == '▀'), "{picture}");
        // The finder pattern: a dark frame around a light one.
        assert!(lines[2].starts_with("████ ▄▄▄▄▄ "), "{picture}");
    }

    #[test]
    fn qr_code_that_does_not_fit_is_not_drawn() {
        // The length of a device link.
        let text = "x".repeat(470);
        let width = |columns, rows| {
            let screen = OutputSettings { width: columns, ..OutputSettings::terminal() };
            render_qr_code(&screen, rows, &text)
                .map(|drawn| drawn.lines().next().unwrap().chars().count())
        };
        assert_eq!(width(200, 60), Some(85));
        assert_eq!(width(80, 60), Some(79), "an ordinary terminal has room for a thin border");
        assert_eq!((width(80, 47), width(78, 60)), (None, None));
        assert_eq!(render_qr_code(&OutputSettings::pipe(), 60, "x"), None);
    }
}
