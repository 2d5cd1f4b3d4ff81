//! Selects the AWS identity in the order of the AWS tools: keys in variables, a web identity, a
//! profile, the container's role, and the instance's role.
//!
//! `object_store` skips a source that is incomplete or unknown to it, and would then act as the
//! instance. This module rejects such a source instead. It drops the variables of the other sources.
//! See <https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html>.

use object_store::aws::AmazonS3ConfigKey as Key;

use super::aws_profile::{CONFIG_VARIABLE, CREDENTIALS_VARIABLE, Profile};
use super::environment::{Environment, Setting};
use crate::Error;

/// The variables of the AWS tools that `object_store` knows under another name.
const ALIASES: [(Key, &str); 4] = [
    (Key::AccessKeyId, "AWS_ACCESS_KEY"),
    (Key::SecretAccessKey, "AWS_SECRET_KEY"),
    (Key::Token, "AWS_SECURITY_TOKEN"),
    (Key::MetadataEndpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
];

/// The variables of each source.
const ACCESS_KEYS: &[Key] = &[Key::AccessKeyId, Key::SecretAccessKey, Key::Token];
const WEB_IDENTITY: &[Key] = &[Key::WebIdentityTokenFile, Key::RoleArn, Key::RoleSessionName, Key::StsEndpoint];
const TASK_ROLE: &[Key] = &[Key::ContainerCredentialsRelativeUri];
const POD_IDENTITY: &[Key] = &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile];
const INSTANCE_ROLE: &[Key] = &[Key::MetadataEndpoint, Key::ImdsV1Fallback];
const SOURCES: [&[Key]; 5] = [ACCESS_KEYS, WEB_IDENTITY, TASK_ROLE, POD_IDENTITY, INSTANCE_ROLE];

/// Credential files of single AWS tools.
const OTHER_FILES: [&str; 3] = ["AWS_CREDENTIAL_FILE", "AWS_CREDENTIAL_PROFILES_FILE", "BOTO_CONFIG"];
const IPV6_METADATA_ENDPOINT: &str = "http://[fd00:ec2::254]";

type Variables = Vec<(Key, Setting)>;

fn find(variables: &Variables, wanted: Key) -> Option<&Setting> {
    variables.iter().find(|(key, _)| *key == wanted).map(|(_, setting)| setting)
}

/// Leaves only the selected identity in `variables`, which are those that `object_store` knows.
/// Returns the profile, whose region and endpoint apply to every identity.
pub(super) fn select(variables: &mut Variables, environment: &Environment) -> Result<Profile, Error> {
    for (key, name) in ALIASES {
        if find(variables, key).is_none() {
            variables.extend(environment.get(name)?.map(|setting| (key, setting)));
        }
    }
    let (explicit, container) = (explicit_source(variables)?, container_source(variables));
    let optional: &[&str] = match (explicit, container) {
        (Some(_), _) => &[CONFIG_VARIABLE, CREDENTIALS_VARIABLE],
        (None, Some(_)) => &[CONFIG_VARIABLE],
        (None, None) => &[],
    };
    let profile = Profile::read(environment, optional)?;
    if let Some(source) = explicit {
        retain_source(variables, source);
    } else if let Some(keys) = profile.keys()? {
        retain_source(variables, &[]);
        variables.extend(keys);
    } else {
        reject(environment, &OTHER_FILES, "is not supported; set AWS_SHARED_CREDENTIALS_FILE")?;
        if container.is_none() {
            reject_incomplete_sources(variables, environment)?;
            select_instance(variables, environment)?;
        }
        retain_source(variables, container.unwrap_or(INSTANCE_ROLE));
    }
    Ok(profile)
}

fn retain_source(variables: &mut Variables, source: &[Key]) {
    variables.retain(|(key, _)| source.contains(key) || SOURCES.iter().all(|other| !other.contains(key)));
}

/// Fails if `key` is set without `companion`, whose variable is `name`. Returns true if both are set.
fn has_pair(variables: &Variables, key: Key, companion: Key, name: &str) -> Result<bool, Error> {
    let Some(setting) = find(variables, key) else { return Ok(false) };
    setting.require(find(variables, companion).is_some(), &format!("is set without {name}")).map(|_| true)
}

/// Returns the source that precedes a profile, if one is selected. Anonymous access has no variables.
fn explicit_source(variables: &Variables) -> Result<Option<&'static [Key]>, Error> {
    Ok(if find(variables, Key::SkipSignature).map(Setting::check_bool).transpose()? == Some(true) {
        Some(&[])
    } else if has_pair(variables, Key::AccessKeyId, Key::SecretAccessKey, "AWS_SECRET_ACCESS_KEY")?
        || has_pair(variables, Key::SecretAccessKey, Key::AccessKeyId, "AWS_ACCESS_KEY_ID")?
    {
        Some(ACCESS_KEYS)
    } else {
        has_pair(variables, Key::WebIdentityTokenFile, Key::RoleArn, "AWS_ROLE_ARN")?.then_some(WEB_IDENTITY)
    })
}

fn container_source(variables: &Variables) -> Option<&'static [Key]> {
    [TASK_ROLE, POD_IDENTITY].into_iter().find(|source| source.iter().all(|key| find(variables, *key).is_some()))
}

/// Fails if a variable shows that the user wants another identity than the instance's role.
fn reject_incomplete_sources(variables: &Variables, environment: &Environment) -> Result<(), Error> {
    has_pair(variables, Key::Token, Key::AccessKeyId, "AWS_ACCESS_KEY_ID")?;
    has_pair(variables, Key::RoleArn, Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE")?;
    for (name, problem) in [
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "is not supported; set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "is set without AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "is set without AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        ("AWS_EC2_INSTANCE_PROFILE_NAME", "is not supported; unset it to use the instance's role"),
    ] {
        reject(environment, &[name], problem)?;
    }
    Ok(())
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
