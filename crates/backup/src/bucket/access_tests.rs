//! Tests of identities, CAs and the errors of requests. All requests stay on the loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use rustls::pki_types::PrivateKeyDer;

use super::tests::{locate, settings, value};
use super::*;
use crate::standin::Standin;

const KEYS: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "SECRET"), ("AWS_EC2_METADATA_DISABLED", "true")];

/// A home directory with the files of the AWS tools.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        std::fs::create_dir(home.path(".aws")).unwrap();
        let keys = |id: &str| format!("aws_access_key_id = {id}\r\nAWS_Secret_Access_Key=SECRET#;=\r\n");
        let (default, other, role) = (keys("default"), keys("other"), keys("source"));
        home.write(
            ".aws/credentials",
            &format!(
                "\u{feff}# comment\n[default]\n{default}[Other]\n{other}aws_session_token = token\n[role]\n{role}\
                 [half]\naws_access_key_id = SECRET\n"
            ),
        );
        home.write(
            ".aws/config",
            &format!(
                "[profile Other]\nregion = north\nendpoint_url = http://127.0.0.1:1\ns3 =\n  max_queue_size = 1\n\
                 [profile configured]\n{}[profile role]\nrole_arn = arn\n[profile sso]\nsso_session = s\n\
                 [profile process]\ncredential_process = print SECRET\n",
                keys("configured")
            ),
        );
        home
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().into()
    }

    fn write(&self, name: &str, text: &str) -> String {
        std::fs::write(self.path(name), text).unwrap();
        self.path(name)
    }
}

/// Lists the bucket at `endpoint` without retries.
async fn list(endpoint: &str, variables: &[(&str, &str)]) -> Result<(), String> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let settings = settings(&format!("s3://b?endpoint={endpoint}"), variables).map_err(|error| error.to_string())?;
    let service = settings.connect(ClientOptions::new(), RetryConfig { max_retries: 0, ..RetryConfig::default() }).unwrap();
    service.list_with_delimiter(None).await.map(drop).map_err(|error| Error::from(error).to_string())
}

/// Serves an empty listing with a new certificate for `host`. Returns the endpoint and the certificate.
fn serve_tls(host: &str) -> (String, String) {
    let issued = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(issued.signing_key.serialize_der().into());
    let config = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![issued.cert.der().clone()], key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("https://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut stream = rustls::StreamOwned::new(rustls::ServerConnection::new(config.clone()).unwrap(), socket);
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 19\r\n\r\n<ListBucketResult/>");
            }
        }
    });
    (endpoint, issued.cert.pem())
}

#[track_caller]
fn assert_names(error: &str, expected: &[&str]) {
    let is_clean = !error.contains("SECRET#") && !error.contains(" SECRET") && !error.contains("Secret");
    assert!(is_clean && expected.iter().all(|word| error.contains(word)), "{expected:?}: {error}");
}

