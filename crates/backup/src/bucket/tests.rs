//! Tests of locations and settings. They send no request.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use object_store::aws::AmazonS3ConfigKey;
use object_store::azure::AzureConfigKey;
use object_store::gcp::GoogleConfigKey;

use super::resolved::Builder;
use super::*;

pub(super) fn locate(location: &str) -> (StoreFlags, String) {
    resolve_location(location, &StoreFlags::default()).unwrap()
}

pub(crate) fn settings(url: &str, variables: &[(&str, &str)]) -> Result<Settings, Error> {
    Settings::resolve(&locate(url).0, &variables.iter().copied().collect())
}

/// Returns the value that `object_store` gets for `key`, or an empty string.
pub(super) fn value(url: &str, variables: &[(&str, &str)], key: &str) -> String {
    let value = match settings(url, variables).unwrap().builder {
        Builder::S3(builder) => builder.get_config_value(&key.parse::<AmazonS3ConfigKey>().unwrap()),
        Builder::Gcs(builder) => builder.get_config_value(&key.parse::<GoogleConfigKey>().unwrap()),
        Builder::Azure(builder) => builder.get_config_value(&key.parse::<AzureConfigKey>().unwrap()),
    };
    value.unwrap_or_default()
}

#[test]
fn url_names_the_store_and_its_parameters() {
    let (flags, name) = locate("s3://b/demo/kv/?endpoint=http://127.0.0.1:9000&region=r&addressing=virtual-host&checksum=none");
    assert_eq!((flags.bucket.unwrap(), name), ("b".into(), "demo/kv/".into()));
    assert_eq!((flags.s3_endpoint.unwrap(), flags.region.unwrap()), ("http://127.0.0.1:9000".into(), "r".into()));
    assert_eq!((flags.s3_addressing, flags.s3_checksum), (Some(Addressing::VirtualHost), Some(Checksum::None)));
    let (flags, name) = locate("GS://b");
    assert_eq!((flags.gcs_bucket.unwrap(), name), ("b".into(), String::new()));
    let (flags, _) = locate("az://c/x?account=a&endpoint=http%3A%2F%2Fh");
    assert_eq!([flags.azure_container, flags.azure_account, flags.azure_endpoint].map(Option::unwrap), ["c", "a", "http://h"]);
}

#[test]
fn path_is_a_name_in_the_root_folder() {
    let relative = std::env::current_dir().unwrap().join("a:b/c");
    for (location, expected) in
        [("/a/./b/../c//", "a/c"), ("file:///a%20b/c", "a b/c"), ("./a:b/c", &relative.to_str().unwrap()[1..])]
    {
        let (flags, name) = locate(location);
        assert_eq!((flags.folder.unwrap(), name.as_str()), ("/".into(), expected));
    }
    assert!(matches!(resolve_location("", &StoreFlags::default()), Err(Error::NoStore)));
}

#[test]
fn location_must_agree_with_the_flags() {
    let bucket = StoreFlags { bucket: Some("b".into()), region: Some("flag".into()), ..StoreFlags::default() };
    let folder = StoreFlags { folder: Some("/store".into()), ..StoreFlags::default() };
    for (flags, location) in
        [(&bucket, "/demo/kv"), (&bucket, "s3://b/demo/kv?region=url"), (&folder, "demo/kv"), (&folder, "file:///store/demo/kv")]
    {
        let (resolved, name) = resolve_location(location, flags).unwrap();
        assert_eq!((format!("{resolved:?}"), name.as_str()), (format!("{flags:?}"), "demo/kv"));
    }
    for (flags, location) in
        [(&bucket, "s3://c"), (&bucket, "gs://b"), (&bucket, "file:///b"), (&folder, "s3://b"), (&folder, "file:///b")]
    {
        assert!(resolve_location(location, flags).unwrap_err().to_string().contains("different stores"), "{location}");
    }
}

#[test]
fn malformed_url_is_rejected_without_its_secrets() {
    for (location, reason) in [
        ("https://key:SECRET@host/b", "unsupported scheme"),
        ("s3:/b", "two slashes"),
        ("s3:b", "two slashes"),
        ("s3:///prefix", "no bucket"),
        ("s3://key:SECRET@b", "credentials"),
        ("s3://key:SECRET/SECRET@b", "credentials"),
        ("az://c?sig=SECRET", "unknown parameter \"sig\""),
        ("s3://b?SECRETSECRETSECRETSECRET", "unknown parameter"),
        ("gs://b?region=r", "accepts only endpoint"),
        ("s3://b?addressing=SECRET", "path or virtual-host"),
        ("s3://b?region=", "no value"),
        ("s3://b?region=a&region=b", "repeats"),
        ("file://relative/path", "three slashes"),
    ] {
        let error = resolve_location(location, &StoreFlags::default()).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("SECRET"), "{location}: {error}");
    }
}

