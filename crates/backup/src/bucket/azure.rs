//! Resolves the settings of Azure Blob Storage.

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};

use super::StoreFlags;
use super::environment::{Environment, Setting};
use super::resolved::{Builder, Settings};
use crate::Error;

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";

pub(super) fn resolve(container: &Setting, flags: &StoreFlags, environment: &Environment) -> Result<Settings, Error> {
    let mut builder = MicrosoftAzureBuilder::new().with_container_name(container.check_name("._-$")?);
    let names = ["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT"];
    let account = environment.resolve("the account (?account= or --azure-account)", flags.azure_account.as_deref(), &names)?;
    let names = ["AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"];
    let endpoint = environment.resolve("the endpoint (?endpoint= or --azure-endpoint)", flags.azure_endpoint.as_deref(), &names)?;
    let mut variables = environment.keys("AZURE_", |key| match key {
        Key::ContainerName | Key::AccountName | Key::Endpoint | Key::Client(_) => false,
        // The emulator's address would override the flag.
        Key::UseEmulator => flags.azure_endpoint.is_none(),
        _ => true,
    })?;
    variables.extend(environment.get("IDENTITY_ENDPOINT")?.map(|url| (Key::MsiEndpoint, url)));

    let connection = Connection::read(environment, account.as_ref())?;
    if !variables.iter().any(|(key, _)| matches!(key, Key::AccessKey | Key::SasKey | Key::Token)) {
        variables.extend(environment.get("AZURE_STORAGE_KEY")?.map(|key| (Key::AccessKey, key)).or(connection.credential));
    }
    for (key, variable) in &variables {
        match key {
            Key::AuthorityHost | Key::MsiEndpoint | Key::FabricTokenServiceUrl => variable.check_url()?,
            Key::AuthorityId => variable.check_name("._-")?,
            _ => "",
        };
        builder = builder.with_config(*key, &variable.value);
    }
    environment.untrimmed("IDENTITY_HEADER")?.as_ref().map(Setting::check_header).transpose()?;
    environment.get("AZURITE_BLOB_STORAGE_URL")?.as_ref().map(Setting::check_url).transpose()?;

    let account = account.or(connection.account).ok_or_else(|| {
        Error::Refused(
            "the Azure container needs an account; set --azure-account, ?account= in the URL or AZURE_STORAGE_ACCOUNT".into(),
        )
    })?;
    builder =
        builder.with_account(account.check_part_of(&format!("https://{}.blob.core.windows.net", account.check_name("._-")?))?);
    let endpoint = endpoint.or(connection.endpoint).as_ref().map(Setting::check_endpoint).transpose()?;
    if let Some(endpoint) = &endpoint {
        builder = builder.with_endpoint(endpoint.clone());
    }
    Ok(Settings::new(Builder::Azure(builder.into()), endpoint, variables))
}

/// The settings in a connection string.
/// See <https://learn.microsoft.com/azure/storage/common/storage-configure-connection-string>.
#[derive(Default)]
struct Connection {
    account: Option<Setting>,
    endpoint: Option<Setting>,
    credential: Option<(Key, Setting)>,
}

impl Connection {
    /// Reads [`CONNECTION_STRING`]. Ignores it if it belongs to another account than `chosen`.
    fn read(environment: &Environment, chosen: Option<&Setting>) -> Result<Self, Error> {
        let Some(string) = environment.get(CONNECTION_STRING)? else { return Ok(Self::default()) };
        let field = |name: &str| {
            let mut pairs = string.value.split(';').filter_map(|pair| pair.split_once('='));
            pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
        };
        let setting =
            |what: &str, value: &str| Setting { source: format!("the {what} in {CONNECTION_STRING}"), value: value.into() };
        // A string with a shared access signature has the account only in its endpoint.
        let account = field("AccountName").or_else(|| Some(field("BlobEndpoint")?.split_once("://")?.1.split_once(".blob.")?.0));
        if account.zip(chosen).is_some_and(|(account, chosen)| account != chosen.value) {
            return Ok(Self::default());
        }
        string.require(account.is_some() || chosen.is_some(), "has no AccountName")?;
        let endpoint = field("BlobEndpoint").map(String::from).or_else(|| {
            Some(format!(
                "{}://{}.blob.{}",
                field("DefaultEndpointsProtocol").unwrap_or("https"),
                account?,
                field("EndpointSuffix")?
            ))
        });
        let key = field("AccountKey").map(|key| (Key::AccessKey, setting("key", key)));
        Ok(Self {
            account: account.map(|account| setting("account", account)),
            endpoint: endpoint.map(|endpoint| setting("endpoint", &endpoint)),
            credential: key.or_else(|| Some((Key::SasKey, setting("signature", field("SharedAccessSignature")?)))),
        })
    }
}
