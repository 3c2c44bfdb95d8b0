//! Tests of the table of teams.

use std::fs;

use super::*;

struct Computer {
    root: PathBuf,
    table: TeamTable,
    _folder: tempfile::TempDir,
}

/// `client` and `mono/client` are globex's, and `client/private` is nobody's.
fn computer() -> Computer {
    let folder = tempfile::tempdir().unwrap();
    let root = files::real(folder.path()).unwrap();
    let script = "mkdir -p home/run client/private client/src mono/client acme
        for name in client mono acme; do git -C $name init -q; git -C $name commit -q --allow-empty -m first; done
        git -C client worktree add -q ../tree; git -C client worktree add -q ../client.messaging-worktrees/w
        git -C acme worktree add -q ../client/of-acme; git -C mono worktree add -q ../mono-tree
        git init -q tree/vendored; ln -s client link
        mkdir forged; echo \"gitdir: $PWD/client/.git/worktrees/tree\" > forged/.git
        mkdir client/forged; echo \"gitdir: $PWD/acme/.git/worktrees/of-acme\" > client/forged/.git";
    let mut shell = std::process::Command::new("sh");
    for role in ["AUTHOR", "COMMITTER"] {
        shell
            .env(format!("GIT_{role}_NAME"), "a")
            .env(format!("GIT_{role}_EMAIL"), "a@example.org");
    }
    assert!(
        shell
            .args(["-ec", script])
            .env("HOME", &root)
            .current_dir(&root)
            .status()
            .unwrap()
            .success()
    );

    let mut table = TeamTable::with_first(root.join("home"), "acme".parse().unwrap()).unwrap();
    let globex = table.add("globex".parse().unwrap()).unwrap();
    table.assign(&root.join("client"), Some(&globex)).unwrap();
    table.assign(&root.join("mono/client"), Some(&globex)).unwrap();
    table.assign(&root.join("client/private"), None).unwrap();
    table.replace(None).unwrap();
    Computer { root, table, _folder: folder }
}

#[test]
fn a_folder_has_the_team_of_its_nearest_listed_folder_or_of_its_repository() {
    let Computer { root, table, _folder } = computer();
    for (folder, team) in [
        ("acme", "acme"),
        ("client-two", "acme"),
        ("client/src", "globex"),
        ("link/src", "globex"),
        ("client/private/notes", "none"),
        ("tree", "globex"),
        ("tree/vendored", "globex"),
        ("tree/private", "none"),
        ("client/of-acme", "acme"),
        ("mono-tree", "acme"),
        ("mono-tree/client", "globex"),
        ("forged", "acme"),
        ("client/forged", "globex"),
    ] {
        assert_eq!(table.of_folder(&root.join(folder)).name.as_str(), team, "{folder}");
    }
    assert_eq!(place_of(&root.join("tree/vendored")).project, root.join("client"));
}

#[test]
fn a_conversation_of_a_deleted_folder_is_no_teams_unless_its_path_tells() {
    let Computer { root, table, _folder } = computer();
    let names = ["acme", "acme/gone", "client/gone", "client.messaging-worktrees/gone", "gone"];
    let folders = names.map(|name| root.join(name));
    let own_of = |team: &str| {
        let home = table.home_of(table.named(&team.parse().unwrap()).unwrap());
        let foreign =
            TeamTable::foreign_folders(&home, folders.iter().map(PathBuf::as_path)).unwrap();
        names.into_iter().filter(|name| !foreign.contains(&root.join(name))).collect::<Vec<_>>()
    };
    assert_eq!(own_of("acme"), ["acme", "acme/gone"]);
    assert_eq!(own_of("globex"), ["client/gone", "client.messaging-worktrees/gone"]);
}

#[test]
fn a_removed_teams_folders_belong_to_none_and_a_stale_change_is_refused() {
    let Computer { root, table, _folder } = computer();
    let mut changed = table.clone();
    changed.remove(table.named(&"globex".parse().unwrap()).unwrap()).unwrap();
    assert!(changed.of_folder(&root.join("tree")).is_none());
    changed.replace(Some(&table)).unwrap();
    assert!(table.replace(Some(&table)).is_err());
    assert_eq!(TeamTable::read(&root.join("home")).unwrap(), Some(changed));
}

#[test]
fn a_damaged_table_names_its_path_and_line() {
    let home = tempfile::tempdir().unwrap();
    let first = r#"{"name": "acme", "home": 1}"#;
    for second in [
        r#"{"name": "globex", "home": 2,}"#,
        r#"{"name": "Globex!", "home": 2}"#,
        r#"{"name": "acme", "home": 2}"#,
        r#"{"name": "none", "home": 2}"#,
        r#"{"name": "globex", "home": 1}"#,
        r#"{"name": "globex", "home": 0}"#,
        r#"{"name": "globex", "home": "../.."}"#,
        r#"{"name": "globex", "home": 2, "folder": ["/client"]}"#,
        r#"{"name": "globex", "home": 2, "folders": ["~/client"]}"#,
        r#"{"name": "globex", "home": 2, "folders": ["/a/../client"]}"#,
    ] {
        fs::write(home.path().join(FILE), format!("{{\"teams\": [{first},\n{second}]}}")).unwrap();
        let error = TeamTable::read(home.path()).unwrap_err().0;
        assert!(error.ends_with("teams.json: line 2 is invalid"), "{second}: {error}");
    }

    fs::remove_file(home.path().join(FILE)).unwrap();
    assert_eq!(TeamTable::read(home.path()).unwrap(), None);
    fs::create_dir_all(home.path().join("teams/2")).unwrap();
    assert!(TeamTable::read(home.path()).unwrap_err().0.ends_with("teams.json: it is missing"));
}

#[test]
fn the_first_released_table_opens() {
    let home = tempfile::tempdir().unwrap();
    let text = r#"{"teams": [{"folders": [], "home": 1, "name": "acme"},
        {"folders": ["/ada/client"], "home": 2, "name": "globex"},
        {"folders": ["/ada/private"], "home": 0, "name": "none"}]}"#;
    fs::write(home.path().join(FILE), format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
    let (table, team) = TeamTable::around(&home.path().join("teams/2")).unwrap().unwrap();
    assert_eq!(table.of_folder("/ada/client/src".as_ref()), &team);
    assert!(table.of_folder("/ada/private".as_ref()).is_none());
}
