//! Runs the credential providers of `aws-config`, and explains their errors.

use std::error::Error;
use std::pin::pin;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use aws_config::ecs::EcsCredentialsProvider;
use aws_config::imds::credentials::ImdsCredentialsProvider;
use aws_config::imds::{self, region::ImdsRegionProvider};
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::sts::{AssumeRoleProvider, AssumeRoleProviderBuilder};
use aws_config::{BehaviorVersion, Region};
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{self, ProvideCredentials};
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use aws_smithy_runtime_api::client::retries::classifiers::SharedRetryClassifier;
use fault::{FailureReason, Fault, FaultKind};
use http_client::Client;

use crate::connector::{Connector, LastFailure};
use crate::source::{self, ProfileChain, Source};
use crate::{Credentials, ErrorClass, SharedConfig};

/// The default timeout of a request to the instance metadata service, which is either local or absent.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);
const AGENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time left for a lookup after a stop request: a command may need credentials to finish its step.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

const NO_CREDENTIALS_HINT: &str =
    "set AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give this machine or pod a role";

/// One lookup of credentials or of the instance's region.
pub(crate) struct Loader<'a> {
    config: &'a SharedConfig,
    /// The connector for STS and IAM Identity Center.
    remote: Connector,
    /// The client for the metadata service and the container's agent, which never uses a proxy.
    direct_client: Client,
}

impl<'a> Loader<'a> {
    pub(crate) fn new(
        config: &'a SharedConfig,
        http: &http_client::Options,
        timeout: Duration,
    ) -> Result<Self, FailureReason> {
        let new_client = |options: &http_client::Options| {
            Client::new(options).map_err(|error| FailureReason::new("local", error.kind(), error.to_string()))
        };
        let direct = http_client::Options { trust: http.trust.clone(), ..http_client::Options::default() };
        let remote = Connector { client: new_client(http)?, timeout, last_failure: LastFailure::default() };
        Ok(Self { config, remote, direct_client: new_client(&direct)? })
    }

    /// Returns the region of the EC2 instance; `None` on any other machine.
    pub(crate) fn instance_region(&self) -> Result<Option<String>, FailureReason> {
        if self.is_metadata_disabled() {
            return Ok(None);
        }
        let provider = ImdsRegionProvider::builder().imds_client(self.metadata_client()?).build();
        Ok(self.block_on(provider.region())?.map(|region| region.to_string()))
    }

    /// Loads the credentials of a source. `region` chooses the endpoint of STS.
    pub(crate) fn credentials(&self, source: Source, region: &str) -> Result<Credentials, FailureReason> {
        let mut uses_sso = false;
        let result = match source {
            Source::File => return source::file_keys(self.config),
            Source::Environment => return source::environment_keys(self.config),
            Source::Instance if self.is_metadata_disabled() => {
                return Err(FailureReason::invalid("absent", "none found").hint(NO_CREDENTIALS_HINT));
            }
            Source::Instance => self.block_on(self.instance_provider()?.provide_credentials()),
            Source::Container => self.block_on(self.container_provider().provide_credentials()),
            Source::WebIdentity | Source::Profile => {
                let chain = ProfileChain::new(self.config, source)?;
                uses_sso = chain.uses_sso();
                self.block_on(self.profile_credentials(chain, region, self.instance_provider()?))
            }
        };

        let name = self.config.profile_name();
        let mut failure = match result {
            Ok(Ok(credentials)) => return Ok(credentials),
            Ok(Err(error)) => self.explain(&error),
            Err(failure) => failure,
        };
        if uses_sso && failure.kind == FaultKind::Invalid && failure.hint.is_none() {
            failure = failure.hint(format!("log in: aws sso login --profile {name}"));
        }

        let subject = if source == Source::Profile { format!("{source} {name}") } else { source.to_string() };
        Err(FailureReason { message: format!("{subject}: {}", failure.message), ..failure })
    }

