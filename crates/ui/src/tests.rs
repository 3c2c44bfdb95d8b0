//! Tests of the screen without a daemon: a fixed scene, keys from a script, and frames as text.

mod behaviour;
mod chat;
mod console;
mod exchanges;
mod held_messages;
mod needs;
mod review;
mod sample_data;
mod screenshot;
mod views;

use messaging_actions::action::UserAction;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::text::width;
use messaging_actions::time::LocalTimeFormatter;
use messaging_core::time::{Mono, Now};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};

use crate::app::TuiApp;
use crate::backend::TuiBackendUpdate;
use crate::draw;

/// Reads a script such as `ab<enter><c-d>`. `c-` is Ctrl and `a-` is Alt.
pub(crate) fn keys(mut script: &str) -> Vec<Event> {
    let mut events = Vec::new();
    while let Some(first) = script.chars().next() {
        let (name, rest) = match script.strip_prefix('<') {
            Some(rest) => rest.split_once('>').unwrap(),
            None => script.split_at(first.len_utf8()),
        };
        let (modifiers, name) = match name.split_at_checked(2) {
            Some(("c-", name)) => (KeyModifiers::CONTROL, name),
            Some(("a-", name)) => (KeyModifiers::ALT, name),
            _ => (KeyModifiers::NONE, name),
        };
        let code = match name {
            "enter" => KeyCode::Enter,
            "esc" => KeyCode::Esc,
            "tab" => KeyCode::Tab,
            "left" => KeyCode::Left,
            "right" => KeyCode::Right,
            _ => KeyCode::Char(name.parse().unwrap()),
        };
        events.push(Event::Key(KeyEvent::new(code, modifiers)));
        script = rest;
    }
    events
}

/// The interface on a terminal in memory. Content is loaded from the scene at once.
struct ScreenFixture {
    app: TuiApp,
    terminal: Terminal<TestBackend>,
    now: Now,
}

impl ScreenFixture {
    /// Opens the scene, and lets its selection settle.
    fn new(columns: u16, rows: u16) -> Self {
        let terminal = Terminal::new(TestBackend::new(columns, rows)).unwrap();
        let now = Now { wall: sample_data::NOW, mono: Mono(0) };
        let mut rig = Self { app: TuiApp::new(LocalTimeFormatter::utc(), true), terminal, now };
        rig.show(sample_data::overview());
        rig.pass(1_000);
        rig
    }

    fn pass(&mut self, ms: u64) {
        self.now.mono = self.now.mono.plus(ms);
    }

    fn show(&mut self, overview: DeviceOverview) {
        self.update(TuiBackendUpdate::Overview(Box::new(overview)));
        self.load();
    }

    fn update(&mut self, update: TuiBackendUpdate) {
        self.app.update(update, self.now);
        self.draw();
    }

    fn load(&mut self) {
        if let Some(wanted) = self.app.content_request() {
            let content = sample_data::content(&wanted);
            self.update(TuiBackendUpdate::Content(wanted, Ok(content), DisplayNames::default()));
        }
    }

    /// Types keys, and returns the actions that they caused.
    fn press(&mut self, script: &str) -> Vec<UserAction> {
        for event in keys(script) {
            let mut wanted = self.app.content_request();
            self.app.on_event(&event, self.now);
            // Drawing a loaded file can move a search on to another.
            while self.app.content_request() != wanted {
                wanted = self.app.content_request();
                self.load();
            }
            self.draw();
        }
        self.app.take_acts()
    }

    fn draw(&mut self) -> Buffer {
        self.terminal.draw(|frame| draw::draw_screen(&mut self.app, frame)).unwrap().buffer.clone()
    }

    fn text(&mut self) -> String {
        let buffer = self.draw();
        let rows = buffer.content.chunks(usize::from(buffer.area.width)).map(|cells| {
            let mut row = String::new();
            for (column, cell) in cells.iter().enumerate() {
                // A wide character covers the next cell.
                if width(&row) <= column {
                    row += cell.symbol();
                }
            }
            row.trim_end().to_owned()
        });
        rows.collect::<Vec<_>>().join("\n")
    }
}
