//! Selects the AWS identity in the order of the AWS tools: keys in variables, a web identity, a
//! profile, the container's role, and the instance's role.
//!
//! `object_store` skips a source that is incomplete or unknown to it, and would then act as the
//! instance. This module rejects such a source instead.
//! See <https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html>.

use object_store::aws::AmazonS3ConfigKey as Key;

use super::aws_profile;
use super::environment::{Environment, Setting};
use crate::Error;

/// The variables of the AWS tools that `object_store` knows under another name.
const ALIASES: [(Key, &str); 4] = [
    (Key::AccessKeyId, "AWS_ACCESS_KEY"),
    (Key::SecretAccessKey, "AWS_SECRET_KEY"),
    (Key::Token, "AWS_SECURITY_TOKEN"),
    (Key::MetadataEndpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
];

/// Each key is an error without the variable beside it.
const COMPANIONS: [(Key, Key, &str); 5] = [
    (Key::AccessKeyId, Key::SecretAccessKey, "AWS_SECRET_ACCESS_KEY"),
    (Key::SecretAccessKey, Key::AccessKeyId, "AWS_ACCESS_KEY_ID"),
    (Key::Token, Key::AccessKeyId, "AWS_ACCESS_KEY_ID"),
    (Key::RoleArn, Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE"),
    (Key::WebIdentityTokenFile, Key::RoleArn, "AWS_ROLE_ARN"),
];

/// Credential files of single AWS tools.
const OTHER_FILES: [&str; 3] = ["AWS_CREDENTIAL_FILE", "AWS_CREDENTIAL_PROFILES_FILE", "BOTO_CONFIG"];
const IPV6_METADATA_ENDPOINT: &str = "http://[fd00:ec2::254]";

type Variables = Vec<(Key, Setting)>;

fn find(variables: &Variables, wanted: Key) -> Option<&Setting> {
    variables.iter().find(|(key, _)| *key == wanted).map(|(_, setting)| setting)
}

/// Adds the selected identity to `variables`, which are those that `object_store` knows.
pub(super) fn select(variables: &mut Variables, environment: &Environment) -> Result<(), Error> {
    for (key, name) in ALIASES {
        if find(variables, key).is_none() {
            variables.extend(environment.get(name)?.map(|setting| (key, setting)));
        }
    }
    let has = |key| find(variables, key).is_some();
    for (key, companion, name) in COMPANIONS {
        find(variables, key).map(|setting| setting.require(has(companion), &format!("is set without {name}"))).transpose()?;
    }
    let is_anonymous = find(variables, Key::SkipSignature).map(Setting::check_bool).transpose()? == Some(true);
    if is_anonymous || has(Key::AccessKeyId) || has(Key::RoleArn) {
        return Ok(());
    }
    if let Some(keys) = aws_profile::read(environment)? {
        variables.extend(keys);
        return Ok(());
    }
    reject(environment, &OTHER_FILES, "is not supported; set AWS_SHARED_CREDENTIALS_FILE")?;
    if has(Key::ContainerCredentialsRelativeUri)
        || (has(Key::ContainerCredentialsFullUri) && has(Key::ContainerAuthorizationTokenFile))
    {
        return Ok(());
    }
    for (name, problem) in [
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "is not supported; set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "is set without AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "is set without AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        ("AWS_EC2_INSTANCE_PROFILE_NAME", "is not supported; unset it to use the instance's role"),
    ] {
        reject(environment, &[name], problem)?;
    }
    select_instance(variables, environment)
}

/// Fails with `problem` if one of `names` is set.
fn reject(environment: &Environment, names: &[&str], problem: &str) -> Result<(), Error> {
    environment.first(names)?.map_or(Ok(()), |variable| variable.require(false, problem).map(drop))
}

fn select_instance(variables: &mut Variables, environment: &Environment) -> Result<(), Error> {
    if let Some(disabled) = environment.get("AWS_EC2_METADATA_DISABLED")? {
        let problem = "forbids the instance's role, and no other credentials are set; set AWS_ACCESS_KEY_ID and \
            AWS_SECRET_ACCESS_KEY, AWS_SHARED_CREDENTIALS_FILE or AWS_PROFILE";
        disabled.require(!disabled.check_bool()?, problem)?;
    }
    if let Some(mode) = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE")? {
        let is_ipv6 = mode.value.eq_ignore_ascii_case("IPv6");
        mode.require(is_ipv6 || mode.value.eq_ignore_ascii_case("IPv4"), "must be IPv4 or IPv6")?;
        if is_ipv6 && find(variables, Key::MetadataEndpoint).is_none() {
            variables.push((Key::MetadataEndpoint, Setting { value: IPV6_METADATA_ENDPOINT.into(), ..mode }));
        }
    }
    Ok(())
}
