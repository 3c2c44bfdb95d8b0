//! Tests which process finds which session file.

use super::*;
use messaging_client::testing::private_home;
use std::process::{Child, Command, Stdio};

/// A process that lives until it is dropped.
struct TestProcessGuard(Child);

impl TestProcessGuard {
    fn new() -> Self {
        Self(
            Command::new(if cfg!(windows) { "cmd" } else { "cat" })
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }

    fn process(&self) -> ProcessIdentity {
        ProcessAncestry::of(self.0.id()).unwrap().me
    }
}

impl Drop for TestProcessGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn key(n: u8) -> SessionKey {
    SessionKey::parse(&b64::encode(&[n; KEY_BYTES])).unwrap()
}

fn options(n: u8, name: &str) -> SessionFileOptions {
    SessionFileOptions {
        is_script: false,
        key: key(n),
        agent: ClientKind::parse("mcp").unwrap(),
        name: SessionName::parse(name).unwrap(),
        ticket_file: None,
        cwd: Some("/shop".into()),
        channels: Vec::new(),
    }
}

struct SessionFileFixture {
    home: tempfile::TempDir,
    host: TestProcessGuard,
}

impl SessionFileFixture {
    fn new() -> Self {
        Self { home: private_home(), host: TestProcessGuard::new() }
    }

    fn place(&self) -> Place {
        Place::home(self.home.path())
    }

    fn folder(&self) -> PathBuf {
        self.home.path().join("harness")
    }

    fn family(me: ProcessIdentity, host: ProcessIdentity) -> ProcessAncestry {
        let ancestors = vec![(me, "sh".to_owned()), (host, "claude".to_owned())];
        ProcessAncestry { me, ancestors }
    }

    fn take(&self, server: &TestProcessGuard, options: SessionFileOptions) -> SessionFile {
        let family = Self::family(server.process(), self.host.process());
        SessionFile::create_in(&self.folder(), &self.place(), &family, options).unwrap()
    }

