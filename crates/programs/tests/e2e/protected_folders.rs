//! The daemon reads the folders that macOS protects. Only on a Mac does the command line list them, so this test does.

use messaging_runtime::protected_folders::{FolderAccess, ProtectedFoldersFile};

use crate::harness::wait;
use crate::init::InitUserFixture;

#[test]
fn the_daemon_reads_the_listed_folders_for_the_persons_calls_and_doctor_names_a_blocked_one() {
    let user = InitUserFixture::with_mail();
    let home = user.path(".messaging");
    let documents = user.path("Documents");
    user.write("Documents/shop/a", "");
    let socket = home.join("web/page.sock");
    let socket = socket.to_str().unwrap();
    user.json(&["web", "start", "--socket", socket, "--origin", "https://desk.test"]);

    user.json(&["daemon", "stop"]);
    let file =
        ProtectedFoldersFile { folders: [(documents.clone(), FolderAccess::Refused)].into() };
    file.write(&home).unwrap();
    let report = user.run(&["doctor"]).stdout;
    assert!(
        report.contains("folder_protected") && report.contains("Documents (refused)"),
        "{report}"
    );

    for command in [
        &["daemon", "start"][..],
        &["api", "approval.away", r#"{"away":true}"#],
        &["api", "web.reload", "{}"],
    ] {
        ProtectedFoldersFile::unanswered([documents.clone()]).write(&home).unwrap();
        user.json(command);
        wait(&command.join(" "), || {
            let access = ProtectedFoldersFile::read(&home).folders[&documents];
            (access == FolderAccess::Allowed).then_some(())
        });
    }
    assert!(!user.run(&["doctor"]).stdout.contains("folder_protected"));
}
