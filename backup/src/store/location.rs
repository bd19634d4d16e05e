//! The location of backups, as users write it: `/a/directory`, or `s3://bucket/prefix?endpoint=…`, `gs://…`, `az://…`.
//!
//! A location is shown in views and logs, so it holds no secret: keys come from the environment of the process.

use std::path::{Component, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{BackoffConfig, ClientConfigKey, ObjectStore, RetryConfig};
use url::Url;

use super::federation::FederatedCredentials;
use crate::error::wrong;
use crate::{Error, Result};

const MAX_BYTES: usize = 2048;
/// How long a request is retried. Schedules retry by themselves after that.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// One request; a part has 8 MiB.
const TIMEOUT: &str = "60s";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    Directory(PathBuf),
    Bucket(Bucket),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bucket {
    scheme: String,
    name: String,
    /// Without a slash at either end.
    pub(crate) prefix: String,
    endpoint: Option<String>,
    region: Option<String>,
    /// Whether missing keys may be requested from the cloud's instance metadata.
    uses_instance_metadata: bool,
}

impl Location {
    pub(crate) fn parse(text: &str) -> Result<Location> {
        if text.len() > MAX_BYTES || text.contains(char::is_control) {
            return wrong(format!("a location has at most {MAX_BYTES} bytes and no control characters"));
        }
        if text.starts_with('/') {
            let path: PathBuf = PathBuf::from(text).components().collect();
            if path.components().any(|part| part == Component::ParentDir) {
                return wrong("the path of a location cannot have \"..\" in it");
            }
            return Ok(Location::Directory(path));
        }
        match Url::parse(text) {
            Ok(url) if ["s3", "gs", "az"].contains(&url.scheme()) => Bucket::of(&url).map(Location::Bucket),
            _ => wrong("a location is an absolute path, or begins with s3://, gs:// or az://"),
        }
    }

    /// The canonical name, the same for all spellings.
    pub(crate) fn name(&self) -> String {
        match self {
            Location::Directory(path) => path.display().to_string(),
            Location::Bucket(bucket) => {
                let name = format!("{}://{}/{}", bucket.scheme, bucket.name, bucket.prefix);
                name.trim_end_matches('/').to_owned()
            }
        }
    }

    /// Distinguishes it from the same name at another endpoint.
    pub(crate) fn identity(&self) -> String {
        match self {
            Location::Bucket(Bucket { endpoint: Some(endpoint), .. }) => {
                format!("{} {endpoint}", self.name())
            }
            _ => self.name(),
        }
    }
}

impl Bucket {
    fn of(url: &Url) -> Result<Bucket> {
        let name = url.host_str().filter(|name| !name.is_empty());
        let Some(name) = name.filter(|_| is_plain(url) && url.port().is_none()) else {
            return wrong("a location names its bucket after \"://\", without user, password or port");
        };
        let prefix = object_store::path::Path::from_url_path(url.path())
            .map_err(|error| Error::Wrong(format!("the path of the location: {error}")))?;
        let (scheme, name, prefix) = (url.scheme().to_owned(), name.to_owned(), prefix.to_string());
        let mut bucket = Bucket { scheme, name, prefix, ..Bucket::default() };
        for (option, value) in url.query_pairs() {
            match (&*option, &*value) {
                ("endpoint", endpoint) => bucket.endpoint = Some(checked_endpoint(endpoint)?),
                ("region", region) if bucket.scheme == "s3" => bucket.region = Some(region.to_owned()),
                ("credentials", "machine") => bucket.uses_instance_metadata = true,
                _ => {
                    return wrong(
                        "a location's options are endpoint, region (s3) and credentials=machine; keys come from the environment",
                    );
                }
            }
        }
        Ok(bucket)
    }

    pub(crate) fn connect(&self) -> Result<Arc<dyn ObjectStore>> {
        let backoff = BackoffConfig { max_backoff: Duration::from_secs(1), ..BackoffConfig::default() };
        let retry = RetryConfig { backoff, max_retries: 30, retry_timeout: RETRY_TIMEOUT };
        let mut client = vec![(ClientConfigKey::Timeout, TIMEOUT)];
        if self.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http:")) {
            client.push((ClientConfigKey::AllowHttp, "true"));
        }
        let built: object_store::Result<Arc<dyn ObjectStore>> = match self.scheme.as_str() {
            "s3" => self.s3(&client)?.with_retry(retry).build().map(|store| Arc::new(store) as _),
            "gs" => self.google(&client)?.with_retry(retry).build().map(|store| Arc::new(store) as _),
            _ => self.azure(&client)?.with_retry(retry).build().map(|store| Arc::new(store) as _),
        };
        built.map_err(|error| Error::Wrong(error.to_string()))
    }

    fn s3(&self, client: &[(ClientConfigKey, &str)]) -> Result<AmazonS3Builder> {
        use AmazonS3ConfigKey as Key;
        let builder = AmazonS3Builder::from_env().with_bucket_name(&self.name);
        let has_keys = builder.get_config_value(&Key::AccessKeyId).is_some();
        self.require(has_keys, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;
        let own = [(Key::S3Endpoint, &self.endpoint), (Key::Region, &self.region)];
        let own = own.into_iter().filter_map(|(key, value)| Some((key, value.as_deref()?)));
        let options = client.iter().map(|(key, value)| (Key::Client(*key), *value)).chain(own);
        Ok(options.fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    fn google(&self, client: &[(ClientConfigKey, &str)]) -> Result<GoogleCloudStorageBuilder> {
        use GoogleConfigKey as Key;
        let mut builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(&self.name);
        let keys = [Key::ServiceAccount, Key::ServiceAccountKey, Key::ApplicationCredentials];
        let has_keys = keys.iter().any(|key| builder.get_config_value(key).is_some());
        self.require(has_keys, "GOOGLE_APPLICATION_CREDENTIALS")?;
        if let [None, None, Some(path)] = keys.map(|key| builder.get_config_value(&key))
            && let Some(credentials) = FederatedCredentials::read(&path).map_err(Error::Wrong)?
        {
            builder = builder.with_credentials(Arc::new(credentials));
        }
        let own = self.endpoint.as_deref().map(|endpoint| (Key::BaseUrl, endpoint));
        let options = client.iter().map(|(key, value)| (Key::Client(*key), *value)).chain(own);
        Ok(options.fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    fn azure(&self, client: &[(ClientConfigKey, &str)]) -> Result<MicrosoftAzureBuilder> {
        use AzureConfigKey as Key;
        let builder = MicrosoftAzureBuilder::from_env().with_container_name(&self.name);
        let keys = [Key::AccessKey, Key::SasKey, Key::Token];
        let has_keys = keys.iter().any(|key| builder.get_config_value(key).is_some());
        self.require(has_keys, "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY")?;
        let own = self.endpoint.as_deref().map(|endpoint| (Key::Endpoint, endpoint));
        let options = client.iter().map(|(key, value)| (Key::Client(*key), *value)).chain(own);
        Ok(options.fold(builder, |builder, (key, value)| builder.with_config(key, value)))
    }

    /// Without keys the crate would ask the machine's metadata service, and wait for it where there is none.
    fn require(&self, has_keys: bool, variables: &str) -> Result<()> {
        if has_keys || self.uses_instance_metadata {
            return Ok(());
        }
        wrong(format!(
            "no keys for {}://{}: set {variables} in the environment of phantomdb, or add ?credentials=machine for those of \
             the machine's role",
            self.scheme, self.name
        ))
    }
}

fn is_plain(url: &Url) -> bool {
    url.username().is_empty() && url.password().is_none() && url.fragment().is_none()
}

fn checked_endpoint(text: &str) -> Result<String> {
    match Url::parse(text) {
        Ok(url) if ["http", "https"].contains(&url.scheme()) && is_plain(&url) && url.query().is_none() => {
            Ok(url.as_str().trim_end_matches('/').to_owned())
        }
        _ => wrong("an endpoint is written as http://host:port or https://host"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_location_have_one_canonical_name() {
        let name = |text| Location::parse(text).unwrap().name();
        assert_eq!(name("/var//backups/./a/"), "/var/backups/a");
        assert_eq!(name("s3://bucket/a%20b/c/?region=x"), "s3://bucket/a b/c");
        assert_eq!(name("gs://bucket"), "gs://bucket");
    }

    #[test]
    fn secrets_and_guesses_are_rejected_without_being_repeated() {
        for text in [
            "backups",
            "/a/../b",
            "/a\nb",
            "ftp://host/hush",
            "s3://",
            "s3://key:hush@bucket/",
            "s3://bucket?secret_access_key=hush",
            "s3://bucket?endpoint=http://key:hush@host",
            "az://box?region=hush",
        ] {
            let rejected = Location::parse(text).unwrap_err().to_string();
            assert!(!rejected.contains("hush"), "{rejected}");
        }
    }
}