    fn session_files(&self, host: &TestProcessGuard) -> Vec<LoadedSessionFile> {
        let family = Self::family(host.process(), host.process());
        of_this_host_in(&self.folder(), &self.place(), &family)
    }
}

#[test]
fn server_and_its_hosts_hook_find_the_same_session_record() {
    let fixture = SessionFileFixture::new();
    let server = TestProcessGuard::new();
    assert!(fixture.session_files(&fixture.host).is_empty());
    let mut session_file = fixture.take(&server, options(1, "mcp"));
    assert_eq!(session_file.key(), &key(1));
    // A server that re-executed itself is still the same process.
    assert_eq!(fixture.take(&server, options(2, "mcp")).key(), &key(1));
    session_file.set_tier(SessionTier::Push);
    let found = fixture.session_files(&fixture.host);
    assert_eq!(found.len(), 1);
    assert_eq!((&found[0].record.key, found[0].record.tier), (&key(1), SessionTier::Push));
    assert!(
        fixture.session_files(&TestProcessGuard::new()).is_empty(),
        "another host in the same folder"
    );
}

#[test]
fn the_agents_shell_is_known_through_the_programs_between() {
    let fixture = SessionFileFixture::new();
    let server = TestProcessGuard::new();
    let make = TestProcessGuard::new();
    let shell = TestProcessGuard::new();
    fixture.take(&server, options(1, "mcp"));
    let above = |ancestors: &[&TestProcessGuard]| {
        let named = |living: &&TestProcessGuard| (living.process(), "x".to_owned());
        let family = ProcessAncestry {
            me: shell.process(),
            ancestors: ancestors.iter().map(named).collect(),
        };
        let found = of_ancestors_in(&fixture.folder(), &fixture.place(), &family, &[]);
        found.iter().map(|record| record.key.clone()).collect::<Vec<_>>()
    };
    assert_eq!(above(&[&make, &fixture.host]), [key(1)]);
    assert_eq!(above(&[&make]), []);
    let second = TestProcessGuard::new();
    fixture.take(&second, options(2, "mcp"));
    assert_eq!(above(&[&make, &fixture.host]).len(), 2);
    drop((server, second));
    assert_eq!(above(&[&make, &fixture.host]), []);
}

#[test]
fn concurrent_servers_get_own_records_and_a_successor_reuses_a_freed_one() {
    let fixture = SessionFileFixture::new();
    let first = TestProcessGuard::new();
    let second = TestProcessGuard::new();
    assert_eq!(fixture.take(&first, options(1, "mcp")).key(), &key(1));
    assert_eq!(fixture.take(&second, options(2, "mcp")).key(), &key(2));
    assert_eq!(fixture.session_files(&fixture.host).len(), 2);
    let shown = fixture.session_files(&fixture.host)[0].shown.clone();
    std::fs::write(&shown, "{}").unwrap();
    drop(first);
    assert_eq!(fixture.session_files(&fixture.host).len(), 1);
    let third = TestProcessGuard::new();
    assert_eq!(fixture.take(&third, options(3, "mcp")).key(), &key(1));
    assert!(!shown.exists(), "what was shown to another conversation is not taken over");
    drop(third);
    // Under another name it is another session.
    assert_eq!(fixture.take(&TestProcessGuard::new(), options(4, "other")).key(), &key(4));
}

#[test]
fn server_in_another_folder_does_not_reuse_a_freed_records_key() {
    let fixture = SessionFileFixture::new();
    fixture.take(&TestProcessGuard::new(), options(1, "mcp"));
    let elsewhere = SessionFileOptions { cwd: Some("/bank".into()), ..options(2, "mcp") };
    assert_eq!(fixture.take(&TestProcessGuard::new(), elsewhere).key(), &key(2));
}

#[test]
fn each_conversation_of_a_shared_server_has_a_record_its_shell_finds() {
    let fixture = SessionFileFixture::new();
    let server = TestProcessGuard::new();
    let session_file = fixture.take(&server, options(1, "mcp"));
    let of = |conversation| session_file.claim_for_conversation(conversation).unwrap();
    let a = of("a");
    let b = of("b");
    assert_eq!((&a.key, &a.beside), (&key(1), &None));
    assert_eq!(b.beside, Some(key(1)));
    assert_ne!(b.key, a.key);
    assert_eq!((of("a"), of("b")), (a.clone(), b.clone()));
    assert_eq!(session_file.additional_sessions(), std::slice::from_ref(&b));
    assert_eq!(fixture.take(&server, options(2, "mcp")).key(), &key(1), "after replacing itself");
    let family = SessionFileFixture::family(server.process(), fixture.host.process());
    let shell =
        |id: &str| of_ancestors_in(&fixture.folder(), &fixture.place(), &family, &[id.into()]);
    assert_eq!(shell("b"), [b]);
    assert_eq!(shell("unknown").len(), 2);
    for found in fixture.session_files(&fixture.host) {
        conversations::release(&found);
    }
    assert_eq!(session_file.additional_sessions(), []);
    assert_eq!(of("c"), a, "the first seat is free again");
}

/// A worker's keeper process and its session file.
struct WorkerSessionFixture {
    keeper: TestProcessGuard,
    _session_file: worker::WorkerSessionFile,
}

impl WorkerSessionFixture {
    fn new(fixture: &SessionFileFixture) -> Self {
        let keeper = TestProcessGuard::new();
        let record = fixture.take(&keeper, options(9, "tests")).record;
        let session_file = worker::WorkerSessionFile::create(
            &fixture.place(),
            &SessionFileRecord { is_worker: true, ..record },
        );
        Self { keeper, _session_file: session_file.unwrap() }
    }