#[test]
fn identity_follows_the_order_of_the_aws_tools() {
    let home = Home::new();
    let (path, file) = (home.path(""), home.write("file", "[default] ; [x]\naws_access_key_id=file\naws_secret_access_key=s"));
    let read = |variables: &[(&str, &str)], key| value("s3://b", &[variables, &[("HOME", &path)]].concat(), key);
    let (profile, container) = (("AWS_PROFILE", "Other"), ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/role"));
    for (variables, expected) in [
        (&[][..], ""),
        (&[("AWS_PROFILE", "default")], "default"),
        (&[("AWS_DEFAULT_PROFILE", "configured")], "configured"),
        (&[("AWS_SHARED_CREDENTIALS_FILE", &file)], "file"),
        (&[("AWS_SHARED_CREDENTIALS_FILE", "~/file")], "file"),
        (&[("AWS_CONFIG_FILE", "/dev/null")], "default"),
        (&[profile, container], "other"),
        (&[profile, KEYS[0], KEYS[1]], "variable"),
        (&[profile, ("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")], ""),
        (&[("AWS_ACCESS_KEY", "alias"), ("AWS_SECRET_KEY", "s")], "alias"),
        (&[container, KEYS[2]], ""),
        (&[("AWS_SKIP_SIGNATURE", "true"), KEYS[2]], ""),
    ] {
        assert_eq!(read(variables, "access_key_id"), expected, "{variables:?}");
    }
    let others = ["secret_access_key", "token", "region", "endpoint"].map(|key| read(&[profile], key));
    assert_eq!(others, ["SECRET#;=", "token", "north", "http://127.0.0.1:1"]);
    assert_eq!(read(&[profile, ("AWS_REGION", "south")], "region"), "south");
    assert_eq!(read(&[profile, ("AWS_ENDPOINT_URL", "http://127.0.0.1:2")], "endpoint"), "http://127.0.0.1:2");
}

#[test]
fn unusable_identity_is_rejected_instead_of_acting_as_the_instance() {
    let home = Home::new();
    let (path, broken) = (home.path(""), home.write("broken", "[default\naws_secret_access_key = SECRET"));
    for (name, value, reason) in [
        ("AWS_PROFILE", "absent", "cannot find the profile absent"),
        ("AWS_PROFILE", "half", "cannot find aws_secret_access_key"),
        ("AWS_PROFILE", "role", "has role_arn"),
        ("AWS_PROFILE", "sso", "has sso_session"),
        ("AWS_PROFILE", "process", "has credential_process"),
        ("AWS_PROFILE", "a\nb", "line break"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/absent", "No such file"),
        ("AWS_SHARED_CREDENTIALS_FILE", &broken, "line"),
        ("AWS_CONFIG_FILE", "/absent", "No such file"),
        ("AWS_ACCESS_KEY_ID", "id", "without AWS_SECRET_ACCESS_KEY"),
        ("AWS_SECRET_KEY", "SECRET", "without AWS_ACCESS_KEY_ID"),
        ("AWS_SESSION_TOKEN", "SECRET", "without AWS_ACCESS_KEY_ID"),
        ("AWS_SECURITY_TOKEN", "SECRET", "without AWS_ACCESS_KEY_ID"),
        ("AWS_ROLE_ARN", "arn", "without AWS_WEB_IDENTITY_TOKEN_FILE"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token", "without AWS_ROLE_ARN"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1", "without"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/token", "without"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "SECRET", "not supported"),
        ("AWS_CREDENTIAL_FILE", "/file", "not supported"),
        ("AWS_EC2_INSTANCE_PROFILE_NAME", "name", "not supported"),
        ("AWS_EC2_METADATA_DISABLED", "True", "no other credentials"),
        ("AWS_EC2_METADATA_DISABLED", "perhaps", "true or false"),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "6", "IPv4 or IPv6"),
    ] {
        assert_names(&settings("s3://b", &[("HOME", &path), (name, value)]).err().expect(name).to_string(), &[name, reason]);
    }
}

#[test]
fn only_the_selected_identity_is_checked() {
    let home = Home::new();
    let (region, role) = (home.write("region", "[default]\nregion = north"), home.write("role", "[default]\nrole_arn = arn"));
    let pod = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1"), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/token")];
    let web = [("AWS_WEB_IDENTITY_TOKEN_FILE", "/token"), ("AWS_ROLE_ARN", "arn")];
    let instance = [("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1")];
    let no_files = [("AWS_CONFIG_FILE", "/dev/null"), ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null")];
    let resolve = |identity: &[(&str, &str)], others: &[(&str, &str)]| {
        let found =
            settings("s3://b?endpoint=http://127.0.0.1:1", &[identity, others].concat()).map_err(|error| error.to_string())?;
        Ok::<_, String>(found.variables.into_iter().map(|variable| variable.source).collect::<Vec<_>>())
    };
    for identity in [&KEYS[..], &web, &pod, &instance] {
        for others in [&[("AWS_CONFIG_FILE", &*region)][..], &no_files, &[("AWS_CA_BUNDLE", "/absent")]] {
            assert_eq!(resolve(identity, others), Ok(resolve(identity, &[]).unwrap()), "{others:?}");
        }
        assert_names(&resolve(identity, &[("AWS_PROFILE", "absent")]).unwrap_err(), &["cannot find the profile absent"]);
    }
    for (identity, other) in [
        (&KEYS[..], web[0]),
        (&KEYS, web[1]),
        (&KEYS, ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "host")),
        (&KEYS, ("AWS_CONFIG_FILE", &role)),
        (&KEYS, ("AWS_SHARED_CREDENTIALS_FILE", "/absent")),
        (&web, ("AWS_SESSION_TOKEN", "token")),
        (&pod, web[1]),
        (&pod, ("AWS_CONFIG_FILE", "/absent")),
    ] {
        assert_eq!(resolve(identity, &[other]), Ok(resolve(identity, &[]).unwrap()), "{other:?}");
    }
    assert_names(&resolve(&pod, &[("AWS_SHARED_CREDENTIALS_FILE", "/absent")]).unwrap_err(), &["No such file"]);
    assert_names(&resolve(&pod, &[("AWS_CONFIG_FILE", &role)]).unwrap_err(), &["has role_arn"]);
}

