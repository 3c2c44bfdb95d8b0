//! A text as a picture that a camera reads, drawn with half blocks: two rows of it in one row of a terminal.
//! Spec: §11

use qrcode::{Color, EcLevel, QrCode};

use crate::screen::Screen;

/// The light border without which a camera finds nothing, modules on each side. The standard asks for four; on a terminal that
/// has no room for them cameras take one.
const BORDERS: [usize; 4] = [4, 3, 2, 1];
/// Rows of a terminal that stay free for what stands below the picture.
const BELOW: usize = 8;

/// The picture, in lines of a terminal of so many rows; none on a pipe, for a text that no picture holds, and for a terminal that
/// cannot show all of it at once.
pub(crate) fn picture(screen: &Screen, rows: usize, text: &str) -> Option<String> {
    if !screen.tty {
        return None;
    }
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    let side = code.width();
    let fits = |border: &usize| {
        let whole = side + 2 * border;
        whole <= screen.width && whole.div_ceil(2) + BELOW <= rows
    };
    let border = BORDERS.into_iter().find(fits)?;
    let whole = side + 2 * border;
    let modules = code.to_colors();
    let is_dark = |x: usize, y: usize| {
        let x = x.checked_sub(border);
        let y = y.checked_sub(border);
        let (Some(x), Some(y)) = (x.filter(|x| *x < side), y) else { return false };
        modules.get(y * side + x) == Some(&Color::Dark)
    };
    let mut out = String::new();
    for y in (0..whole).step_by(2) {
        // Whatever the terminal's own colours are, dark is dark; without colours it is taken for a dark one.
        out += if screen.color { "\u{1b}[97;40m" } else { "" };
        for x in 0..whole {
            let below_is_dark = y + 1 < whole && is_dark(x, y + 1);
            out.push(match (is_dark(x, y), below_is_dark) {
                (true, true) => ' ',
                (true, false) => '▄',
                (false, true) => '▀',
                (false, false) => '█',
            });
        }
        out += if screen.color { "\u{1b}[0m\n" } else { "\n" };
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picture_is_as_wide_as_it_is_high_and_has_a_light_border() {
        let picture = picture(&Screen::terminal(), 30, "messaging-link.abc").unwrap();
        let lines: Vec<&str> = picture.lines().collect();
        let width = lines[0].chars().count();
        assert_eq!(lines.len(), width.div_ceil(2));
        assert!(lines.iter().all(|line| line.chars().count() == width));
        assert!(lines[0].chars().all(|c| c == '█'), "{picture}");
        assert!(lines.iter().all(|line| line.starts_with("████") && line.ends_with("████")));
        // The corner that a camera looks for: a dark frame, and in it a light one.
        assert!(lines[2].starts_with("████ ▄▄▄▄▄ "), "{picture}");
    }

    #[test]
    fn a_picture_that_does_not_fit_is_not_drawn() {
        // As long as a link.
        let text = "x".repeat(470);
        let width = |columns, rows| {
            let screen = Screen { width: columns, ..Screen::terminal() };
            picture(&screen, rows, &text).map(|it| it.lines().next().unwrap().chars().count())
        };
        assert_eq!(width(200, 60), Some(85));
        assert_eq!(width(80, 60), Some(79), "an ordinary terminal has room for a thin border");
        assert_eq!((width(80, 47), width(78, 60)), (None, None));
        assert_eq!(picture(&Screen::pipe(), 60, "x"), None);
    }
}
