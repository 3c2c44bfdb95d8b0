//! The padding extension: its sizes, and padded envelopes that any receiver opens.

use messaging_core::code::Code::InvalidRequest;
use serde_json::json;

use super::builder::{VectorFileBuilder, VectorWriteError};
use super::envelope_fixture::{EnvelopeVectorFixture, MESSAGE, mail};

const SIZES: [(u32, u32); 12] = [
    (1, 512),
    (512, 512),
    (513, 768),
    (768, 768),
    (4_097, 4_352),
    (8_193, 8_704),
    (10_000, 10_240),
    (32_769, 34_816),
    (65_537, 67_584),
    (131_073, 135_168),
    (516_097, 524_288),
    (524_288, 524_288),
];

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new(
        "Extension: padded sizes, and padded envelopes (section 5, Padding).",
    );
    let mut cast = EnvelopeVectorFixture::new(&mut book)?;
    for (length, size) in SIZES {
        book.expect_result(
            format!("size: {length}"),
            "padded_length",
            json!({"length": length}),
            json!(size),
        )?;
    }

    let short = mail(json!([{"text": "hi"}]));
    for (name, kind, payload) in [
        ("a receipt", "receipt", json!({"ref": MESSAGE, "stage": "read"})),
        ("a short message", "message", short.clone()),
        (
            "a text of 300 characters and 600 bytes",
            "message",
            mail(json!([{"text": "\u{e9}".repeat(300)}])),
        ),
    ] {
        let fields = cast.fields(kind, None, None);
        let input = cast.seal_input(fields, payload.clone(), &cast.ada.clone());
        let envelope = EnvelopeVectorFixture::sealed_by("padded_seal", &input)?;
        book.record_result(format!("seal: {name}"), "padded_seal", input)?;
        book.expect_result(
            format!("receive: {name}"),
            "envelope_receive",
            cast.receive_input(&envelope),
            payload,
        )?;
    }

    let mut fields = cast.fields("message", None, None);
    fields["class"] = json!("contact");
    let odd = cast.forged(fields.clone(), format!("{short}   ").into_bytes())?;
    let zeros = cast.forged(fields, format!("{short}\0\0\0").into_bytes())?;
    book.expect_result(
        "open: any number of spaces",
        "envelope_open",
        cast.open_input(&odd),
        short,
    )?;
    book.expect_refusal(
        "open: zeros instead of spaces",
        "envelope_open",
        cast.open_input(&zeros),
        InvalidRequest,
    )?;
    Ok(book)
}
