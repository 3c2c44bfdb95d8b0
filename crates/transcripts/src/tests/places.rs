//! The notations in which people have a place at hand, and the errors for those that name none.

use super::computer::ComputerFixture;
use crate::{CodePlace, FilePlace, PlaceError};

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

/// Returns a clone of `acme/shop`, and the three commits that the forge has as `feature/tax` and the tag `v1`, as
/// `main`, and as `main` of Bob's fork. The person's own branches, and the tag `main`, are elsewhere.
fn clone_of_shop() -> (ComputerFixture, [String; 3]) {
    let (computer, old) = shop();
    let [new, fork, _] = ["New", "Fork", "Unpushed"].map(|subject| {
        computer.commit_file("src/main/a.py", subject, subject);
        computer.git("rev-parse HEAD")
    });
    for line in [
        "remote add origin git@forge.example:acme/shop.git",
        "remote add bob https://forge.example/bob/shop",
        &format!("update-ref refs/remotes/origin/feature/tax {old}"),
        &format!("update-ref refs/remotes/origin/main {new}"),
        &format!("update-ref refs/remotes/bob/main {fork}"),
        &format!("tag v1 {old}"),
        &format!("tag main {old}"),
        "branch -f feature/tax HEAD",
    ] {
        computer.git(line);
    }
    (computer, [old, new, fork])
}

fn find_link(
    computer: &ComputerFixture,
    link: &str,
    ids: &[String; 3],
) -> Result<CodePlace, PlaceError> {
    let link = link.replace("OLD", &ids[0]).replace("SHORT", &ids[0][..8]).replace("NEW", &ids[1]);
    let link =
        link.replace("PATH", "src/my%20price.py").replace("SERVER", "projects/ACME/repos/shop");
    let link = link.replace("AZURE", "org/acme/_git/shop").replace("REPO", "acme/shop");
    let host = if link.starts_with("raw.") { "" } else { "forge.example/" };
    CodePlace::find(&format!("https://{host}{link}"), &computer.shop).map(|(_, place)| place)
}

