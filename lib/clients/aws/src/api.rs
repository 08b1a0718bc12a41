//! The endpoints and wire protocols of the supported AWS services.

/// The description of one AWS service: its names, endpoint and wire protocol.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// The service name in the credential scope of a signature.
    pub(crate) signing_name: &'static str,
    /// The first label of the endpoint's host name.
    pub(crate) endpoint_prefix: &'static str,
    /// The suffix of the service's `AWS_ENDPOINT_URL_…` environment variable.
    pub env_suffix: &'static str,
    /// Whether one endpoint serves all regions.
    pub(crate) is_global: bool,
    pub(crate) protocol: Protocol,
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
    env_suffix: &'static str,
    target_prefix: &'static str,
    content_type: &'static str,
) -> Api {
    Api {
        signing_name,
        endpoint_prefix: signing_name,
        env_suffix,
        is_global: false,
        protocol: Protocol::Json { target_prefix, content_type },
    }
}

const fn query_api(signing_name: &'static str, env_suffix: &'static str, version: &'static str) -> Api {
    let protocol = Protocol::Query { version, list_infix: ".member" };
    Api { signing_name, endpoint_prefix: signing_name, env_suffix, is_global: false, protocol }
}

const JSON_1_0: &str = "application/x-amz-json-1.0";
const JSON_1_1: &str = "application/x-amz-json-1.1";

/// The endpoint and protocol of the `DynamoDB` API.
pub const DYNAMODB: Api = json_api("dynamodb", "DYNAMODB", "DynamoDB_20120810", JSON_1_0);
/// The Data API of Redshift.
pub const REDSHIFT_DATA: Api = json_api("redshift-data", "REDSHIFT_DATA", "RedshiftData", JSON_1_1);
/// Systems Manager: parameters, documents, associations.
pub const SSM: Api = json_api("ssm", "SSM", "AmazonSSM", JSON_1_1);
/// The endpoint and protocol of the EC2 Image Builder API.
pub const IMAGEBUILDER: Api =
    Api { protocol: Protocol::Rest, ..json_api("imagebuilder", "IMAGEBUILDER", "", "") };
/// IAM, which has one endpoint for all regions.
pub const IAM: Api = Api { is_global: true, ..query_api("iam", "IAM", "2010-05-08") };
/// Security Token Service: caller identity and assumed roles.
pub const STS: Api = query_api("sts", "STS", "2011-06-15");
/// EC2 Auto Scaling groups.
pub const AUTOSCALING: Api = query_api("autoscaling", "AUTO_SCALING", "2011-01-01");
/// EC2: instances, images and launch templates.
pub const EC2: Api = Api {
    protocol: Protocol::Query { version: "2016-11-15", list_infix: "" },
    ..query_api("ec2", "EC2", "")
};

impl Api {
    /// Returns the URL of the public AWS endpoint for a region.
    pub(crate) fn default_endpoint(&self, region: &str) -> String {
        let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let region_label = match region {
            _ if !self.is_global => format!(".{region}"),
            _ if region.starts_with("cn-") => ".cn-north-1".to_owned(),
            _ if region.starts_with("us-gov-") => ".us-gov".to_owned(),
            _ => String::new(),
        };
        format!("https://{}{region_label}.{domain}", self.endpoint_prefix)
    }

    /// Returns the region to sign for. A global service has a fixed one in each partition.
    pub(crate) fn signing_region<'a>(&self, region: &'a str) -> &'a str {
        match region {
            _ if !self.is_global => region,
            _ if region.starts_with("cn-") => "cn-north-1",
            _ if region.starts_with("us-gov-") => "us-gov-west-1",
            _ => "us-east-1",
        }
    }

    /// Returns the field names of the pagination token: in a response, and in the next request.
    pub(crate) fn pagination_fields(&self) -> (&'static str, &'static str) {
        match self.protocol {
            _ if self.is_global => ("Marker", "Marker"),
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
        assert_eq!(SSM.default_endpoint("eu-west-1"), "https://ssm.eu-west-1.amazonaws.com");
        assert_eq!(EC2.default_endpoint("cn-north-1"), "https://ec2.cn-north-1.amazonaws.com.cn");
        assert_eq!(
            (&*IAM.default_endpoint("eu-west-1"), IAM.signing_region("eu-west-1")),
            ("https://iam.amazonaws.com", "us-east-1")
        );
        assert_eq!(IAM.default_endpoint("us-gov-east-1"), "https://iam.us-gov.amazonaws.com");
        assert_eq!(IAM.default_endpoint("cn-northwest-1"), "https://iam.cn-north-1.amazonaws.com.cn");
    }
}