    fn family(&self, me: &TestProcessGuard, between: &[&TestProcessGuard]) -> ProcessAncestry {
        let all = between.iter().copied().chain([&self.keeper]);
        ProcessAncestry {
            me: me.process(),
            ancestors: all.map(|child| (child.process(), "x".into())).collect(),
        }
    }
}

#[test]
#[cfg(unix)]
fn the_first_harness_below_a_keeper_joins_the_worker_and_a_further_one_does_not() {
    let fixture = SessionFileFixture::new();
    let worker = WorkerSessionFixture::new(&fixture);
    let take = |server, between: &[&TestProcessGuard], n| {
        let family = worker.family(server, between);
        let session_file =
            SessionFile::create_in(&fixture.folder(), &fixture.place(), &family, options(n, "mcp"));
        let record = session_file.unwrap().record;
        (record.key, record.is_worker)
    };
    let [first, second, nested, one, two, three, four, five] =
        [(); 8].map(|()| TestProcessGuard::new());
    assert_eq!(take(&one, &[&first], 1), (key(9), true));
    assert_eq!(take(&one, &[&first], 1), (key(9), true), "after replacing itself");
    assert_eq!(take(&two, &[&second], 2), (key(2), false));
    end(&one);
    assert_eq!(take(&three, &[&nested, &first], 3), (key(3), false));
    assert_eq!(take(&four, &[&first], 4), (key(9), true), "a restarted server");
    end(&four);
    end(&first);
    assert_eq!(take(&two, &[&second], 2), (key(2), false), "after replacing itself");
    assert_eq!(
        take(&five, &[&TestProcessGuard::new()], 5),
        (key(9), true),
        "the script's next harness"
    );
}

/// Ends a process that is still borrowed.
#[cfg(unix)]
fn end(living: &TestProcessGuard) {
    let pid = rustix::process::Pid::from_child(&living.0);
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    let options = rustix::process::WaitIdOptions::EXITED | rustix::process::WaitIdOptions::NOWAIT;
    rustix::process::waitid(rustix::process::WaitId::Pid(pid), options).unwrap();
}

#[test]
fn a_hook_below_a_keeper_is_the_workers_unless_a_further_harness_runs_it() {
    let fixture = SessionFileFixture::new();
    let worker = WorkerSessionFixture::new(&fixture);
    let [me, harness, nested, server] = [(); 4].map(|()| TestProcessGuard::new());
    let hook = |between: &[&TestProcessGuard]| {
        let family = worker.family(&me, between);
        worker::find_hook_worker_in(&fixture.folder(), &fixture.place(), &family)
            .map(|session_file| session_file.shown)
    };
    let shown = hook(&[]);
    assert!(shown.is_some());
    assert_eq!(hook(&[&harness]), shown, "before its server has started");
    let family = worker.family(&server, &[&harness]);
    SessionFile::create_in(&fixture.folder(), &fixture.place(), &family, options(1, "mcp"))
        .unwrap();
    assert_eq!((hook(&[]), hook(&[&harness])), (shown.clone(), shown));
    assert_eq!((hook(&[&nested, &harness]), hook(&[&nested])), (None, None));
}

#[test]
fn a_script_that_starts_a_server_below_its_keeper_is_one_agent() {
    let fixture = SessionFileFixture::new();
    let worker = WorkerSessionFixture::new(&fixture);
    let server = TestProcessGuard::new();
    let family = worker.family(&server, &[]);
    SessionFile::create_in(&fixture.folder(), &fixture.place(), &family, options(1, "mcp"))
        .unwrap();
    let above = of_ancestors_in(&fixture.folder(), &fixture.place(), &family, &[]);
    assert_eq!(
        above.iter().map(|session_file| session_file.key.clone()).collect::<Vec<_>>(),
        [key(9)]
    );
}

#[test]
fn session_records_of_an_exited_host_are_removed() {
    let mut fixture = SessionFileFixture::new();
    let server = TestProcessGuard::new();
    fixture.take(&server, options(1, "mcp"));
    fixture.host = TestProcessGuard::new();
    fixture.take(&server, options(2, "mcp"));
    let files = std::fs::read_dir(fixture.folder()).unwrap();
    let session_files = files
        .filter(|file| file.as_ref().unwrap().path().extension().is_some_and(|end| end == "seat"));
    assert_eq!(session_files.count(), 1);
}

#[test]
#[cfg(unix)]
fn foreign_file_is_skipped_and_session_records_are_private() {
    use std::os::unix::fs::MetadataExt as _;
    let fixture = SessionFileFixture::new();
    let server = TestProcessGuard::new();
    fixture.take(&server, options(1, "mcp"));
    let path = fixture.session_files(&fixture.host)[0].shown.with_extension("seat");
    assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    std::fs::write(&path, "not a record").unwrap();
    assert_eq!(fixture.take(&server, options(2, "mcp")).key(), &key(2));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "not a record");
}

#[test]
fn debug_shows_no_key() {
    let fixture = SessionFileFixture::new();
    let session_file = fixture.take(&TestProcessGuard::new(), options(1, "mcp"));
    assert!(!format!("{session_file:?}").contains(session_file.key().as_str()));
}

#[test]
fn concurrent_servers_each_get_a_session_record() {
    let fixture = SessionFileFixture::new();
    let servers: Vec<TestProcessGuard> = (0..8).map(|_| TestProcessGuard::new()).collect();
    std::thread::scope(|scope| {
        for (server, n) in servers.iter().zip(1..) {
            let fixture = &fixture;
            scope.spawn(move || fixture.take(server, options(n, "mcp")));
        }
    });
    let mut keys: Vec<String> = fixture
        .session_files(&fixture.host)
        .iter()
        .map(|session_file| session_file.record.key.as_str().into())
        .collect();
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 8);
}
