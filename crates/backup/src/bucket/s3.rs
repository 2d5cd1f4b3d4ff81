//! Resolves the settings of Amazon S3 and compatible services.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use reqwest::Url;

use super::aws_profile::Profile;
use super::environment::{Environment, Setting, is_url};
use super::resolved::{Builder, Settings};
use super::{Addressing, Checksum, StoreFlags, aws_identity};
use crate::Error;

const DEFAULT_REGION: &str = "us-east-1";

pub(super) fn resolve(bucket: &Setting, flags: &StoreFlags, environment: &Environment) -> Result<Settings, Error> {
    let mut variables = environment.keys("AWS_", |key| match key {
        Key::Bucket | Key::Region | Key::DefaultRegion | Key::Endpoint | Key::S3Endpoint => false,
        Key::VirtualHostedStyleRequest | Key::Client(_) => false,
        Key::Checksum => flags.s3_checksum.is_none(),
        _ => true,
    })?;
    let profile = aws_identity::select(&mut variables, environment)?;
    let region = region(flags, environment, &profile)?;
    let china = region.starts_with("cn-").then(|| format!("{region}.amazonaws.com.cn"));
    let names = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    let endpoint = environment.resolve("the endpoint (?endpoint= or --s3-endpoint)", flags.s3_endpoint.as_deref(), &names)?;
    let endpoint = if endpoint.is_some() { endpoint } else { profile.endpoint()? };
    let endpoint = endpoint.as_ref().map(Setting::check_endpoint).transpose()?;
    let is_amazon = endpoint.as_deref().is_none_or(is_amazon);
    // Ceph names a bucket TENANT:BUCKET.
    let name = bucket.check_name(if is_amazon { "._-" } else { "._-:" })?;

    // Many other services cannot delete several objects in one request.
    let mut builder =
        AmazonS3Builder::new().with_bucket_name(name).with_region(&region).with_disable_bulk_delete(endpoint.is_some());
    if let Some(domain) = &china {
        builder = builder.with_config(Key::StsEndpoint, format!("https://sts.{domain}"));
    }
    if flags.s3_checksum.map_or(is_amazon, |checksum| checksum == Checksum::SHA256) {
        builder = builder.with_checksum_algorithm(object_store::aws::Checksum::SHA256);
    }
    for (key, variable) in &mut variables {
        match key {
            Key::MetadataEndpoint => {
                variable.value = variable.check_endpoint()?;
                ""
            }
            Key::AccessKeyId => variable.check_bare()?,
            Key::StsEndpoint | Key::ContainerCredentialsFullUri => variable.check_url()?,
            Key::ContainerCredentialsRelativeUri => {
                variable.require(variable.value.starts_with('/'), "must start with a slash")?;
                variable.check_part_of(&format!("http://host{}", variable.value))?
            }
            Key::S3Express => bucket.check_part_of(&format!("https://{name}.host"))?,
            _ => "",
        };
        builder = builder.with_config(*key, &variable.value);
    }
    if let Some(key) = &flags.s3_kms_key {
        builder = builder.with_sse_kms_encryption(Setting::new("--s3-kms-key", key)?.value);
    }

    let mut endpoint = endpoint.or_else(|| Some(format!("https://s3.{}", china?)));
    if addressing(flags, environment)? == Addressing::VirtualHost {
        endpoint = endpoint.map(|endpoint| bucket_url(&endpoint, name));
        let is_valid = is_url(&endpoint.clone().unwrap_or_else(|| format!("https://{name}.s3.{region}.amazonaws.com")));
        bucket.require(is_valid, "and the endpoint do not form a host name; use ?addressing=path or --s3-addressing=path")?;
        builder = builder.with_virtual_hosted_style_request(true);
    }
    if let Some(endpoint) = &endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    Ok(Settings::new(Builder::S3(builder.into()), endpoint, variables))
}

fn region(flags: &StoreFlags, environment: &Environment, profile: &Profile) -> Result<String, Error> {
    let flag = flags.region.as_deref().filter(|region| !region.is_empty());
    let region = environment.resolve("the region (?region= or --region)", flag, &["AWS_REGION", "AWS_DEFAULT_REGION"])?;
    let region = if region.is_some() { region } else { profile.get("region")? };
    let Some(region) = region else { return Ok(DEFAULT_REGION.into()) };
    Ok(region.check_part_of(&format!("https://s3.{}.amazonaws.com", region.check_name("._-")?))?.into())
}

fn addressing(flags: &StoreFlags, environment: &Environment) -> Result<Addressing, Error> {
    if let Some(addressing) = flags.s3_addressing {
        return Ok(addressing);
    }
    let Some(variable) = environment.get("AWS_VIRTUAL_HOSTED_STYLE_REQUEST")? else { return Ok(Addressing::Path) };
    Ok(if variable.check_bool()? { Addressing::VirtualHost } else { Addressing::Path })
}

fn is_amazon(endpoint: &str) -> bool {
    Url::parse(endpoint).is_ok_and(|url| url.domain().is_some_and(|host| host.trim_end_matches(".cn").ends_with(".amazonaws.com")))
}

/// Returns the virtual-hosted URL of `bucket`. `endpoint` may already be that URL.
fn bucket_url(endpoint: &str, bucket: &str) -> String {
    let (scheme, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
    format!("{scheme}://{bucket}.{}", host.strip_prefix(&format!("{bucket}.")).unwrap_or(host))
}

/// Fails if `variable` names a token file that `object_store` cannot copy into a header.
pub(super) fn check_token_file(variable: &Setting) -> Result<(), Error> {
    if variable.source == "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
        && let Ok(value) = std::fs::read_to_string(&variable.value)
    {
        Setting { source: format!("the file in {}", variable.source), value }.check_header()?;
    }
    Ok(())
}