#[test]
fn each_form_of_a_forges_link_is_read_at_its_own_commit() {
    let (computer, ids) = clone_of_shop();
    let [old, new, fork] = ids.clone();
    let range = |base: &str, tip: &str| CodePlace::Commits { base: base.into(), tip: tip.into() };
    let old_lines = "REPO/blob/OLD/PATH#L4-L8 REPO/blob/SHORT/PATH?plain=1#L4C1-L8C3 REPO/blame/v1/PATH#L4-L8
        REPO/blob/feature/tax/PATH#L4-L8 REPO/blob/refs/heads/feature/tax/PATH#L4-L8 src/tree/blob/OLD/PATH#L4-L8
        acme/src/shop/-/blob/feature/tax/PATH?ref_type=heads#L4-8 REPO/-/blame/main/PATH?ref_type=tags#L4-8
        REPO/src/commit/OLD/PATH#L4-L8 REPO/src/branch/feature/tax/PATH#L4-L8 REPO/blame/tag/main/PATH#L4-L8
        REPO/src/OLD/PATH?at=main#lines-4:8 REPO/annotate/OLD/PATH?at=main#lines-4:8
        SERVER/browse/PATH?at=refs%2Fheads%2Ffeature%2Ftax#4-8 SERVER/browse/PATH?at=refs/tags/v1#4-8
        SERVER/browse/PATH?until=OLD&at=main#4-8 ~acme/shop/tree/feature/tax/item/PATH#L4-8
        AZURE?path=/PATH&version=GBfeature/tax&line=4&lineEnd=9&lineEndColumn=1
        AZURE?path=/PATH&version=GTmain&line=4&lineEnd=8 AZURE/commit/OLD?path=/PATH&line=4&lineEnd=8";
    let old_line = "pub/shop.git/tree/PATH?h=main&id=OLD#n4 shop/blame/PATH?h=feature/tax#n4
        shop/+/OLD/PATH#4 shop/+/refs/heads/feature/tax/PATH#4 shop/+blame/refs/tags/v1/PATH#4";
    let old_file = "raw.githubusercontent.com/REPO/OLD/PATH raw.githubusercontent.com/REPO/refs/tags/v1/PATH
        REPO/raw/OLD/PATH REPO/commits/v1/PATH REPO/-/raw/v1/PATH REPO/media/commit/OLD/PATH SERVER/raw/PATH?at=OLD
        REPO/history-node/OLD/PATH ~acme/shop/log/v1/item/PATH shop/plain/PATH?id=OLD shop/+log/v1/PATH";
    let new_file = "REPO/blob/main/PATH REPO/blob/HEAD/PATH SERVER/browse/PATH AZURE?path=/PATH shop/tree/PATH shop/plain/PATH";
    let old_commit = "REPO/commit/OLD REPO/commit/SHORT.patch REPO/commit/OLD#diff-1R4 REPO/tree/OLD other/name/commit/OLD
        REPO/pull/7/commits/OLD REPO/pull/7/changes/OLD REPO/pull/7/files/OLD REPO/pulls/7/commits/OLD REPO/-/commit/OLD.diff
        REPO/-/merge_requests/7/diffs?commit_id=OLD REPO/commits/OLD?at=main SERVER/commits/OLD#PATH
        SERVER/pull-requests/7/commits/OLD AZURE/commit/OLD?refName=refs/heads/main AZURE?version=GCOLD
        shop.git/commit/?h=main&id=OLD shop/commit/PATH?id=OLD shop/commit/?h=v1 shop/patch/?id=OLD
        shop/+/OLD shop/+/OLD%5E%21/ shop/+/OLD^!/PATH shop/+/refs/tags/v1 shop/+diff/OLD";
    let comparison =
        "REPO/compare/OLD...NEW REPO/compare/SHORT..main.diff REPO/compare/feature/tax...acme:main
        REPO/compare/tags/main...main REPO/compare/bob:NEW%5E...bob:NEW REPO/compare/main~1...main
        REPO/pull/7/files/OLD..NEW REPO/-/compare/v1...main REPO/-/compare?from=v1&to=main
        REPO/branches/compare/main%0Dfeature/tax REPO/branches/compare/NEW..OLD
        SERVER/compare/commits?sourceBranch=refs/heads/main&targetBranch=refs/tags/v1
        AZURE/branchCompare?baseVersion=GTv1&targetVersion=GBmain shop/diff/?id=NEW&id2=OLD
        shop/+log/v1..main shop/+/OLD..NEW/PATH";
    let to_fork = "REPO/compare/main...bob:main REPO/compare/main...bob:shop:main REPO/compare/main...bob/shop:main
        REPO/compare/bob:main bob/shop/compare/acme:main...main";

    for (links, expected) in [
        (old_lines, price_lines(Some(&old), Some((4, 8)))),
        (old_line, price_lines(Some(&old), Some((4, 4)))),
        (old_file, price_lines(Some(&old), None)),
        (new_file, price_lines(Some(&new), None)),
        (old_commit, CodePlace::Commit(old.clone())),
        (comparison, range(&old, &new)),
        (to_fork, range(&new, &fork)),
    ] {
        for link in links.split_whitespace() {
            let place = find_link(&computer, link, &ids).map_err(|error| error.to_string());
            assert_eq!(place, Ok(expected.clone()), "{link}");
        }
        assert_eq!(CodePlace::find(&expected.to_string(), &computer.shop).unwrap().1, expected);
    }
}

#[test]
fn a_link_gets_the_advice_to_fetch_only_if_that_can_help() {
    let (computer, ids) = clone_of_shop();
    let unknown = "REPO REPO/pull/7 REPO/pull/7/files REPO/issues/1234567 REPO/tree/main REPO/commits/main REPO/compare
        REPO/wiki/src/main REPO/releases/tag/v1 REPO/compare/main@%7B1day%7D...main REPO/-/merge_requests/7/diffs
        REPO/-/issues/7 REPO/commits/branch/main SERVER/pull-requests/7/diff SERVER/browse?at=main
        AZURE/pullrequest/7?path=/PATH AZURE?path=/PATH&version=XXmain c/shop/+/1234567 shop/log/?h=main shop/+refs";
    let elsewhere = "acme/cart/blob/main/PATH acme/cart/-/blob/main/shop/src/main/a.py REPO/compare/main...eve:main";
    let missing = "REPO/blob/later/src/main/a.py REPO/blob/main/later.py REPO/commit/abcdef12
        REPO/compare/main...later REPO/compare/main...bob:feature/tax";

    for (links, cause) in [
        (unknown, "unknown form"),
        (elsewhere, "another repository"),
        ("REPO/tree/main/src AZURE?path=/src", "src is a folder"),
        ("REPO/blob/OLD/src/main/a.py", "has no file src/main/a.py"),
        (missing, "this repository has no"),
    ] {
        for link in links.split_whitespace() {
            let error = find_link(&computer, link, &ids).expect_err(link);
            assert!(error.to_string().contains(cause), "{link}: {error}");
            assert_eq!(error.remedy().contains("git fetch"), links == missing, "{link}");
        }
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
