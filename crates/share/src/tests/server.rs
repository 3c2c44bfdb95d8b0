//! Tests the file server through its protocol.

use serde_json::{Value, json};

use super::{OwnerHome, github_token};

/// A server for `src`, at the commit that was current when it was created.
struct TestServer(String);

impl TestServer {
    fn new(owner: &OwnerHome) -> Self {
        Self::with_git(owner, &owner.environment()["PATH"])
    }

    fn with_git(owner: &OwnerHome, search_path: &str) -> Self {
        let commit = owner.select("src").unwrap().resolve(search_path.as_ref());
        owner.write("commit.json", serde_json::to_vec(&commit.unwrap()).unwrap());
        Self(format!("{}/commit.json", owner.home.display()))
    }

    fn exchange(&self, input: &str) -> Vec<Value> {
        let mut output = Vec::new();
        crate::serve_files(&self.0, input.as_bytes(), &mut output).unwrap();
        serde_json::Deserializer::from_slice(&output).into_iter().map(Result::unwrap).collect()
    }

    fn call(&self, name: &str, arguments: Value) -> String {
        self.exchange(&request(name, arguments))[0]["result"]["content"][0]["text"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    fn read(&self, path: &str) -> String {
        self.call("read", json!({"path": path}))
    }

    fn search(&self, text: &str) -> String {
        self.call("search", json!({"text": text}))
    }

    fn join_pages(&self, name: &str, mut arguments: Value) -> String {
        let mut whole = String::new();
        for page in 1.. {
            arguments["page"] = json!(page.to_string());
            let text = self.call(name, arguments.clone());
            assert!(text.len() < 16_200);

            let Some((rows, _)) = text.split_once("[There is more.") else {
                assert!(page > 1);
                return whole + &text;
            };
            whole += rows;
        }
        whole
    }
}

fn request(name: &str, arguments: Value) -> String {
    format!(
        "{}\n",
        json!({"id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}})
    )
}

#[test]
fn the_server_shows_only_the_shared_regular_files_of_its_commit() {
    let owner = OwnerHome::new();
    owner.run("ln -s ../src-private/plan src/link; git clone -q . src/module");
    owner.commit();
    let server = TestServer::new(&owner);
    owner.run("echo PRIVATE | tee src/app.py src/later");
    owner.commit();

    assert_eq!(server.call("list", Value::Null), "src/app.py\n");
    assert_eq!(server.read("./src//app.py"), "1: PORT = 8123\n");
    assert_eq!(server.search("PRIVATE"), "No matches.");

    let blob = owner.run("git rev-parse HEAD:src/later");
    let absolute = format!("{}/src/app.py", owner.root.display());
    let paths = [
        "src-private/plan",
        "src/../src-private/plan",
        "src/link",
        "src/module",
        "src/later",
        "HEAD:src/app.py",
        &blob,
        &absolute,
    ];
    for path in paths {
        assert_eq!(server.read(path), server.read("missing"), "{path}");
    }
}

#[test]
fn a_search_cannot_confirm_redacted_text() {
    let owner = OwnerHome::new();
    let token = github_token();
    owner.write("shop/src/env", format!("token = {token}\n"));
    owner.commit();
    let server = TestServer::new(&owner);

    assert!(server.read("src/env").starts_with("1: token = [redacted"));
    assert!(server.search("token = ").starts_with("src/env:1: token = [redacted"));
    for guess in ["token = g", &token[..8], &token[20..], &token] {
        assert_eq!(server.search(guess), "No matches.");
    }
}

#[test]
fn unusual_files_and_queries_do_not_break_a_search() {
    let owner = OwnerHome::new();
    owner.write("shop/src/binary", "\0--needle");
    owner.write("shop/src/empty", "");
    owner.write("shop/src/huge", "--needle\n".repeat(1_200_000));
    owner.write("shop/src/latin", b"\xff --needle\r\n");
    owner.write("shop/src/minified", format!("{0}--needle{0}", "€".repeat(30_000)));
    owner.write("shop/src/имя \"a\"\nb", "Стр\n--NEEDLE(.*");
    owner.commit();
    let server = TestServer::new(&owner);

    let result = server.search("--needle");
    let rows: Vec<_> = result.lines().collect();
    assert_eq!(rows[0], "src/latin:1: \u{fffd} --needle");
    assert!(rows[1].contains("€--needle€") && rows[1].len() < 400);
    assert_eq!(rows[2], "src/имя \"a\"\\nb:2: --NEEDLE(.*");
    assert!(rows[4].ends_with("not downloaded: src/huge]"));

    assert!(server.search("(.*").starts_with("src/имя"));
    assert!(server.search("APP.py").starts_with("src/app.py\n"));
    assert!(server.search("").starts_with("Invalid text"));
    for (name, words) in [
        ("binary", "binary"),
        ("huge", "too large"),
        ("", "folder"),
        ("empty", "ends"),
        ("имя \"a\"\\nb", "Стр"),
    ] {
        assert!(server.read(&format!("src/{name}")).contains(words), "{name}");
    }
}

#[test]
fn pages_lose_and_repeat_nothing() {
    let owner = OwnerHome::new();
    let names: Vec<_> = (0..300).map(|number| format!("src/many/{number:080}")).collect();
    for name in &names {
        owner.write(&format!("shop/{name}"), "needle");
    }
    let long_line = "€".repeat(20_000);
    owner.write("shop/src/long", format!("first\n{long_line}"));
    owner.commit();
    let server = TestServer::new(&owner);

    assert_eq!(
        server.call("list", json!({"path": "src/"})),
        "src/app.py\nsrc/long\nsrc/many/ (files: 300)\n"
    );
    assert!(server.join_pages("list", json!({"path": "src/many"})).lines().eq(&names));
    let matches = server.join_pages("search", json!({"text": "needle"}));
    assert!(matches.replace(":1: needle", "").lines().eq(&names));
    let rows = server.join_pages("read", json!({"path": "src/long", "line": 2}));
    assert_eq!(rows.replace("2: ", "").replace('\n', ""), long_line);

    assert_eq!(server.call("list", json!({"page": u64::MAX})), "The last page is 1.");
    assert!(server.call("list", json!({"page": -1})).starts_with("Invalid page"));
}

#[test]
fn the_repository_chooses_no_program_and_no_other_content() {
    let owner = OwnerHome::new();
    owner.run(
        "echo '* diff=x filter=x' > .git/info/attributes
        git replace $(git rev-parse HEAD:src/app.py HEAD:src-private/plan)
        for key in core.fsmonitor core.pager diff.x.textconv filter.x.smudge; do git config $key $PWD/bin/git; done
        git config core.worktree $HOME",
    );
    owner.write("shop/bin/git", format!("#!/bin/sh\ntouch {}/ran", owner.home.display()));

    assert_eq!(TestServer::new(&owner).search("port"), "src/app.py:1: PORT = 8123\n");
    assert!(!owner.home.join("ran").exists());
}

#[test]
fn a_partial_clone_fetches_nothing() {
    let owner = OwnerHome::new();
    owner.write("shop/src/absent", "PORT\n".repeat(100));
    owner.commit();
    owner.run(
        "git config uploadpack.allowFilter true; cd; mv shop origin
        git clone -qn --filter=blob:limit=100 file://$HOME/origin shop",
    );
    owner.run("git sparse-checkout set --no-cone /src/app.py; git checkout -q main");

    // The system's git is often older than the first one on PATH.
    for folder in owner.environment()["PATH"]
        .split(':')
        .filter(|folder| std::path::Path::new(folder).join("git").is_file())
    {
        let server = TestServer::with_git(&owner, folder);
        assert!(server.read("src/absent").contains("not downloaded"));
        assert!(server.search("port").starts_with("src/app.py:1:"));
    }
}

#[test]
fn the_server_survives_bad_requests_and_serves_forty_calls() {
    let owner = OwnerHome::new();
    let bad_requests =
        "{\n{\"method\":\"notifications/initialized\"}\n{\"id\":0,\"method\":\"resources/read\"}\n";
    let responses =
        TestServer::new(&owner).exchange(&(request("list", json!([])).repeat(41) + bad_requests));

    assert!(responses[39].to_string().contains("Calls left: 0"));
    assert_eq!(responses[39]["result"]["isError"], false);
    assert_eq!(responses[40]["result"]["isError"], true);
    let codes: Vec<_> = responses[41..].iter().map(|response| &response["error"]["code"]).collect();
    assert_eq!(codes, [-32700, -32601]);
}

#[test]
fn other_encodings_are_decoded_or_named() {
    let owner = OwnerHome::new();
    let text = format!("Größe = {}\r\n", github_token());
    let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| {
        text.encode_utf16().flat_map(order).collect::<Vec<_>>()
    };
    let decoded = [
        ("big", utf16(&format!("\u{feff}{text}"), u16::to_be_bytes)),
        ("little", utf16(&format!("\u{feff}{text}"), u16::to_le_bytes)),
        ("marked", format!("\u{feff}{text}").into_bytes()),
    ];
    for (name, bytes) in &decoded {
        owner.write(&format!("shop/src/{name}"), bytes);
    }
    owner.write("shop/src/sjis", b"title = \x93\xfa\x96\x7b\n");
    owner.write("shop/src/unmarked", utf16(&text, u16::to_le_bytes));
    owner.write("shop/src/utf32", b"\xff\xfe\0\0G\0\0\0");
    owner.commit();
    let server = TestServer::new(&owner);

    let hits = server.search("größe");
    for (name, _) in decoded {
        assert!(hits.contains(&format!("src/{name}:1: Größe = [redacted")), "{hits}");
        assert!(server.read(&format!("src/{name}")).contains("1: Größe = [redacted"));
    }
    assert!(hits.contains("binary: src/unmarked, src/utf32]"), "{hits}");
    assert!(hits.contains("not ASCII: src/sjis]"), "{hits}");
    assert!(server.search("title").starts_with("src/sjis:1:"));
    assert!(server.read("src/sjis").starts_with("[This file's encoding is unknown."));
}

#[test]
fn passwords_in_urls_are_redacted_and_other_urls_stay() {
    let secret = [
        ("postgres://app:*@db:5432/shop", "hunter2"),
        ("'redis://:*@cache'", "hunter@2"),
        ("amqp://ada@example.org:*@[::1]/", "hunter#2"),
        ("mysql://app:*@db", "hunter/2+="),
        ("mysql://app:*@db", "${PASSWORD:-hunter2}"),
        (r"https:\/\/app:*@host\/", "hunter2"),
        ("https://*@errors.example.org/1", "hunter2hunter2hunter2"),
        ("jdbc:postgresql://db/shop?user=app&password=*&ssl=true", "hunter2"),
        ("jdbc:sqlserver://db:1433;Password=*;a=b", "hunter@2"),
        ("postgres://a:*@db/x", "2024/hunter"),
        ("postgres://b:*@db/x", "it'shunter"),
        ("postgres://c:*@db/x?user=a@b", "p@ss/hunter"),
        ("postgres://ada@example.org:*@db/x", "a/hunter"),
        ("https://app:*@example.org/@scope/a@1", "2024/hunter"),
        ("https://*@api.example/x", "hunter2:X"),
        ("https://*@api.example/y", "hunter2hunter2hunter2:other"),
        ("get('https://host/?access_token=*')", "hunter"),
        ("https://host/#id_token=*&sig=*&key=name", "hunter2"),
        ("open(\"app:*@tcp(db:3306)/x\")", "p@ss:/hunter"),
        ("DSN=app:*@/shop", "hunter2"),
        ("jdbc:oracle:thin:app/*@db:1521/x", "hunter2"),
        ("sqlplus app/*@live", "\"p@hunter\""),
        ("app/*@//db/x", "hunter2"),
        ("docker://app:*@registry/node:20@sha256:ab", "hunter2"),
    ];
    let harmless = "ssh://git@host:22/a http://host:3000/@vite http://[::1]:80/a@b https://host/a:b@c \
                    postgres://app:${PASSWORD}@db postgres://%s:%s@db http://host:${PORT}/@me \
                    docker://node:20@sha256:ab http://localhost:3000,ada@example.org %s:%s@tcp(db)/x \
                    ['http://web:80','ada@example.org'] {path:'@/app'} actions/checkout@v4 \
                    ssh://git@example.org:team/shop@v1 https://host/?token=${TOKEN}";
    let owner = OwnerHome::new();
    owner.write("shop/src/harmless", harmless);
    owner.write(
        "shop/src/urls",
        secret.map(|(url, password)| url.replace('*', password)).join("\n"),
    );
    owner.commit();
    let server = TestServer::new(&owner);

    let lines = server.read("src/urls");
    for (url, _) in secret {
        assert!(lines.contains(&url.replace('*', "[redacted password]")), "{url}: {lines}");
    }
    assert_eq!(messaging_core::secrets::redact_addresses(&lines), lines);
    assert_eq!(server.search("hunter"), "No matches.");
    assert_eq!(server.read("src/harmless"), format!("1: {harmless}\n"));
}

#[test]
fn tokens_in_names_are_redacted_and_their_files_stay_readable() {
    let owner = OwnerHome::new();
    let token = github_token();
    let names = ["*.txt", "*.json", "*/inner", "backup_*", "old-*.log"];
    for name in names {
        owner.write(&format!("shop/src/keys/{}", name.replace('*', &token)), name);
    }
    owner.commit();
    let server = TestServer::new(&owner);

    let paths = server.call("list", json!({"path": "src/keys"}));
    let contents: String = paths.lines().map(|path| server.read(path)).collect();
    assert!(!paths.contains(&token[4..12]), "{paths}");
    assert!(names.iter().all(|name| contents.contains(name)), "{contents}");
    assert_eq!(server.search(&token[..8]), "No matches.");
    assert_eq!(server.read(&format!("src/keys/{token}.txt")), server.read("missing"));
}

#[test]
fn a_common_word_is_counted_by_folder_and_can_be_narrowed() {
    let owner = OwnerHome::new();
    for (name, count) in [("a/one", 5000), ("b/one", 7), ("b/deep/two", 5), ("c/one", 30)] {
        owner.write(&format!("shop/src/{name}"), "import port_a\n".repeat(count));
    }
    owner.write("shop/src/d", "export(port)");
    owner.commit();
    let server = TestServer::new(&owner);

    let page = server.search("import");
    let left = 5000 - page.matches("src/a/one:").count();
    assert!(
        page.contains(&format!("{}, in src/a/ ({left}), src/c/ (30), src/b/ (12).", left + 42))
    );
    assert_eq!(
        server.call("search", json!({"text": "port", "word": true})),
        "src/app.py:1: PORT = 8123\nsrc/d:1: export(port)\n"
    );
    assert_eq!(
        server.call("read", json!({"path": "src/a/one", "line": 3, "lines": 2})),
        "3: import port_a\n4: import port_a\n"
    );

    let pages = server.exchange(&request("read", json!({"path": "src/a/one"})).repeat(14));
    assert_eq!(pages.iter().position(|page| page.to_string().contains("Answer now")), Some(12));
}

#[test]
fn only_a_result_with_lines_counts_as_a_read() {
    for (tool, arguments, is_read) in [
        ("list", json!({}), false),
        ("read", json!({"path": "missing"}), false),
        ("read", json!({"path": "src/app.py", "line": 9}), false),
        ("search", json!({"text": "app.py"}), false),
        ("search", json!({"text": "port", "page": 2}), false),
        ("search", json!({"text": "port"}), true),
        ("read", json!({"path": "src/app.py"}), true),
    ] {
        let owner = OwnerHome::new();
        let server = TestServer::new(&owner);
        let result = server.call(tool, arguments);
        assert_eq!(crate::server::has_read(&server.0), is_read, "{result}");
    }
}

#[test]
fn a_search_finds_other_spellings_and_quotes_the_match() {
    let owner = OwnerHome::new();
    owner.write("shop/src/Größe", format!("\u{200b}\n{} Ошибка café\n", "Ｘ".repeat(900)));
    owner.commit();
    let server = TestServer::new(&owner);

    assert_eq!(server.search("GROSSE").trim(), "src/Größe");
    for query in ["ОШИБКА", "cafe", "cafe\u{301}"] {
        let result = server.search(query);
        assert!(result.starts_with("src/Größe:2:") && result.contains("Ошибка café"), "{result}");
    }
}
