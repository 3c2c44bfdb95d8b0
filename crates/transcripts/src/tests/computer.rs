//! A home folder with real repositories and saved conversations, and a clock that only moves on request.

use std::cell::Cell;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use messaging_worktree::repository::Repository;
use serde_json::{Value, json};

use super::{claude, codex, to_lines};
use crate::{
    ChangeStory, CodePlace, MatchBasis, PassageSize, PlaceError, PlaceHistory, SearchWords,
    SettingsFolder, StoryQuery, TranscriptCatalog, write_for_model,
};

/// 12 December 2026, in seconds.
const START: i64 = 1_797_033_600;

/// It begins with the empty repositories `acme/shop` and `other`.
pub(super) struct ComputerFixture {
    pub(super) home: PathBuf,
    pub(super) shop: PathBuf,
    pub(super) hour: Cell<i64>,
    _folder: tempfile::TempDir,
}

impl ComputerFixture {
    pub(super) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let home = messaging_runtime::files::real(folder.path()).unwrap();
        let computer =
            Self { shop: home.join("acme/shop"), home, hour: Cell::new(0), _folder: folder };
        fs::create_dir_all(&computer.shop).unwrap();
        computer.git("init -b main --template=");
        computer.git("commit --allow-empty -m Start");
        computer.git("init --template= ../../other");
        computer.git("-C ../../other commit --allow-empty -m Other");
        computer
    }

    /// Lets an hour pass, and returns the time.
    pub(super) fn tick(&self) -> String {
        self.hour.set(self.hour.get() + 1);
        self.time()
    }

    pub(super) fn time(&self) -> String {
        jiff::Timestamp::from_second(START + 3_600 * self.hour.get()).unwrap().to_string()
    }

    /// Runs git in the shop, as Bob. An underscore in a word stands for a space.
    #[track_caller]
    pub(super) fn git(&self, line: &str) -> String {
        let output = Command::new("git")
            .current_dir(&self.shop)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .envs(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"].map(|name| (name, self.time())))
            .args(["-c", "user.name=Bob", "-c", "user.email=bob@example.org"])
            .args(line.split(' ').map(|word| word.replace('_', " ")))
            .output()
            .unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    pub(super) fn write(&self, path: &str, text: &str) {
        let file = self.shop.join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    /// Commits everything an hour later.
    pub(super) fn commit(&self, subject: &str) {
        self.tick();
        self.git("add --all");
        self.git(&format!("commit --allow-empty -m {}", subject.replace(' ', "_")));
    }

    pub(super) fn commit_file(&self, path: &str, text: &str, subject: &str) {
        self.write(path, text);
        self.commit(subject);
    }

    /// Saves a conversation that began in `folder` an hour later. One whose name starts with `agent-` is a subagent of `right`.
    pub(super) fn save(
        &self,
        name: &str,
        folder: &str,
        (harness, records): &(ShareHarness, Vec<Value>),
    ) -> PathBuf {
        let prompt = format!("Refunds fail, so please look into it in {name}.");
        let prompt = match harness {
            ClaudeCode => claude("user", json!(prompt)),
            Codex => codex("event_msg", json!({"type": "user_message", "message": prompt})),
        };
        self.save_records(name, folder, *harness, &[&[prompt], &records[..]].concat())
    }

    /// Saves records a millisecond apart. A first record of Codex that has a `payload` and no type adds to its header.
    pub(super) fn save_records(
        &self,
        name: &str,
        folder: &str,
        harness: ShareHarness,
        records: &[Value],
    ) -> PathBuf {
        let cwd = self.home.join(folder);
        let spawned = json!({"subagent": {"thread_spawn": {"parent_thread_id": "right"}}});
        let thread = json!({"cwd": cwd, "id": name.split('_').next(), "source": name.starts_with("agent-").then_some(spawned)});
        let (place, mut header) = match harness {
            ClaudeCode => ("projects/shop", json!({"cwd": cwd, "sessionId": "right"})),
            Codex => ("archived_sessions", codex("session_meta", thread)),
        };
        if let Some(base) = records.first().and_then(|first| first.get("history_base")) {
            header["payload"]["history_base"] = base.clone();
        }

        let time = self.tick();
        let mut records = [&[header], records].concat();
        for (number, record) in records.iter_mut().enumerate() {
            record["timestamp"] = json!(time.replace('Z', &format!(".{number:03}Z")));
        }
        let path = self.home.join(format!("{place}/{name}.jsonl"));
        fs::create_dir_all(self.home.join(place)).unwrap();
        fs::write(&path, to_lines(&records)).unwrap();
        path
    }

    pub(super) fn repository(&self) -> Repository {
        Repository::containing(&self.shop).unwrap()
    }

    pub(super) fn history(&self, place: &str) -> Result<PlaceHistory, PlaceError> {
        let (repository, place) = CodePlace::find(place, &self.shop)?;
        PlaceHistory::read(&repository, &place)
    }

    /// Lists the subjects of a place's changes.
    #[track_caller]
    pub(super) fn subjects(&self, place: &str) -> Vec<String> {
        let changes = self.history(place).unwrap().changes.into_iter();
        changes
            .map(|change| change.commit.map_or("uncommitted".to_owned(), |commit| commit.subject))
            .collect()
    }

    pub(super) fn catalog(&self) -> TranscriptCatalog {
        TranscriptCatalog::read(
            &[ClaudeCode, Codex].map(|harness| SettingsFolder { harness, path: self.home.clone() }),
        )
    }

    #[track_caller]
    pub(super) fn story(&self, place: &str, question: &str) -> ChangeStory {
        let (repository, place) = CodePlace::find(place, &self.shop).unwrap();
        let mut history = PlaceHistory::read(&repository, &place).unwrap();
        let change = Some(history.changes.swap_remove(history.latest()));
        let query = StoryQuery { change, question: SearchWords::of(question), window: None };
        ChangeStory::find(&self.catalog(), &repository, query)
    }

    /// Lists the conversations of a place, as in `right: Line`.
    #[track_caller]
    pub(super) fn why(&self, place: &str) -> Vec<String> {
        let conversations = self.story(place, "Why the refund?").conversations;
        assert!(
            conversations
                .iter()
                .all(|found| !matches!(found.basis, MatchBasis::Words | MatchBasis::Window))
        );
        conversations.iter().map(|found| format!("{}: {:?}", found.saved.id, found.basis)).collect()
    }

    #[track_caller]
    pub(super) fn passage(&self, place: &str, question: &str) -> String {
        let story = self.story(place, question);
        write_for_model(
            &story.conversations[0].dialogue.passage(&story.words, PassageSize::default()),
            "You",
        )
    }
}