#[test]
fn profile_gives_the_region_and_the_s3_endpoint_to_keys_in_variables() {
    let home = Home::new();
    let services = "[services local]\ns3 =\n  endpoint_url = http://s3\nsqs =\n  endpoint_url = http://sqs\n[services none]";
    let file = |entries: &str| home.write("config", &format!("[default]\nregion = north\n{entries}\n{services}"));
    for (entries, expected) in [
        ("dynamodb =\n  endpoint_url = http://dynamodb\n  region = south", ""),
        ("endpoint_url = http://all\r\ndynamodb =\r\n\tendpoint_url = http://dynamodb", "http://all"),
        ("endpoint_url = http://all\ns3 =\n  endpoint_url = http://nested", "http://nested"),
        ("endpoint_url = http://all\nservices = local", "http://s3"),
        ("endpoint_url = http://all\nservices = none", "http://all"),
    ] {
        let variables = [KEYS[0], KEYS[1], ("AWS_CONFIG_FILE", &file(entries))];
        assert_eq!(["region", "endpoint"].map(|key| value("s3://b", &variables, key)), ["north", expected], "{entries}");
    }
    let variables = [KEYS[0], KEYS[1], ("AWS_CONFIG_FILE", &file("services = absent"))];
    assert_names(&settings("s3://b", &variables).err().unwrap().to_string(), &["services of the profile default"]);
}

