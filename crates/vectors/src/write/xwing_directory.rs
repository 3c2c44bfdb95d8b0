//! `extension-xwing-directory.json`: marked keys statements and their companions.

use messaging_core::code::Code;
use messaging_core::directory::{KeysSeq, StatementDraft, XWingCompanion, testing};
use messaging_core::ids::Hash;
use messaging_core::time::Ms;
use messaging_core::xwing::XWingSecret;
use serde_json::{Value, json};

use super::builder::{VectorFileBuilder, VectorWriteError, or_write_error, text};

const MARK: u64 = 1 << 24;
const SELECT: &str = "xwing_companion_select";

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new("Extension: X-Wing keys in a key directory (15.4).");
    let ada = book.add_identity("ada", 1).signing;
    let ben = book.add_identity("ben", 2).signing;
    let secret = XWingSecret::from_seed([0x31; 32]);
    let key = secret.public();

    let person = testing::person("ada");
    let sign_statement = |seq| {
        let realm = Hash::from_bytes(&[7; 32]);
        let draft = StatementDraft {
            realm,
            person: &person,
            enc: *secret.x25519_half().public(),
            seq: KeysSeq(seq),
            ts: Ms(1_800_000_000_000),
        };
        or_write_error("statement", draft.sign(&ada))
    };
    let marked = sign_statement(MARK)?;
    let sign_companion = |by| {
        or_write_error(
            "companion",
            XWingCompanion::sign(&marked, &key, by).map(|companion| json!(companion)),
        )
    };

    let signing = |seed: [u8; 32]| json!({"statement": marked, "xwingKey": text(&seed), "seed": text(&*ada.seed())});
    book.record_result("sign: a companion", "xwing_companion_sign", signing(*secret.seed()))?;
    book.expect_refusal(
        "sign: enc is not the key's X25519 half",
        "xwing_companion_sign",
        signing([0x32; 32]),
        Code::InvalidRequest,
    )?;

    let companion = sign_companion(&ada)?;
    let shared = book.share("companion", companion.clone());
    for (seq, selected) in
        [(MARK, Some(key.encode())), (0, None), (MARK - 1, None), (MARK + 1, None)]
    {
        let input = json!({"statement": sign_statement(seq)?, "companion": shared});
        book.expect_result(
            format!("select: seq {seq}"),
            SELECT,
            input,
            json!({"xwing": selected}),
        )?;
    }

    let changed = |member: &str, value: Value| {
        let mut changed = companion.clone();
        changed[member] = value;
        changed
    };
    for (name, seq, companion, code) in [
        ("an empty companion", MARK, json!({}), Code::InvalidRequest),
        ("an earlier statement's companion", 2 * MARK, shared, Code::BindingInvalid),
        ("another device's signature", MARK, sign_companion(&ben)?, Code::BindingInvalid),
        ("another key", MARK, changed("mlkem", json!(text(&[0; 1_184]))), Code::BindingInvalid),
        ("a short key", MARK, changed("mlkem", json!(text(&[0; 32]))), Code::InvalidRequest),
        ("an unknown member", MARK, changed("more", json!(1)), Code::InvalidRequest),
    ] {
        let input = json!({"statement": sign_statement(seq)?, "companion": companion});
        book.expect_refusal(format!("select: {name}"), SELECT, input, code)?;
    }
    Ok(book)
}