    async fn profile_credentials(
        &self,
        mut chain: ProfileChain,
        region: &str,
        instance_provider: ImdsCredentialsProvider,
    ) -> provider::Result {
        let region = Region::new(region.to_owned());
        let variant = self.config.endpoint_variant();
        let last_role = take_role_with_duration(&mut chain)?;
        let files =
            EnvConfigFiles::builder().with_contents(EnvConfigFileKind::Config, chain.render()).build();
        let provider_config = ProviderConfig::without_region()
            .with_region(Some(region.clone()))
            .with_use_fips(Some(variant.is_fips))
            .with_use_dual_stack(Some(variant.is_dual_stack))
            .with_http_client(self.remote.clone());

        let provider = ProfileFileCredentialsProvider::builder()
            .configure(&provider_config)
            .profile_files(files.clone())
            .profile_name(&chain.name)
            .with_custom_provider("Ec2InstanceMetadata", instance_provider)
            .with_custom_provider("EcsContainer", self.container_provider())
            .build();
        let Some(role) = last_role else { return provider.provide_credentials().await };

        let sdk_config = aws_config::defaults(BehaviorVersion::latest())
            .no_credentials()
            .region(region)
            .use_fips(variant.is_fips)
            .use_dual_stack(variant.is_dual_stack)
            .http_client(self.remote.clone())
            .profile_files(files)
            .profile_name(&chain.name);
        let role = role.configure(&Box::pin(sdk_config.load()).await);
        let source_credentials = provider.provide_credentials().await?;
        Box::pin(role.build_from_provider(source_credentials)).await.provide_credentials().await
    }

    fn direct_config(&self, timeout: Duration) -> ProviderConfig {
        let connector = Connector { client: self.direct_client.clone(), timeout, ..self.remote.clone() };
        ProviderConfig::without_region().with_http_client(connector)
    }

    fn container_provider(&self) -> EcsCredentialsProvider {
        EcsCredentialsProvider::builder().configure(&self.direct_config(AGENT_TIMEOUT)).build()
    }

    fn instance_provider(&self) -> Result<ImdsCredentialsProvider, FailureReason> {
        Ok(ImdsCredentialsProvider::builder().imds_client(self.metadata_client()?).build())
    }

    fn is_metadata_disabled(&self) -> bool {
        self.config.is_enabled("ec2_metadata_disabled")
    }

    fn metadata_client(&self) -> Result<imds::Client, FailureReason> {
        let setting = |name: &str| self.config.setting(name);
        let default_endpoint = match setting("ec2_metadata_service_endpoint_mode") {
            Some(mode) if mode.eq_ignore_ascii_case("ipv6") => "http://[fd00:ec2::254]",
            _ => "http://169.254.169.254",
        };
        let timeout = setting("metadata_service_timeout").and_then(|seconds| seconds.parse::<u16>().ok());
        let timeout = timeout.map_or(METADATA_TIMEOUT, |seconds| Duration::from_secs(seconds.into()));
        let mut builder = imds::Client::builder().configure(&self.direct_config(timeout));

        let attempts = setting("metadata_service_num_attempts").and_then(|attempts| attempts.parse().ok());
        if let Some(attempts) = attempts.filter(|attempts| *attempts > 1) {
            let classifier = imds::client::ImdsResponseRetryClassifier::default();
            let classifier = SharedRetryClassifier::new(classifier.with_retry_connect_timeouts(true));
            builder = builder.max_attempts(attempts).retry_classifier(classifier);
        }

        let builder = builder.endpoint(setting("ec2_metadata_service_endpoint").unwrap_or(default_endpoint));
        let builder = builder.map_err(|error| {
            FailureReason::invalid("invalid", format!("AWS_EC2_METADATA_SERVICE_ENDPOINT: {error}"))
        })?;
        Ok(builder.build())
    }

