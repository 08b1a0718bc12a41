//! The endpoints and wire protocols of the supported AWS services.

use crate::Partition;

/// The description of one AWS service: its names, endpoint and wire protocol.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// The service name in the credential scope of a signature, and the first label of its host name.
    pub(crate) signing_name: &'static str,
    /// The service's name in a `services` section and, in upper case, after `AWS_ENDPOINT_URL_`.
    pub(crate) service_id: &'static str,
    pub(crate) protocol: Protocol,
}

/// The settings that choose among the endpoints of a service.
#[derive(Clone, Copy, Debug, Default)]
pub struct EndpointVariant {
    /// Whether to use the endpoint with FIPS 140 validated cryptography.
    pub is_fips: bool,
    /// Whether to use the endpoint that also has IPv6 addresses.
    pub is_dual_stack: bool,
    /// Whether an S3 bucket is named in the path instead of the host name; `None` chooses automatically.
    pub is_path_style: Option<bool>,
}

/// The wire protocol of a service.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    /// A JSON POST whose `x-amz-target` header names the operation.
    Json {
        /// The prefix of the `x-amz-target` header.
        target_prefix: &'static str,
        content_type: &'static str,
    },
    /// REST with JSON bodies. The operation is a method and a path, such as `PUT /CreateImage`.
    Rest,
    /// The Query protocol: a form-encoded request and an XML response.
    Query {
        version: &'static str,
        /// The text between a list's name and its indexes; empty for EC2.
        list_infix: &'static str,
    },
}

const fn json_api(
    signing_name: &'static str,
    service_id: &'static str,
    target_prefix: &'static str,
    content_type: &'static str,
) -> Api {
    Api { signing_name, service_id, protocol: Protocol::Json { target_prefix, content_type } }
}

const fn query_api(signing_name: &'static str, service_id: &'static str, version: &'static str) -> Api {
    Api { signing_name, service_id, protocol: Protocol::Query { version, list_infix: ".member" } }
}

const JSON_1_0: &str = "application/x-amz-json-1.0";
const JSON_1_1: &str = "application/x-amz-json-1.1";

/// The endpoint and protocol of the `DynamoDB` API.
pub const DYNAMODB: Api = json_api("dynamodb", "dynamodb", "DynamoDB_20120810", JSON_1_0);
/// The Data API of Redshift.
pub const REDSHIFT_DATA: Api = json_api("redshift-data", "redshift_data", "RedshiftData", JSON_1_1);
/// Systems Manager: parameters, documents, associations.
pub const SSM: Api = json_api("ssm", "ssm", "AmazonSSM", JSON_1_1);
/// The endpoint and protocol of the EC2 Image Builder API.
pub const IMAGEBUILDER: Api =
    Api { signing_name: "imagebuilder", service_id: "imagebuilder", protocol: Protocol::Rest };
/// Athena, which runs SQL queries on files in S3.
pub const ATHENA: Api = json_api("athena", "athena", "AmazonAthena", JSON_1_1);
/// The Glue Data Catalog.
pub const GLUE: Api = json_api("glue", "glue", "AWSGlue", JSON_1_1);
/// The endpoint of S3. Its callers sign and send their own requests.
pub const S3: Api = Api { signing_name: "s3", service_id: "s3", protocol: Protocol::Rest };
/// Security Token Service: caller identity and assumed roles.
pub const STS: Api = query_api("sts", "sts", "2011-06-15");
/// EC2 Auto Scaling groups.
pub const AUTOSCALING: Api = query_api("autoscaling", "auto_scaling", "2011-01-01");
/// EC2: instances, images and launch templates.
pub const EC2: Api = Api {
    protocol: Protocol::Query { version: "2016-11-15", list_infix: "" },
    ..query_api("ec2", "ec2", "")
};

impl Api {
    /// Returns the URL of the public AWS endpoint for a region.
    pub(crate) fn default_endpoint(&self, region: &str, variant: EndpointVariant) -> String {
        let partition = Partition::from_region(region);
        let name = self.signing_name;

        // In GovCloud, the regular endpoints of most services are the FIPS ones.
        let is_always_fips = partition.name == "aws-us-gov"
            && !variant.is_dual_stack
            && !["athena", "glue", "redshift-data", "s3"].contains(&name);
        let fips = if variant.is_fips && !is_always_fips { "-fips" } else { "" };
        let (dual_stack, domain) = match (variant.is_dual_stack, name) {
            (true, "s3") => (".dualstack", partition.dns_suffix),
            (true, _) => ("", partition.dual_stack_dns_suffix),
            (false, _) => ("", partition.dns_suffix),
        };
        format!("https://{name}{fips}{dual_stack}.{region}.{domain}")
    }

    /// Returns the field names of the pagination token: in a response, and in the next request.
    pub(crate) fn pagination_fields(&self) -> (&'static str, &'static str) {
        match self.protocol {
            Protocol::Rest => ("nextToken", "nextToken"),
            Protocol::Query { list_infix: "", .. } => ("nextToken", "NextToken"),
            _ => ("NextToken", "NextToken"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The expected values come from botocore's endpoints.json and endpoint rules.
    #[test]
    fn default_endpoints_match_botocore() {
        for (api, region, is_fips, is_dual_stack, host) in [
            (SSM, "eu-west-1", false, false, "ssm.eu-west-1.amazonaws.com"),
            (EC2, "cn-north-1", false, false, "ec2.cn-north-1.amazonaws.com.cn"),
            (S3, "eusc-de-east-1", false, false, "s3.eusc-de-east-1.amazonaws.eu"),
            (SSM, "us-isob-east-1", false, false, "ssm.us-isob-east-1.sc2s.sgov.gov"),
            (SSM, "eu-west-1", true, false, "ssm-fips.eu-west-1.amazonaws.com"),
            (SSM, "us-gov-east-1", true, false, "ssm.us-gov-east-1.amazonaws.com"),
            (ATHENA, "us-gov-east-1", true, false, "athena-fips.us-gov-east-1.amazonaws.com"),
            (DYNAMODB, "us-gov-east-1", true, true, "dynamodb-fips.us-gov-east-1.api.aws"),
            (S3, "eu-west-1", true, true, "s3-fips.dualstack.eu-west-1.amazonaws.com"),
        ] {
            let variant = EndpointVariant { is_fips, is_dual_stack, is_path_style: None };
            assert_eq!(api.default_endpoint(region, variant), format!("https://{host}"));
        }
    }
}
