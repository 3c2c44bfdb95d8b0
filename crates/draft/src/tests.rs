//! Plans drafts in a real repository. `crates/lab` runs them with the real harnesses.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use messaging_harness::provider::Variables;
use messaging_harness::table::claude_code::provider::route;
use messaging_ipc::methods::held::DraftBasis;
use messaging_share::{DraftSources, ShareHarness};
use serde_json::json;

use crate::{DraftAgent, DraftEnvironment, DraftError, DraftJob, DraftPlan, DraftQuestion};

/// Bob's home folder. His agent `shop` has changed a port from 8080 to 9443, and has not committed that.
struct OwnerHome {
    home: PathBuf,
    _folder: tempfile::TempDir,
}

impl OwnerHome {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let owner = Self { home: folder.path().canonicalize().unwrap(), _folder: folder };
        owner.write("bin/claude", "");
        owner.write("shop/staging.toml", "port = 8080\n");
        owner.write("shop/secret.txt", "old\n");
        owner
            .run("git init -qb main; git add .; git -c user.name=B -c user.email=b@b commit -qm A");
        owner.write("shop/staging.toml", "port = 9443\n");
        owner.write("shop/.env", "UNTRACKED=1\n");

        owner.save_conversation("window", "Rename the checkout button.");
        owner.save_conversation("other", "Which port should staging use?");
        owner.record_window("shop", &[]);
        owner
    }

    fn write(&self, path: &str, text: &str) {
        let file = self.home.join(path);
        messaging_runtime::files::create_private_folders(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o700)).unwrap();
    }

    fn run(&self, script: &str) {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", script]).current_dir(self.home.join("shop")).env("HOME", &self.home);
        assert!(shell.status().unwrap().success());
    }

    fn save_conversation(&self, id: &str, prompt: &str) {
        let record = json!({
            "type": "user", "message": {"content": prompt}, "cwd": self.home.join("shop"),
            "sessionId": id, "timestamp": "2026-12-12T10:00:00.000Z",
        });
        self.write(&format!(".claude/projects/shop/{id}.jsonl"), &format!("{record}\n"));
    }

    fn record_window(&self, agent: &str, variables: &[(&str, &str)]) {
        let variables: Variables =
            variables.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        let provider = json!({
            "route": route(&variables).unwrap(), "settingsFolder": self.home.join(".claude"), "account": "",
        });
        let record = json!({
            "server": {"pid": 1, "start": 1}, "provider": provider, "place": ["claude-code", self.home.join("shop")],
        });
        self.write(&format!("home/harness/providers/agent-{agent}.json"), &record.to_string());
    }

    fn agent(&self) -> DraftAgent {
        let folder = self.home.join("shop");
        DraftAgent { name: "shop".parse().unwrap(), harness: ShareHarness::ClaudeCode, folder }
    }

    fn environment(&self) -> DraftEnvironment {
        let home = self.home.display().to_string();
        let path = format!("{home}/bin:{}", std::env::var("PATH").unwrap());
        let variables = [("HOME".into(), home), ("PATH".into(), path)].into();
        DraftEnvironment { home: self.home.join("home"), variables, agents: vec![self.agent()] }
    }

    fn question(&self) -> DraftQuestion {
        DraftQuestion {
            asker: "ada".into(),
            owner: "bob".into(),
            text: "Which port does staging use?".into(),
            earlier: Vec::new(),
            agent: Some(self.agent()),
            conversation: Some("window".into()),
        }
    }

    fn sources(&self) -> DraftSources {
        DraftPlan::search(&self.environment(), &self.question()).unwrap().job.sources.unwrap()
    }
}

#[test]
fn draft_for_an_agent_gets_its_window_first_and_the_uncommitted_changes() {
    let owner = OwnerHome::new();
    let plan = DraftPlan::search(&owner.environment(), &owner.question()).unwrap();
    assert_eq!(plan.describe(), "have a copy of shop draft the answer, at api.anthropic.com");
    assert_eq!(plan.basis(), DraftBasis::PrivateWork);

    let DraftSources { dialogues, uncommitted, .. } = plan.job.sources.unwrap();
    assert!(
        matches!(&dialogues[..], [window, other] if window.contains("checkout button") && other.contains("Which port")),
        "{dialogues:?}"
    );
    assert!(uncommitted.contains("+port = 9443") && !uncommitted.contains("UNTRACKED"));
}

#[test]
fn fresh_draft_gets_only_the_commit() {
    let owner = OwnerHome::new();
    let plan = DraftPlan::from_commits(&owner.environment(), &owner.question()).unwrap();
    assert!(plan.job.sources.is_none() && plan.basis() == DraftBasis::Commits);
}

#[test]
fn uncommitted_changes_run_no_filter_and_omit_its_files() {
    let owner = OwnerHome::new();
    owner.run("echo 'secret.txt filter=crypt' > .git/info/attributes; git config filter.crypt.clean 'touch ../ran; cat'");
    owner.write("shop/secret.txt", "IN THE CLEAR\n");

    let uncommitted = owner.sources().uncommitted;
    assert!(uncommitted.contains("9443") && !uncommitted.contains("CLEAR"), "{uncommitted}");
    assert!(!owner.home.join("ran").exists());
}

#[test]
fn another_provider_refuses_the_draft_or_keeps_its_conversations() {
    let owner = OwnerHome::new();
    let elsewhere = [("ANTHROPIC_BASE_URL", "https://llm.example.org")];
    owner.record_window("second", &elsewhere);
    assert!(matches!(&owner.sources().dialogues[..], [only] if only.contains("checkout button")));

    owner.record_window("shop", &elsewhere);
    let error = DraftPlan::search(&owner.environment(), &owner.question()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "your own settings use api.anthropic.com, but the agent shop used llm.example.org"
    );

    fs::remove_file(owner.home.join("home/harness/providers/agent-shop.json")).unwrap();
    let error = DraftPlan::from_commits(&owner.environment(), &owner.question()).unwrap_err();
    assert!(matches!(error, DraftError::UnknownProvider(_)));
}

#[test]
fn question_to_the_person_is_drafted_from_a_conversation_or_by_an_agent() {
    let owner = OwnerHome::new();
    let question = DraftQuestion { agent: None, conversation: None, ..owner.question() };
    let plan = DraftPlan::search(&owner.environment(), &question).unwrap();
    assert!(!plan.is_by_agent() && plan.warning().is_none());

    fs::remove_dir_all(owner.home.join(".claude/projects")).unwrap();
    let plan = DraftPlan::search(&owner.environment(), &question).unwrap();
    assert!(plan.is_by_agent() && plan.job.sources.unwrap().uncommitted.contains("9443"));
}

#[test]
fn job_is_taken_once_and_only_from_the_runs_folder() {
    let owner = OwnerHome::new();
    let job = DraftPlan::from_commits(&owner.environment(), &owner.question()).unwrap().job;
    for folder in ["home/harness/share-runs/job1", "shop"] {
        owner.write(&format!("{folder}/job.json"), &json!(job).to_string());
    }

    let take = |name: &str| DraftJob::take(&owner.home.join("home"), name);
    assert!(
        take("../../../shop").is_err() && take(&owner.home.join("shop").to_string_lossy()).is_err()
    );
    assert_eq!(take("job1").unwrap().question, job.question);
    assert!(take("job1").is_err());
}
