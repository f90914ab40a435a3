//! Bucket of an S3-compatible server: its address, and credentials that can be renewed.

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use object_store::{
    Certificate, ClientOptions, CredentialProvider, ObjectStore, RetryConfig,
    aws::{AmazonS3Builder, AwsCredential},
};
use url::Url;
use weft_job::Remote;

use crate::{
    failure::Failure,
    remote::{Variables, authorities, check_plain},
};

/// Timeout of a request, sufficient for 128 MiB at 2 Mbit/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

/// Only explicit credentials are used. Without them, the library would contact a metadata service.
pub(crate) fn open_bucket(remote: &Remote, bucket: &str) -> Result<Arc<dyn ObjectStore>, Failure> {
    let variables = Variables::of(remote);
    let first = |names: &[&str]| names.iter().find_map(|name| variables.find(name));
    let initial = keys(&variables).ok_or_else(|| {
        Failure::usage(format!("no credentials for {}", remote.url))
            .next("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --credentials FILE")
    })?;
    let mut options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT);
    for authority in authorities(remote)? {
        options = options
            .with_root_certificate(Certificate::from_der(&authority).map_err(Failure::usage)?);
    }
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(first(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or("us-east-1".into()))
        .with_retry(RetryConfig { max_retries: 2, ..RetryConfig::default() });
    if let Some(endpoint) = first(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]) {
        let url =
            Url::parse(&endpoint).ok().filter(|url| url.has_host() && url.password().is_none());
        let url = url.ok_or_else(|| {
            Failure::usage("invalid AWS_ENDPOINT_URL").next("write https://HOST:PORT")
        })?;
        if url.scheme() != "https" {
            check_plain(remote, url.host_str().unwrap_or_default())?;
            options = options.with_allow_http(true);
        }
        builder = builder.with_endpoint(endpoint.trim_end_matches('/'));
    }
    let builder = builder.with_credentials(Arc::new(RenewableKeys { variables, initial }));
    Ok(Arc::new(builder.with_client_options(options).build().map_err(Failure::usage)?))
}

/// Keys from the current credentials file, because session tokens expire within hours.
struct RenewableKeys {
    variables: Variables,
    initial: Arc<AwsCredential>,
}

#[async_trait]
impl CredentialProvider for RenewableKeys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Ok(self.variables.reload().as_ref().and_then(keys).unwrap_or_else(|| self.initial.clone()))
    }
}

impl fmt::Debug for RenewableKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RenewableKeys").finish_non_exhaustive()
    }
}

fn keys(variables: &Variables) -> Option<Arc<AwsCredential>> {
    Some(Arc::new(AwsCredential {
        key_id: variables.find("AWS_ACCESS_KEY_ID")?,
        secret_key: variables.find("AWS_SECRET_ACCESS_KEY")?,
        token: variables.find("AWS_SESSION_TOKEN"),
    }))
}
