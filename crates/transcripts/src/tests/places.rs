//! The notations in which people have a place at hand, and the errors for those that name none.

use super::computer::ComputerFixture;
use crate::{CodePlace, FilePlace};

/// Returns a repository with `src/my price.py`, two files called `util.py`, and the branch `feature/tax`.
fn shop() -> (ComputerFixture, String) {
    let computer = ComputerFixture::new();
    for path in ["src/util.py", "tests/util.py", "logo.png", "empty.py"] {
        computer.write(
            path,
            if path == "logo.png" {
                "\0"
            } else if path == "empty.py" {
                ""
            } else {
                "x\n"
            },
        );
    }
    computer.commit_file("src/my price.py", &"line\n".repeat(9), "Add");
    computer.git("branch feature/tax");
    let id = computer.git("rev-parse HEAD");
    (computer, id)
}

fn price_lines(commit: Option<&str>, lines: Option<(usize, usize)>) -> CodePlace {
    CodePlace::File(FilePlace {
        commit: commit.map(str::to_owned),
        path: "src/my price.py".to_owned(),
        lines,
    })
}

#[test]
fn each_name_of_a_file_works_with_each_notation_of_its_lines() {
    let (computer, _) = shop();
    let absolute = format!("{}/src/my price.py", computer.shop.display());
    let names = [
        "src/my price.py",
        "./../src/my price.py",
        "b/src/my price.py",
        "@src/my price.py",
        "my price.py",
        r"src\my price.py",
        &absolute,
    ];
    let single = [
        ":4",
        ":4:",
        ":4:12",
        ":4:12: error: a.py:7",
        ":4:    x = 1",
        "#L4",
        "#4",
        "(4,12)",
        ": 4",
        ":4-4",
        ":L4",
        ":4.",
    ];
    let several =
        [":4-8", ":4–8", ":4,8", ":4,+5", ":4..8", "#L4-L8", "#L4-8", "#L4C2-L8C9", "#lines-4:8"];

    let notations = single
        .iter()
        .map(|text| (*text, Some((4, 4))))
        .chain(several.iter().map(|text| (*text, Some((4, 8)))));
    for (index, (notation, lines)) in notations.chain([("", None)]).enumerate() {
        for name in names {
            let typed = [format!("{name}{notation}"), format!(" `{name}{notation}`\n")];
            let (_, place) =
                CodePlace::find(&typed[index % 2], &computer.shop.join("tests")).unwrap();
            assert_eq!(place, price_lines(None, lines), "{name}{notation}");
        }
    }

    let encoded = absolute.replace(' ', "%20");
    for typed in [
        format!("File \"{absolute}\", line 4, in total"),
        format!("file://{encoded}#L4"),
        format!("vscode://file{encoded}:4:1"),
        format!("idea://open?file={encoded}&line=4"),
    ] {
        assert_eq!(
            CodePlace::find(&typed, &computer.home).unwrap().1,
            price_lines(None, Some((4, 4))),
            "{typed}"
        );
    }
}

#[test]
fn a_forges_link_is_read_at_its_own_commit() {
    let (computer, id) = shop();
    computer.git("rm src/my_price.py");
    computer.commit("Remove");
    let find = |link: &str, name: &str| {
        let link = format!("https://forge.example/src/shop/{link}")
            .replace("NAME", name)
            .replace("PATH", "src/my%20price.py");
        CodePlace::find(&link, &computer.shop).unwrap_or_else(|error| panic!("{link}: {error}")).1
    };

    for name in [&id, &id[..8], "feature/tax"] {
        for link in [
            "blob/NAME/PATH#L4-L8",
            "blob/NAME/PATH?plain=1#L4C1-L8C3",
            "-/blame/NAME/PATH?ref_type=heads#L4-8",
            "src/commit/NAME/PATH#L4-L8",
            "src/NAME/PATH#lines-4:8",
            "tree/NAME/item/PATH#L4-8",
            "browse/PATH?at=NAME#4-8",
            "_git/shop?path=/PATH&version=GBNAME&line=4&lineEnd=9&lineEndColumn=1",
        ] {
            let place = find(link, name);
            assert_eq!(place, price_lines(Some(&id), Some((4, 8))), "{link}");
            assert_eq!(CodePlace::find(&place.to_string(), &computer.shop).unwrap().1, place);
        }
        for link in [
            "commit/NAME",
            "-/commit/NAME#diff-1",
            "pull/7/commits/NAME",
            "commit/?id=NAME",
            "+/NAME",
        ] {
            assert_eq!(find(link, name), CodePlace::Commit(id.clone()), "{link}");
        }
        let tip = computer.git("rev-parse HEAD");
        assert_eq!(find("compare/NAME...main", name), CodePlace::Commits { base: id.clone(), tip });
    }
}

#[test]
fn a_bad_place_gets_its_cause_and_a_remedy() {
    let (computer, _) = shop();
    computer.commit_file("old.py", "x", "Add");
    computer.git("rm old.py");
    computer.commit("Delete");
    let long = "x".repeat(100_000);
    for (place, cause, remedy) in [
        ("", "empty", "price.py:42"),
        (&long, "no file or commit", "price.py:42"),
        ("missing.py:1", "\"missing.py\"", "price.py:42"),
        ("--output=x", "no file or commit", "price.py:42"),
        ("util.py:1", "src/util.py, tests/util.py", "whole path"),
        ("#105", "no file or commit", "price.py:42"),
        ("why is this here?", "no file or commit", "place first"),
        ("master..HEAD", "\"master\"", "price.py:42"),
        ("old.py:1", "was deleted", "messaging why "),
        ("https://forge.example/a/b/blob/main/src/util.py", "another repository", "clone"),
        ("src/util.py:2", "from 1 to 1", "src/util.py:1"),
        ("src/util.py:0", "from 1 to 1", "src/util.py:1"),
        ("my price.py:8-4", "from 1 to 9", "price.py:4-8"),
        ("src/util.py:total", "\"total\" is not a line", "src/util.py:42"),
        ("src/util.py:99999999999999999999", "is not a line", "src/util.py:42"),
        ("src", "a folder", "git log --oneline -- src"),
        ("logo.png:1", "not text", "git log"),
        ("empty.py", "empty", "git log"),
        ("HEAD..HEAD~", "no commits", "main..HEAD"),
        ("https://forge.example/a/shop/pull/7/files", "names no commit", "permalink"),
        ("https://forge.example/a/b/blob/abcdef12/a.py#L1", "abcdef12", "git fetch"),
    ] {
        let error = computer.history(place).unwrap_err();
        assert!(
            error.to_string().contains(cause) && error.remedy().contains(remedy),
            "{error}: {}",
            error.remedy()
        );
    }
}
