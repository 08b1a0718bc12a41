//! The options of the commands that manage an account's resources.

use aws::{Api, Service, ServiceClient};
use cli::{Error, Result, RunContext};

use crate::{AwsArgs, DefaultRegion};

/// The options for an account's services in one region. Credentials and region are found as the AWS CLI finds
/// them: in the environment, in ~/.aws, or from the role of a pod, container or instance.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("region", |arg| arg.help(
    "AWS region [default: $AWS_REGION, ~/.aws/config, or that of the instance]"
)))]
pub struct AccountArgs {
    #[command(flatten)]
    aws: AwsArgs,
}

impl AccountArgs {
    /// Creates a client for a service, with the deadline and stop signal of `ctx`.
    ///
    /// # Errors
    /// Fails if no credentials or region are found, or a file cannot be read.
    pub fn client(&self, api: Api, ctx: &RunContext) -> Result<ServiceClient> {
        let service = Service::new(api, self.aws.options(api, DefaultRegion::Required)?)
            .map_err(|reason| Error::invalid("reading arguments", reason))?;

        let args = self.aws.clone();
        let sts_options = Box::new(move || args.options(aws::STS, DefaultRegion::Required).ok());
        Ok(ServiceClient::new(service, sts_options, self.aws.tries, &ctx.stop, ctx.deadline))
    }
}

/// The `--adopt` option.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct AdoptArgs {
    /// Change resources even if their tags name another owner, such as a stack or Terraform
    #[arg(long)]
    pub adopt: bool,
}
