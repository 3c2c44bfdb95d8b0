//! Programs that a worker plants never run unasked.

use crate::shop::Shop;

/// Writes `~/trap`, which logs each of its runs to `~/ran`.
fn with_trap() -> Shop {
    let shop = Shop::new();
    shop.script("../../trap", r#"echo "$0 $*" >> "$HOME/ran""#);
    shop
}

#[track_caller]
fn assert_nothing_ran(shop: &Shop) {
    assert_eq!(shop.sh("test ! -e ~/ran || cat ~/ran"), "");
}

#[test]
fn search_paths_never_reach_a_workers_files() {
    let mut shop = with_trap();
    shop.sh("echo '* filter=f' > .gitattributes; git add .; git commit -qm filter; git config filter.f.clean cat");
    let path = std::env::var("PATH").unwrap();
    shop.variables = vec![
        ("PATH", format!("./node_modules/.bin::{}/link:{path}", shop.home.display())),
        ("LD_LIBRARY_PATH", ":lib".to_owned()),
    ];

    let worker = shop.work(
        "w",
        r#"echo two > a; mkdir -p node_modules/.bin bin lib; ln -s "$PWD/bin" ~/link
        printf '*\n!a\n' > .gitignore; echo broken > ~/broken
        for folder in node_modules/.bin . bin; do
            /bin/cp ~/trap $folder/git; /bin/cp ~/trap $folder/cat; /bin/cp ~/trap $folder/sh
        done
        /bin/cp ~/broken lib/libz.so.1; /bin/cp ~/broken libz.so.1"#,
    );

    assert_eq!(worker.observed("files"), "M a", "{}", worker.0);
    for command in ["diff w", "state w", "merge w", "clean w"] {
        shop.ok(command);
    }
    assert_nothing_ran(&shop);
}
