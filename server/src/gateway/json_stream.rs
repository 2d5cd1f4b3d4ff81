//! Splits a request body into the JSON objects that follow each other in it.

use bytes::Bytes;
use tonic::Status;

use crate::net::BodyReader;

/// Returns the next object, or `None` at the end of the body or if the object exceeds `limit`. The
/// object is not validated.
pub(super) async fn next_object(body: &mut BodyReader, limit: usize) -> Result<Option<Bytes>, Status> {
    if !body.wait_for_message(u8::is_ascii_whitespace).await? {
        return Ok(None);
    }
    let mut scanner = Scanner::default();
    let object = body.read(limit.saturating_add(1), move |bytes| scanner.find_end(bytes)).await?;
    Ok(Some(object).filter(|object| object.len() <= limit))
}

/// Looks at each byte once, however the body is split into chunks.
#[derive(Default)]
struct Scanner {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Scanner {
    /// Returns how many of `bytes` complete the object. Input that is no object ends at its first byte.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        for (at, byte) in bytes.iter().enumerate() {
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' if self.is_in_string => self.is_escaped = true,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => {}
                b'{' => self.depth += 1,
                b'}' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            if self.depth == 0 {
                return Some(at + 1);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[tokio::test]
    async fn objects_are_found_however_the_body_is_split() {
        let objects = [r#"{"a":{"b":"}\"{"},"c":[{}]}"#, "{}", r#"{"d":"\\"}"#];
        let text = format!(" {}\r\n{}{}\n", objects[0], objects[1], objects[2]);
        for size in 1..=text.len() {
            let chunks: Vec<_> = text.as_bytes().chunks(size).map(|chunk| Ok::<_, Status>(chunk.to_vec())).collect();
            let mut body = BodyReader::new(Bytes::new(), Some(Body::from_stream(tokio_stream::iter(chunks))));
            for object in objects {
                assert_eq!(next_object(&mut body, 100).await.unwrap().unwrap(), object, "chunks of {size}");
            }
            assert_eq!(next_object(&mut body, 100).await.unwrap(), None);
        }
    }
}
