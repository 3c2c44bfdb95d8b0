//! Renders name-value pairs, one below the other.
//! Spec: §11

use unicode_width::UnicodeWidthStr as _;

use super::{safe_line, wrap_with_prefix};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// A list of named values, one per line.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyValueList {
    lines: Vec<(&'static str, String, TextStyle)>,
}

/// The number of spaces between a name and its value.
const GAP: usize = 2;

impl KeyValueList {
    /// Adds a value.
    pub(crate) fn add(&mut self, name: &'static str, value: impl ToString) -> &mut Self {
        self.add_styled(name, value, TextStyle::Plain)
    }

    /// Adds a value in a style.
    pub(crate) fn add_styled(
        &mut self,
        name: &'static str,
        value: impl ToString,
        style: TextStyle,
    ) -> &mut Self {
        let value = safe_line(&value.to_string());
        self.lines.push((name, value, style));
        self
    }

    /// Adds a value if there is one.
    pub(crate) fn add_optional(
        &mut self,
        name: &'static str,
        value: Option<impl ToString>,
    ) -> &mut Self {
        if let Some(value) = value {
            self.add(name, value);
        }
        self
    }

    /// Renders the values as lines.
    pub(crate) fn render(&self, screen: &OutputSettings) -> String {
        let width = self.lines.iter().map(|(name, ..)| name.width()).max().unwrap_or(0);
        let mut out = String::new();
        for (name, value, style) in &self.lines {
            if screen.tty {
                // Wrap the value here, because the terminal would continue it at the left edge,
                // where it could imitate a name.
                let margin = " ".repeat(width + GAP);
                for (at, row) in
                    wrap_with_prefix(screen.columns(), &margin, &margin, value).iter().enumerate()
                {
                    let row = screen.paint(*style, row.get(width + GAP..).unwrap_or_default());
                    if at == 0 {
                        out += &screen.paint(TextStyle::Dim, name);
                        out += &" ".repeat(width.saturating_sub(name.width()) + GAP);
                    } else {
                        out += &format!("\n{margin}");
                    }
                    out += &row;
                }
            } else {
                out += &format!("{name}\t{value}");
            }
            out.push('\n');
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_aligned_in_one_column() {
        let mut facts = KeyValueList::default();
        facts.add("Id", "x").add_optional("Missing", None::<String>).add("Longer", "a\nb");
        assert_eq!(facts.render(&OutputSettings::terminal()), "Id      x\nLonger  a⏎b\n");
        assert_eq!(facts.render(&OutputSettings::pipe()), "Id\tx\nLonger\ta⏎b\n");
    }

    #[test]
    fn a_long_value_stays_in_its_column() {
        let mut facts = KeyValueList::default();
        let forged = format!("bob{}Team  ours", " ".repeat(12));
        facts.add("Name", forged).add("Team", "theirs");
        let screen = OutputSettings { width: 20, ..OutputSettings::terminal() };
        assert_eq!(facts.render(&screen), "Name  bob\n      Team  ours\nTeam  theirs\n");
    }
}
