//! The pages of one repository, at 80 and at 60 columns.

use std::fs;
use std::path::Path;
use std::process::Command;

use messaging_actions::time::LocalTimeFormatter;
use messaging_core::time::Ms;
use messaging_share::ShareHarness;
use messaging_transcripts::{
    ChangeStory, CodePlace, GitIdentity, PlaceHistory, SettingsFolder, StoryQuery,
    TranscriptCatalog,
};
use serde_json::{Value, json};

use super::list::ChangeList;
use super::{PageStyle, StoryPage};
use crate::terminal::render::width;
use crate::terminal::screen::OutputSettings;

/// 20 December 2026.
const NOW: Ms = Ms(1_797_724_800_000);
const LINE: &str = "    return database.lookup_price(item)\n";
const SUMMARY: &str = "## Done\n\n1. `price` calls `lookup_price` on **every** request, because a refund reads the price \
    within 20 ms and no expiry is short enough.\n2. The helpers are gone.\n\nAll tests pass.\u{1b}[2J";

/// Cleo starts the shop and adds a cache. Bob's agent replaces a line, and then Bob removes another by hand.
fn create_shop(home: &Path) {
    let shop = home.join("shop");
    fs::create_dir_all(shop.join("src")).unwrap();
    let git = |date: &str, args: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(&shop)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("GIT_COMMITTER_DATE", date);
        assert!(git.env("GIT_AUTHOR_DATE", date).args(args).output().unwrap().status.success());
    };
    git("", &["init", "--template="]);
    git("", &["config", "user.name", "Bob"]);
    git("", &["config", "user.email", "bob@example.org"]);

    let cache = "    cache.expire(seconds=5)\n";
    let body = "Drop the price cache\n\nRefunds saw stale prices, even with a short expiry, so each\nrequest now reads the \
        database.\n\nA second paragraph.\n\nSigned-off-by: Bob <bob@example.org>";
    for (date, author, lines, message) in [
        (
            "2026-10-09T10:00:00Z",
            "Cleo Marsh <cleo@example.org>",
            format!("{cache}    check(item)\n    return cache.get(item)\n"),
            "Start the shop\n\n- Add prices\n- Add a cache",
        ),
        (
            "2026-12-12T10:04:30Z",
            "Bob <bob@example.org>",
            format!("{cache}    check(item)\n{LINE}"),
            body,
        ),
        (
            "2026-12-14T10:00:00Z",
            "Bob <bob@example.org>",
            format!("    check(item)\n{LINE}"),
            "Stop expiring a cache that nothing reads any longer",
        ),
    ] {
        fs::write(shop.join("src/price.py"), format!("def price(item):\n{lines}")).unwrap();
        git(date, &["add", "."]);
        git(date, &["commit", "--author", author, "-m", message]);
    }

    let call = |name, input: Value| {
        ("assistant", json!([{"type": "tool_use", "id": "1", "name": name, "input": input}]))
    };
    let result = || ("user", json!([{"type": "tool_result", "tool_use_id": "1"}]));
    let messages = [
        ("user", json!("The refund test still fails with the short expiry. Take the cache out.")),
        call(
            "Edit",
            json!({"file_path": "src/price.py", "old_string": "    return cache.get(item)\n", "new_string": LINE}),
        ),
        result(),
        call("Bash", json!({"command": "pytest"})),
        result(),
        ("assistant", json!(SUMMARY)),
    ];
    let records = messages.into_iter().enumerate().map(|(second, (role, content))| {
        let timestamp = format!("2026-12-12T10:00:0{second}Z");
        json!({"type": role, "cwd": shop, "timestamp": timestamp, "message": {"content": content}})
            .to_string()
            + "\n"
    });
    fs::create_dir(home.join("projects")).unwrap();
    fs::write(home.join("projects/ffbceeb3.jsonl"), records.collect::<String>()).unwrap();
}

fn draw_pages(home: &Path, columns: usize) -> Vec<String> {
    let screen = OutputSettings { width: columns, now: NOW, ..OutputSettings::terminal() };
    let style = PageStyle { screen, height: 22, clock: LocalTimeFormatter::utc() };
    let catalog = TranscriptCatalog::read(&[SettingsFolder {
        harness: ShareHarness::ClaudeCode,
        path: home.to_owned(),
    }]);
    let (repository, place) = CodePlace::find("src/price.py:1-3", &home.join("shop")).unwrap();
    let changes = PlaceHistory::read(&repository, &place).unwrap().changes;

    let list =
        ChangeList { changes: &changes, identity: &GitIdentity::of(&repository), style: &style };
    let marks = ChangeStory::find_marks(&catalog, &repository, &changes);
    let mut pages = vec![list.render(0, &marks) + &list.render_notes(&[], true)];
    for (change, is_marked) in changes.iter().zip(marks) {
        let query = StoryQuery { change: Some(change.clone()), ..StoryQuery::default() };
        let story = ChangeStory::find(&catalog, &repository, query);
        let page = StoryPage::new(&story, style.clone());
        if is_marked {
            let resume = "claude --resume ffbceeb3-b71f-4055-b943-2bb07e2d6b03".to_owned();
            pages.push(page.render(&[
                ("Read all of it:", "messaging why src/price.py:3 --full".to_owned()),
                ("Continue it:", resume),
            ]));
            pages.push(page.render_full());
        } else {
            pages.push(page.render(&[]));
            let claimed = StoryPage { is_claimed: true, ..page };
            assert!(!claimed.render(&[]).contains("else's"));
        }
    }
    pages
}

#[test]
fn pages_fit_80_and_60_columns() {
    let folder = tempfile::tempdir().unwrap();
    let home = messaging_runtime::files::real(folder.path()).unwrap();
    create_shop(&home);

    for columns in [80, 60] {
        let pages = draw_pages(&home, columns);
        assert!(pages.iter().flat_map(|page| page.lines()).all(|row| width(row) <= columns));
        assert!(columns < 80 || pages[2].lines().count() <= 22);
        insta::assert_snapshot!(
            format!("pages_{columns}"),
            pages.join(&format!("{}\n", "=".repeat(columns)))
        );
    }
}
