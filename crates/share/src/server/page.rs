//! Keeps one page of a long result.
//! Spec: §11 "Shares"

use std::ops::ControlFlow;

/// Small enough that neither harness cuts a result, or moves it to a file.
pub(super) const PAGE_BYTES: usize = 16_000;

/// Takes a result's rows from the first on, and keeps those of one page.
pub(super) struct ResultPage {
    wanted: usize,
    bytes: usize,
    current: usize,
    text: String,
}

impl ResultPage {
    /// Pages count from 1.
    pub(super) const fn new(wanted: usize, bytes: usize) -> Self {
        Self { wanted, bytes, current: 1, text: String::new() }
    }

    /// Adds a row. Breaks once the wanted page is full.
    pub(super) fn push(&mut self, row: &str) -> ControlFlow<()> {
        if self.current > self.wanted || self.text.len() + row.len() >= self.bytes {
            self.current += 1;
            if self.current > self.wanted {
                return ControlFlow::Break(());
            }
            self.text.clear();
        }

        self.text.extend([row, "\n"]);
        ControlFlow::Continue(())
    }

    /// Whether the wanted page has a row.
    pub(super) const fn has_rows(&self) -> bool {
        self.current >= self.wanted && !self.text.is_empty()
    }

    pub(super) fn finish(self, if_empty: &str) -> String {
        if self.current > self.wanted {
            format!("{}[There is more. Repeat the call with page={}.]", self.text, self.wanted + 1)
        } else if self.text.is_empty() {
            if_empty.to_owned()
        } else if self.current < self.wanted {
            format!("The last page is {}.", self.current)
        } else {
            self.text
        }
    }
}