#[test]
fn key_with_quotes_or_an_inline_comment_is_rejected_by_name() {
    let home = Home::new();
    for (id, secret, entry) in [
        ("id # prod", "s", "aws_access_key_id"),
        ("id;prod", "s", "aws_access_key_id"),
        ("\"id\"", "s", "aws_access_key_id"),
        ("id", "'SECRET#'", "aws_secret_access_key"),
        ("id", "SECRET# ; prod", "aws_secret_access_key"),
    ] {
        let file = home.write("file", &format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = {secret}"));
        let error = settings("s3://b", &[("AWS_SHARED_CREDENTIALS_FILE", &file)]).err().expect(id).to_string();
        assert_names(&error, &[entry, "quotes or an inline comment"]);
    }
    let error = settings("s3://b", &[("AWS_ACCESS_KEY_ID", "\"id\""), KEYS[1]]).err().unwrap().to_string();
    assert_names(&error, &["AWS_ACCESS_KEY_ID has quotes"]);
}

#[tokio::test]
async fn profile_signs_the_requests() {
    let (home, standin) = (Home::new(), Standin::default());
    list(&standin.serve().await, &[("HOME", &home.path("")), ("AWS_PROFILE", "Other"), KEYS[2]]).await.unwrap();
    let headers = &standin.asked()[0];
    assert_names(headers["authorization"].to_str().unwrap(), &["Credential=other/", "/north/"]);
    assert_eq!(headers["x-amz-security-token"], "token");
}

#[tokio::test]
async fn private_ca_is_trusted_by_each_setting() {
    let (home, (endpoint, pem)) = (Home::new(), serve_tls("127.0.0.1"));
    let (other_endpoint, other_pem) = serve_tls("other.invalid");
    let (file, other_file) = (home.write("ca.crt", &pem), home.write("other.crt", &other_pem));
    let with = async |endpoint: &str, variables: &[(&str, &str)]| list(endpoint, &[&KEYS, variables].concat()).await;
    for variable in [("AWS_CA_BUNDLE", file.as_str()), ("QUORATE_STORE_CA", &file), ("QUORATE_STORE_CA", &pem)] {
        with(&endpoint, &[variable]).await.unwrap();
    }
    with(&endpoint, &[("AWS_CA_BUNDLE", &other_file), ("QUORATE_STORE_CA", &pem)]).await.unwrap();
    assert_names(&with(&endpoint, &[]).await.unwrap_err(), &["UnknownIssuer", "QUORATE_STORE_CA"]);
    assert_names(&with(&other_endpoint, &[("AWS_CA_BUNDLE", &other_file)]).await.unwrap_err(), &["not valid for name"]);
    for (name, value, reason) in [
        ("AWS_CA_BUNDLE", "/absent", "No such file"),
        ("AWS_CA_BUNDLE", "/dev/null", "no PEM certificate"),
        ("AWS_CA_BUNDLE", &pem, "line break"),
        ("QUORATE_STORE_CA", "/absent", "No such file"),
        ("QUORATE_STORE_CA", "some\ntext", "no PEM certificate"),
    ] {
        assert_names(&with(&endpoint, &[(name, value)]).await.unwrap_err(), &[name, reason]);
    }
}

#[tokio::test]
async fn failed_request_names_its_cause_and_its_url() {
    const CLOSED: &str = "http://127.0.0.1:1";
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let not_found = async || (http::StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>");
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(not_found)).await });
    for (endpoint, expected) in [
        (CLOSED.into(), ["store: Connection refused", "(GET http://127.0.0.1:1/b)"]),
        (format!("https://{address}"), ["InvalidContentType", "needs http://"]),
        (format!("http://{address}/b"), ["NoSuchKey", "/b/b); check the bucket, and that the endpoint"]),
    ] {
        assert_names(&list(&endpoint, &KEYS).await.unwrap_err(), &expected);
    }
    let error = list(CLOSED, &[("AWS_EC2_METADATA_SERVICE_ENDPOINT", &format!("http://{address}/"))]).await.unwrap_err();
    assert_names(&error, &[&format!("{address}/latest/api/token"), "instance's role", "AWS_PROFILE"]);

    let home = Home::new();
    let token = ("AWS_WEB_IDENTITY_TOKEN_FILE", &*home.write("token", "SECRET"));
    let error = list(CLOSED, &[token, ("AWS_ROLE_ARN", "arn"), ("AWS_ENDPOINT_URL_STS", "https://127.0.0.1:2"), KEYS[2]]).await;
    assert_eq!(error.unwrap_err().split_once(") ").unwrap().1, "(POST https://127.0.0.1:2/)");
}

#[test]
fn files_are_those_of_the_selected_service() {
    let files = |location: &str, variables: &[(&str, &str)]| {
        let flags = StoreFlags { keys: Some("/keys".into()), ..locate(location).0 };
        let files = flags.files_in(&variables.iter().copied().collect());
        files.iter().map(|file| file.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    };
    let all = [
        ("HOME", "/h"),
        ("QUORATE_STORE_CA", "/ca\n"),
        ("AWS_CA_BUNDLE", "/bundle"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/aws"),
        ("GOOGLE_APPLICATION_CREDENTIALS", "/google"),
    ];
    assert_eq!(files("/folder", &all), "/keys");
    assert_eq!(files("az://c", &all), "/keys /ca");
    assert_eq!(files("s3://b", &all), "/keys /ca /bundle /h/.aws/config /aws");
    assert_eq!(files("gs://b", &all), "/keys /ca /google /h/.config/gcloud/application_default_credentials.json");
    assert_eq!(files("s3://b", &[all[0], ("QUORATE_STORE_CA", "-----BEGIN"), ("SSL_CERT_DIR", "/a:/b")]), "/keys /a /b");
}
