//! Describes a failed request or file operation in one line: its innermost cause, the request, and a remedy.

use std::error::Error;

use reqwest::Url;

use crate::proxy::proxy_for;
use crate::terms::term;

/// Limits each text that comes from a service or a library.
const MAX_CHARS: usize = 400;
/// The start of a query or of a SAS signature: plain, and escaped for URLs, HTML and JSON.
const QUERY_MARKS: [&str; 9] = ["?", "%3f", "&#63;", "&#x3f;", "\\u003f", "sig=", "sig%", "sig&", "sig\\"];

/// Returns the description of `error`. It never contains a URL's query, which may hold a signature.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    let chain: Vec<_> = std::iter::successors(Some(error), |&error| error.source()).map(ToString::to_string).collect();
    let (outer, innermost) = (&chain[0], &chain[chain.len() - 1]);
    let rejection = chain.iter().find_map(|text| rejection(text));
    let cause = rejection.clone().unwrap_or_else(|| one_line(innermost));
    let request = chain.iter().find_map(|text| request(text));
    let text = match &request {
        Some((method, url)) => {
            let proxy = proxy_for(url).map(|(variable, _)| format!(" through the proxy in {variable}")).unwrap_or_default();
            format!("{cause} ({method} {}{}{proxy})", url.origin().ascii_serialization(), one_line(url.path()))
        }
        None if rejection.is_some() => cause.clone(),
        None if one_line(outer).contains(&cause) => one_line(outer),
        None => format!("{cause} ({})", one_line(outer)),
    };
    match remedy(&cause, outer, request.as_ref().map(|(_, url)| url)) {
        Some(remedy) => format!("{text}; {remedy}"),
        None => quorate_client::trust::with_remedy(&text),
    }
}

/// Removes a URL's query from `word`. An error page may repeat the URL, escaped or only in part.
fn without_query(word: &str) -> &str {
    let lowercase = word.to_ascii_lowercase();
    let starts = QUERY_MARKS.iter().filter_map(|mark| lowercase.find(mark).filter(|at| at + mark.len() < word.len()));
    &word[..starts.min().unwrap_or(word.len())]
}

fn one_line(text: &str) -> String {
    text.split_whitespace().map(without_query).collect::<Vec<_>>().join(" ").chars().take(MAX_CHARS).collect()
}

/// Returns the code and the message of an XML error response in `text`.
fn rejection(text: &str) -> Option<String> {
    let tag = |name: &str| Some(one_line(text.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0));
    Some(format!("request rejected with {}: {}", tag("Code")?, tag("Message").as_deref().unwrap_or("no reason given")))
}

/// Returns the method and the URL, which `object_store` exposes only in the text of an error.
fn request(text: &str) -> Option<(&str, Url)> {
    text.split("Error performing ").skip(1).find_map(|rest| {
        let mut words = rest.split(' ');
        Some((words.next()?, Url::parse(words.next()?).ok().filter(Url::has_host)?))
    })
}

fn remedy(cause: &str, outer: &str, url: Option<&Url>) -> Option<&'static str> {
    let has_path = |start: &str| url.is_some_and(|url| url.path().starts_with(start));
    let is_listing = url.and_then(Url::query).is_some_and(|query| query.contains("list-type=") || query.contains("comp=list"));
    Some(if has_path("/latest/api/token") || has_path("/latest/meta-data/") {
        term(
            "the instance's role is unavailable, so set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_SHARED_CREDENTIALS_FILE \
             or AWS_PROFILE",
            "the node's role is unavailable, so set credentialsSecretRef or a workload identity",
        )
    } else if cause.contains("UnknownIssuer") {
        term("set QUORATE_STORE_CA to the file of the store's CA", "add the store's CA to its Secret as ca.crt")
    } else if cause.contains("InvalidContentType") {
        "the TLS handshake got a response that is not TLS, so check whether the endpoint needs http://"
    } else if cause.contains("NoSuchBucket") || (is_listing && outer.contains("status code: 404")) {
        "check the bucket, and that the endpoint does not include the bucket's name"
    } else if cause.contains("AccessDenied") {
        "the permissions that backups need are in docs/backup.md"
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store_error(text: &str) -> String {
        describe(&object_store::Error::Generic { store: "S3", source: text.into() })
    }

    #[test]
    fn response_is_reduced_to_its_code_and_message() {
        let response = "Client error with status 403 Forbidden: <?xml version=\"1.0\"?>\n<Error><Code>SignatureDoesNotMatch</Code>\
            <Message>The signature does not match.</Message><StringToSign>41 57</StringToSign></Error>";
        let expected = "request rejected with SignatureDoesNotMatch: The signature does not match.";
        assert_eq!(store_error(response), expected);
        assert_eq!(crate::io("store")(std::io::Error::other(response)).to_string(), format!("store: {expected}"));
        let request = format!("Error performing GET http://127.0.0.1:1/b/x?sig=SECRET in 1ms - {response}");
        assert_eq!(store_error(&request), format!("{expected} (GET http://127.0.0.1:1/b/x)"));
    }

    #[test]
    fn query_that_a_response_repeats_is_removed() {
        for url in [
            "http://host/c?sv=1&amp;sig=SECRET",
            "/c?WebIdentityToken=SECRET",
            "%2Fc%3Fsv%3D1%26sig%3DSECRET",
            "/c&#x3F;sv&#x3D;1&amp;sig&#x3D;SECRET",
            "sv=1&sig=SECRET",
            "sv\\u003d1\\u0026sig\\u003dSECRET",
        ] {
            for page in [format!("<p>{url} is blocked. Why?</p>"), format!("<Code>X</Code><Message>{url} is blocked</Message>")] {
                let text = store_error(&page);
                assert!(text.contains("is blocked") && !text.contains("SECRET"), "{text}");
            }
        }
    }

    #[test]
    fn cause_survives_a_long_context() {
        assert_eq!(store_error("error sending\n  request"), "Generic S3 error: error sending request");
        let error = object_store::Error::NotFound { path: "x".repeat(1000), source: "the cause".into() };
        let text = describe(&error);
        assert!(text.starts_with("the cause (") && text.len() < 2 * MAX_CHARS, "{text}");
    }
}
