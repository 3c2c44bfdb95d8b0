//! Shows the model the pictures that its own person, or another of their agents, has sent.
//! Spec: §11 "read"
//!
//! Other people's pictures are only listed, because no fence can mark the text in a picture as theirs.

use messaging_core::b64;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_core::random::Random;
use messaging_ipc::shapes::{A2aObject, Content};
use serde_json::{Map, Value};

use crate::link::{AgentLink, ToolSession};
use crate::{AgentTools, notes};

/// The largest picture that every model's API accepts: 5 MiB of base64.
const MAX_BYTES: u64 = (5 << 20) / 4 * 3;

/// A picture for the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolPicture {
    /// Its media type, by its first bytes.
    pub media_type: &'static str,
    /// Its bytes, in standard base64.
    pub base64: String,
}

impl ToolPicture {
    /// Returns `None` for other content, which a model's API would refuse in this request and in each later one.
    fn of(bytes: &[u8]) -> Option<Self> {
        let media_type = match bytes {
            [0x89, b'P', b'N', b'G', b'\r', b'\n', 0x1a, b'\n', ..] => "image/png",
            [0xff, 0xd8, 0xff, ..] => "image/jpeg",
            [b'G', b'I', b'F', b'8', ..] => "image/gif",
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "image/webp",
            _ => return None,
        };
        Some(Self { media_type, base64: b64::encode_standard(bytes) })
    }
}

/// Whether a part's name says that it is a picture.
fn is_picture(part: &Map<String, Value>) -> bool {
    let name = part.get("filename").and_then(Value::as_str).unwrap_or_default().to_lowercase();
    [".png", ".jpg", ".jpeg", ".gif", ".webp"].iter().any(|ending| name.ends_with(ending))
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Loads a message's pictures. Also returns a note for the model, if there are any.
    pub(crate) async fn load_pictures(
        &self,
        session: &ToolSession,
        id: Ulid,
        message: &A2aObject,
    ) -> (Vec<ToolPicture>, Option<&'static str>) {
        let mut pictures = Vec::new();
        let mut note = None;
        for (content, part) in message.parts().filter(|(_, part)| is_picture(part)) {
            let bytes = match (StoredFile::of_part(part), content) {
                (Some(file), _) if file.size > MAX_BYTES => None,
                (Some(_), _) if self.are_files_late(session, id).await => {
                    return (pictures, Some(notes::FILES_LATE));
                }
                (Some(file), _) => self.link().load(file).await.ok(),
                (None, Content::Raw(raw)) => b64::decode_standard(raw).ok(),
                (None, _) => None,
            };
            match bytes.as_deref().and_then(ToolPicture::of) {
                Some(picture) => {
                    pictures.push(picture);
                    note.get_or_insert(notes::PICTURES);
                }
                None => note = Some(notes::PICTURE_NOT_SHOWN),
            }
        }
        (pictures, note)
    }
}
