//! Decodes the text that users hand over: UTF-8, or what a byte order mark announces.

use std::io;

/// Decodes `bytes`, and drops a byte order mark.
///
/// # Errors
/// `InvalidData` if they are not valid text.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    match decode_lossy(bytes) {
        (text, false) => Ok(text),
        (text, true) => {
            let line = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default().matches('\n').count() + 1;
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("line {line} is not UTF-8: save the file as UTF-8")))
        }
    }
}

/// Decodes a PEM file. Only its blocks matter, so the text between them may have any encoding.
pub fn decode_pem(bytes: &[u8]) -> Vec<u8> {
    decode_lossy(bytes).0.into_bytes()
}

/// Returns the text, and whether it has replacements for malformed bytes.
fn decode_lossy(bytes: &[u8]) -> (String, bool) {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    (text.into_owned(), is_malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_text_is_decoded_and_other_bytes_are_rejected_with_their_line() {
        let text = "name: m\u{fc}\u{1f5dd}\r\n";
        let units = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for (mark, rest) in [
            (&b""[..], text.as_bytes().to_vec()),
            (&b"\xef\xbb\xbf"[..], text.as_bytes().to_vec()),
            (&b"\xff\xfe"[..], units(u16::to_le_bytes)),
            (&b"\xfe\xff"[..], units(u16::to_be_bytes)),
        ] {
            assert_eq!(decode(&[mark, &rest].concat()).unwrap(), text, "{mark:x?}");
        }
        for (broken, line) in [(&b"\xff\xfea"[..], "line 1 "), (b"\xff\xfe\x00\xd8", "line 1 "), (b"a\nm\xfc\n", "line 2 ")] {
            assert!(decode(broken).unwrap_err().to_string().starts_with(line));
        }
    }
}