#[test]
fn flag_overrides_variable_which_overrides_default() {
    let regions = [("AWS_REGION", "first"), ("AWS_DEFAULT_REGION", "second")];
    assert_eq!(value("s3://b?region=flag", &regions, "region"), "flag");
    assert_eq!(value("s3://b", &regions, "region"), "first");
    assert_eq!(value("s3://b", &[("AWS_REGION", " "), regions[1]], "region"), "second");
    assert_eq!(value("s3://b", &[], "region"), "us-east-1");

    let endpoints = [("AWS_ENDPOINT_URL_S3", "HTTP://first/"), ("AWS_ENDPOINT_URL", "overridden and invalid")];
    assert_eq!(value("s3://b?endpoint=http://flag", &endpoints, "endpoint"), "http://flag");
    assert_eq!(value("s3://b?endpoint=http://flag", &endpoints, "aws_endpoint_url_s3"), "");
    assert_eq!(value("s3://b", &endpoints, "endpoint"), "http://first");
    assert_eq!(value("s3://b", &endpoints, "checksum_algorithm"), "");
    assert_eq!(value("s3://b?checksum=none", &[("AWS_CHECKSUM_ALGORITHM", "sha256")], "checksum_algorithm"), "");
    assert_eq!(value("s3://b", &[("AWS_BUCKET", "other")], "bucket"), "b");

    let emulator = [("STORAGE_EMULATOR_HOST", "localhost:4443")];
    assert_eq!(["base_url", "skip_signature"].map(|key| value("gs://b", &emulator, key)), ["http://localhost:4443", "true"]);
    assert_eq!(
        ["base_url", "skip_signature"].map(|key| value("gs://b?endpoint=http://flag", &emulator, key)),
        ["http://flag", "false"]
    );
}

#[test]
fn s3_endpoint_follows_the_addressing_and_the_region() {
    assert_eq!(value("s3://b?addressing=virtual-host&endpoint=https://oss.example", &[], "endpoint"), "https://b.oss.example");
    assert_eq!(value("s3://b?addressing=virtual-host&endpoint=http://b.example:9000/", &[], "endpoint"), "http://b.example:9000");
    let china = |key| value("s3://b", &[("AWS_REGION", "cn-north-1")], key);
    assert_eq!(china("endpoint"), "https://s3.cn-north-1.amazonaws.com.cn");
    assert_eq!(china("endpoint_url_sts"), "https://sts.cn-north-1.amazonaws.com.cn");
    assert_eq!(china("checksum_algorithm").to_lowercase(), "sha256");
}

#[test]
fn azure_reads_the_variables_of_its_cli() {
    let read = |url, variables: &[_]| ["account_name", "account_key", "sas_key", "endpoint"].map(|key| value(url, variables, key));
    assert_eq!(read("az://c", &[("AZURE_STORAGE_ACCOUNT", "a"), ("AZURE_STORAGE_KEY", "a2V5")]), ["a", "a2V5", "", ""]);
    let string = [("AZURE_STORAGE_CONNECTION_STRING", "AccountName=a;AccountKey=aw==;EndpointSuffix=example;")];
    assert_eq!(read("az://c", &string), ["a", "aw==", "", "https://a.blob.example"]);
    assert_eq!(read("az://c?account=other", &string), ["other", "", "", ""]);
    let string = [("AZURE_STORAGE_CONNECTION_STRING", "BlobEndpoint=https://a.blob.example/;SharedAccessSignature=sv=1&sig=2")];
    assert_eq!(read("az://c", &string), ["a", "", "sv=1&sig=2", "https://a.blob.example"]);
}