    /// Converts a provider's error. A failed request decides whether a retry could help.
    fn explain(&self, error: &CredentialsError) -> FailureReason {
        let last_failure = self.remote.last_failure.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some((origin, failure)) = last_failure {
            // Other clouds answer at the metadata address too, with a client error.
            let code = if failure.status < 429 { "unreachable" } else { "auth" };
            let reason = FailureReason::new(code, failure.kind(), format!("{origin}: {failure}"));
            // The hint for an expired session would be wrong here: it is the pod's token that has expired.
            return FailureReason {
                hint: if failure.class == ErrorClass::Expired { None } else { failure.hint() },
                ..reason
            };
        }

        let causes = std::iter::successors(Some::<&dyn Error>(error), |&error| error.source());
        let messages = causes.filter(|cause| !cause.is::<CredentialsError>()).map(ToString::to_string);
        let message =
            messages.filter(|message| !message.starts_with("an error occurred")).collect::<Vec<_>>();
        let message = if message.is_empty() { error.to_string() } else { message.join(": ") };
        let message = message.trim_start_matches("ProfileFile provider could not be built: ");
        FailureReason::invalid("auth", message.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Runs a future until it ends, the timeout has passed, or shortly after a stop request.
    fn block_on<T>(&self, future: impl Future<Output = T>) -> Result<T, FailureReason> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| FailureReason::unavailable("local", error.to_string()))?;
        let mut deadline = Instant::now() + self.remote.timeout.max(AGENT_TIMEOUT);
        let result = runtime.block_on(async {
            let mut future = pin!(future);
            while Instant::now() < deadline {
                if let Ok(output) = tokio::time::timeout(STOP_POLL_INTERVAL, future.as_mut()).await {
                    return Ok(output);
                }
                if process::requested_reason().is_some() {
                    deadline = deadline.min(Instant::now() + SHUTDOWN_TIMEOUT);
                }
            }

            Err(FailureReason::unavailable(
                "timeout",
                process::requested_reason().unwrap_or("no answer in time"),
            ))
        });
        runtime.shutdown_background();
        result
    }
}

/// Reports that the first lookup found no instance metadata service, or an instance without a role.
pub(crate) fn explain_missing_role(failure: FailureReason) -> FailureReason {
    if failure.code != "unreachable" {
        return failure;
    }
    FailureReason::invalid("absent", format!("none found; {}", failure.message)).hint(NO_CREDENTIALS_HINT)
}

/// Removes the role from the selected profile and returns it, if it has `duration_seconds`: the profile
/// provider ignores that setting. The chain then yields the credentials that assume the role.
fn take_role_with_duration(
    chain: &mut ProfileChain,
) -> Result<Option<AssumeRoleProviderBuilder>, CredentialsError> {
    let Some(settings) = chain.profiles.get_mut(&chain.name) else { return Ok(None) };
    let has_source = settings.contains_key("source_profile") || settings.contains_key("credential_source");
    if !has_source {
        return Ok(None);
    }

    let Some(seconds) = settings.get("duration_seconds") else { return Ok(None) };
    let seconds: u16 = seconds
        .parse()
        .map_err(|_| CredentialsError::invalid_configuration("duration_seconds is not from 900 to 43200"))?;
    let Some(role_arn) = settings.remove("role_arn") else { return Ok(None) };
    let mut role = AssumeRoleProvider::builder(role_arn).session_length(Duration::from_secs(seconds.into()));
    if let Some(name) = settings.remove("role_session_name") {
        role = role.session_name(name);
    }

    if let Some(id) = settings.remove("external_id") {
        role = role.external_id(id);
    }

    if let Some(source_name) = settings.remove("source_profile") {
        // The keys of a source profile take precedence over its role.
        if let Some(source) = chain.profiles.get_mut(&source_name)
            && source.contains_key("aws_access_key_id")
        {
            source.retain(|name, _| name.starts_with("aws_") || name == "services");
        }
        chain.name = source_name;
    }
    Ok(Some(role))
}
