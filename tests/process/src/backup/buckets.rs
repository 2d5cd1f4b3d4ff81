//! Buckets on real servers of each protocol, started for a test and empty.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use object_store::ClientOptions;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;

use crate::backup::{PATIENCE, Place, Process, ask, loopback};

/// The name of each bucket.
const BUCKET: &str = "backups";
/// Credentials of the S3 server.
const S3_CREDENTIALS: (&str, &str) = ("testing", "testing-secret");
/// An account that asks nobody for a token. Without one the library would ask the machine's cloud.
const GOOGLE_ACCOUNT: &str = r#"{"disable_oauth": true, "client_email": "", "private_key": "", "private_key_id": ""}"#;
/// The account that Azurite has, and its key, which its documentation tells everybody.
const AZURE_ACCOUNT: (&str, &str) =
    ("devstoreaccount1", "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==");

/// A server of objects, with an empty bucket.
pub struct Bucket {
    _process: Process,
    /// The bucket.
    pub place: Place,
}

impl Bucket {
    /// Of the S3 protocol, by the server that S3_SERVER names. Each constructor panics if its variable is not set.
    pub async fn s3(folder: &Path) -> Self {
        let program = harness::required_path("S3_SERVER");
        let (objects, meta, endpoint) = (folder.join("objects"), folder.join("meta"), loopback());
        std::fs::create_dir_all(objects.join(BUCKET)).expect("a bucket");
        std::fs::create_dir_all(&meta).expect("a folder");
        let mut command = Command::new(program);
        command
            .env("ROOT_ACCESS_KEY", S3_CREDENTIALS.0)
            .env("ROOT_SECRET_KEY", S3_CREDENTIALS.1)
            .args(["--port", address(&endpoint), "posix", "--sidecar"])
            .arg(&meta)
            .arg(&objects);
        let process = serve(command, &folder.join("s3.log"), &endpoint).await;
        let store = AmazonS3Builder::new()
            .with_endpoint(&endpoint)
            .with_allow_http(true)
            .with_bucket_name(BUCKET)
            .with_access_key_id(S3_CREDENTIALS.0)
            .with_secret_access_key(S3_CREDENTIALS.1);
        let place = Place {
            flags: vec![format!("--bucket={BUCKET}"), format!("--s3-endpoint={endpoint}")],
            environment: vec![("AWS_ACCESS_KEY_ID", S3_CREDENTIALS.0.into()), ("AWS_SECRET_ACCESS_KEY", S3_CREDENTIALS.1.into())],
            store: Some(Arc::new(store.build().expect("a client of the bucket"))),
        };
        Self { _process: process, place }
    }

    /// Of Google Cloud Storage's protocol, by the server that GCS_SERVER names.
    pub async fn gcs(folder: &Path) -> Self {
        let program = harness::required_path("GCS_SERVER");
        let endpoint = loopback();
        let mut command = Command::new(program);
        command.args([format!("-port={}", port(&endpoint)), format!("-bucket={BUCKET}")]);
        let process = serve(command, &folder.join("gcs.log"), &endpoint).await;
        let store = GoogleCloudStorageBuilder::new()
            .with_base_url(&endpoint)
            .with_client_options(ClientOptions::new().with_allow_http(true))
            .with_service_account_key(GOOGLE_ACCOUNT)
            .with_bucket_name(BUCKET);
        let place = Place {
            flags: vec![format!("--gcs-bucket={BUCKET}"), format!("--gcs-endpoint={endpoint}")],
            environment: vec![("GOOGLE_SERVICE_ACCOUNT_KEY", GOOGLE_ACCOUNT.into())],
            store: Some(Arc::new(store.build().expect("a client of the bucket"))),
        };
        Self { _process: process, place }
    }

    /// Of Azure Blob Storage's protocol, by the Azurite that AZURITE names.
    pub async fn azure(folder: &Path) -> Self {
        let program = harness::required_path("AZURITE");
        let server = loopback();
        let (account, key) = AZURE_ACCOUNT;
        let mut command = Command::new("node");
        command.arg(program).args(["--silent", "--disableTelemetry", "--skipApiVersionCheck", "--blobHost=127.0.0.1"]);
        command.arg(format!("--blobPort={}", port(&server))).arg("--location").arg(folder.join("azure"));
        let process = serve(command, &folder.join("azure.log"), &server).await;
        create_container(address(&server)).await;
        let endpoint = format!("{server}/{account}");
        let store = MicrosoftAzureBuilder::new()
            .with_endpoint(endpoint.clone())
            .with_allow_http(true)
            .with_account(account)
            .with_access_key(key)
            .with_container_name(BUCKET);
        let place = Place {
            flags: vec![
                format!("--azure-container={BUCKET}"),
                format!("--azure-account={account}"),
                format!("--azure-endpoint={endpoint}"),
            ],
            environment: vec![("AZURE_STORAGE_ACCOUNT_KEY", key.into())],
            store: Some(Arc::new(store.build().expect("a client of the container"))),
        };
        Self { _process: process, place }
    }
}

fn address(url: &str) -> &str {
    url.trim_start_matches("http://")
}

fn port(url: &str) -> &str {
    url.rsplit(':').next().expect("the URL has a port")
}

/// Starts a server and waits until it listens.
async fn serve(mut command: Command, log: &Path, url: &str) -> Process {
    // The clients of buckets want one, though nothing here is encrypted. Another test may have been first.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let process = Process::spawn(&mut command, log).expect("the object store starts");
    let began = Instant::now();
    while tokio::net::TcpStream::connect(address(url)).await.is_err() {
        assert!(began.elapsed() < PATIENCE, "the server of objects does not serve: {}", log.display());
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    process
}

/// Makes the container, which the library for object stores cannot.
async fn create_container(address: &str) {
    let (account, key) = AZURE_ACCOUNT;
    let date = jiff::fmt::rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&jiff::Timestamp::now()).expect("a date");
    let headers = format!("x-ms-date:{date}\nx-ms-version:2021-08-06\n");
    // Nothing but the method, our own headers and the address is signed; between them are eleven others, which this request lacks.
    let signed = format!("PUT{}{headers}/{account}/{account}/{BUCKET}\nrestype:container", "\n".repeat(12));
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &BASE64_STANDARD.decode(key).expect("a key"));
    let signature = BASE64_STANDARD.encode(aws_lc_rs::hmac::sign(&key, signed.as_bytes()));
    let request = format!(
        "PUT /{account}/{BUCKET}?restype=container HTTP/1.1\r\nContent-Length: 0\r\nx-ms-date: {date}\r\nx-ms-version: 2021-08-06\r\n\
            Authorization: SharedKey {account}:{signature}\r\nHost: {address}\r\nConnection: close\r\n\r\n"
    );
    let answer = ask(address, &request).await.expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 201"), "{answer}");
}