#[test]
fn variables_are_trimmed() {
    assert_eq!(
        value("s3://b", &[("AWS_ACCESS_KEY_ID", "\u{feff} key\r\n"), ("AWS_SECRET_ACCESS_KEY", "s")], "access_key_id"),
        "key"
    );
    assert_eq!(value("gs://b", &[("GOOGLE_SERVICE_ACCOUNT_KEY", "{\n}\n")], "service_account_key"), "{\n}");
    assert_eq!(value("gs://b", &[("GOOGLE_APPLICATION_CREDENTIALS", "/key.json\n")], "application_credentials"), "/key.json");
    assert!(settings("s3://b", &[("AWS_SESSION_TOKEN", "\n")]).unwrap().variables.is_empty());
}

#[test]
fn invalid_flag_is_rejected_by_name() {
    for (url, flag) in [
        ("s3://b?endpoint=127.0.0.1:9000", "--s3-endpoint"),
        ("s3://b?endpoint=localhost:9000", "--s3-endpoint"),
        ("s3://b?endpoint=http://host:99999", "--s3-endpoint"),
        ("s3://b?endpoint=http://key:SECRET@host", "--s3-endpoint"),
        ("s3://b?endpoint=http://127.0.0.1&addressing=virtual-host", "--s3-addressing"),
        ("s3://b?region=eu%20west", "--region"),
        ("s3://a b", "--bucket"),
        ("gs://..", "--gcs-bucket"),
        ("gs://b?endpoint=http://", "--gcs-endpoint"),
        ("az://c", "--azure-account"),
        ("az://c?account=a%0Ab", "--azure-account"),
        ("az://c?account=a&endpoint=https://host?sig=SECRET", "--azure-endpoint"),
    ] {
        let error = settings(url, &[]).err().expect(url).to_string();
        assert!(error.contains(flag) && !error.contains("SECRET"), "{url}: {error}");
    }
    let flags = StoreFlags { s3_kms_key: Some("a\nb".into()), ..locate("s3://b").0 };
    assert!(Settings::resolve(&flags, &Default::default()).err().unwrap().to_string().contains("--s3-kms-key"));
}

#[test]
fn invalid_variable_is_rejected_by_name() {
    for (url, name, value) in [
        ("s3://b", "AWS_ACCESS_KEY_ID", "SECRET\nSECRET"),
        ("s3://b", "AWS_SESSION_TOKEN", "SECRET\u{7f}"),
        ("s3://b", "AWS_DEFAULT_REGION", "\"eu-west-1\""),
        ("s3://b", "AWS_ENDPOINT_URL", "host"),
        ("s3://b", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/a b"),
        ("gs://b", "GOOGLE_BEARER_TOKEN", "SECRET\rSECRET"),
        ("gs://b", "GOOGLE_APPLICATION_CREDENTIALS", "{\"private_key\": \"SECRET\"}"),
        ("gs://b", "GCE_METADATA_HOST", "localhost\n"),
        ("az://c?account=a", "AZURE_TENANT_ID", "a b"),
        ("az://c?account=a", "AZURE_AUTHORITY_HOST", "host"),
        ("az://c?account=a", "IDENTITY_HEADER", "SECRET\n"),
        ("az://c", "AZURE_STORAGE_CONNECTION_STRING", "SECRET"),
    ] {
        let error = settings(url, &[(name, value)]).err().expect(name).to_string();
        assert!(error.contains(name) && !error.contains("SECRET"), "{name}: {error}");
    }
    let web_identity = [("AWS_ENDPOINT_URL_STS", "host"), ("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
    assert!(settings("s3://b", &web_identity).err().unwrap().to_string().contains("AWS_ENDPOINT_URL_STS"));
    let environment = [("AWS_SESSION_TOKEN", OsString::from_vec(vec![0xff]))].into_iter().collect();
    let error = Settings::resolve(&locate("s3://b").0, &environment).err().unwrap();
    assert_eq!(error.to_string(), "AWS_SESSION_TOKEN is not valid UTF-8");
}

#[test]
fn unusable_credential_is_rejected_by_name_when_the_store_opens() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "token\n").unwrap();
    let token_file = ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().unwrap());
    for (url, variables) in [
        ("s3://b?", &[token_file, ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1")][..]),
        ("gs://b?", &[("GOOGLE_SERVICE_ACCOUNT_KEY", "{\"gcs_base_url\": \"host\"}")]),
        ("az://c?account=a&", &[("AZURE_STORAGE_KEY", "not base64")]),
    ] {
        let settings = settings(&format!("{url}endpoint=http://127.0.0.1:1"), variables).unwrap();
        let error = open_service(&settings, ClientOptions::new()).err().unwrap().to_string();
        assert!(error.contains(variables[0].0), "{error}");
    }
}
